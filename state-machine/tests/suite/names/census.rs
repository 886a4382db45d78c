//! The limits of a census. `names` and `first_visible` compare its counts with their models.

use serde_json::{Map, Value, json};
use tidemark_proto::record::StoredEvent;
use tidemark_state_machine::read::Census;

use super::event;

fn add(census: &mut Census, event_type: &str, data: &str) {
    let (event_type, data) = (event_type.to_owned(), data.to_owned().into());
    census.add(&event(StoredEvent { event_type, data, ..Default::default() }));
}

fn map(keys: usize, width: usize) -> String {
    Value::from(Map::from_iter((0..keys).map(|key| (format!("{key:0width$}"), json!(1))))).to_string()
}

#[test]
fn beyond_a_thousand_types_or_names_the_listed_ones_are_still_counted() {
    let mut census = Census::default();
    add(&mut census, "0", &map(1_000, 4));
    assert!(!census.types["0"].has_more_fields);
    (1..1_003).for_each(|number| add(&mut census, &number.to_string(), "{}"));
    add(&mut census, "0", &map(1_001, 4));
    assert_eq!((census.types.len(), census.events, census.unlisted), (1_000, 1_004, 3));
    let first = &census.types["0"];
    assert_eq!((first.fields.len(), first.fields["0999"].numbers, first.has_more_fields), (1_000, 2, true));
}

#[test]
fn names_stop_at_the_limit_of_memory_and_leave_room_for_types() {
    let (mut census, data) = (Census::default(), map(1_000, 256));
    (0..1_000).for_each(|number| {
        add(&mut census, &format!("{number:0255}"), if number < 40 { &data } else { "{}" })
    });
    assert!(census.bytes <= Census::BYTES_MAX && census.unlisted == 0);
    assert_eq!([0, 39].map(|number| census.types[&format!("{number:0255}")].has_more_fields), [false, true]);
}

#[test]
fn null_is_no_value_and_a_long_name_is_reported() {
    let mut census = Census::default();
    let deep = format!("{}1{}", r#"{"a":"#.repeat(10_000), "}".repeat(10_000));
    for data in [r#"{"b":{"c":null}}"#, r#"{"b.c":null}"#, r#"{"b":[{"c":null},{"c":1}]}"#, &deep, "no JSON"]
    {
        add(&mut census, "T", data);
    }
    let counts = &census.types["T"];
    assert_eq!((counts.events, counts.fields.len(), counts.has_more_fields), (5, 1, true));
    assert_eq!((counts.fields["b.c"].nulls, counts.fields["b.c"].events), (3, 1));
}
