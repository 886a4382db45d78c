//! Checks the parser against vectors from a model of the language.

use std::collections::BTreeSet;

use self::vectors::{Case, Place};
use super::{QueryTextErrorKind as Kind, parse_query, query_text};

#[allow(dead_code, reason = "the parser needs no events")]
#[path = "../../tests/vectors/query_texts.rs"]
mod vectors;

fn cases() -> Vec<Case> {
    vectors::sets().into_iter().flat_map(|set| set.cases).collect()
}

#[test]
fn texts_have_the_criteria_and_the_mistakes_of_the_model() {
    let (mut read, mut wrong) = (0, 0);
    for Case { text, criteria, error, .. } in cases() {
        let found = parse_query(&text);
        match (found, criteria, error) {
            (Ok(query), expected, None) if !expected.is_empty() => {
                let tag = |tag: crate::v1::Tag| {
                    assert_eq!(tag.field.is_empty(), tag.name().starts_with("__"), "{text}");
                    (tag.name().to_owned(), tag.operator, tag.value)
                };
                let found: BTreeSet<BTreeSet<_>> = query
                    .criteria
                    .into_iter()
                    .map(|criterion| criterion.tags.into_iter().map(tag).collect())
                    .collect();
                assert_eq!(found, expected, "{text}");
                read += 1;
            }
            (Err(error), expected, Some(Place { at, kind })) if expected.is_empty() => {
                assert_eq!((error.at, error.kind.as_str()), (at, kind.as_str()), "{text}: {error}");
                wrong += 1;
            }
            (found, expected, error) => {
                let error = error.map(|Place { at, kind }| (at, kind));
                panic!("{text}: {found:?}, not {expected:?} or {error:?}");
            }
        }
    }
    assert!(read > 600 && wrong > 200, "{read}, {wrong}");
}

#[test]
fn what_is_suggested_is_right() {
    let mut suggested = 0;
    for case in cases().iter().filter(|case| case.error.is_some()) {
        if let Some(instead) = parse_query(&case.text).expect_err("it is wrong").instead {
            parse_query(&instead).unwrap_or_else(|error| panic!("{} -> {instead}: {error}", case.text));
            suggested += 1;
        }
    }
    assert!(suggested > 30, "{suggested}");
}

#[test]
fn a_query_is_written_so_that_it_is_read_again() {
    for case in cases() {
        if let Ok(query) = parse_query(&case.text) {
            let written = query_text(&query);
            assert_eq!(parse_query(&written), Ok(query), "{} -> {written}", case.text);
        }
    }
}

#[test]
fn an_error_is_shown_under_its_place() {
    let text = "none: @type=X and (orderId=A";
    let error = parse_query(&text[5..]).expect_err("it is not closed");
    assert_eq!(
        error.shown_in(text, 5),
        "this ( is not closed\n  none: @type=X and (orderId=A\n                    ^ write: @type=X and (orderId=A)"
    );
    for (text, why, instead) in [
        ("event_type=X", "the store calls this @type", Some("@type=X")),
        ("a=null", "null is equal to nothing", Some("not a exists")),
        ("n>1,000", "this is not a valid JSON number", Some("n>1000")),
        ("n>1,5", "this is not a valid JSON number", None),
        ("n>-.5", "this is not a valid JSON number", Some("n>-0.5")),
        ("a=\u{201c}A B\u{201d}", "this is not a straight quote", None),
        ("a=\u{201c}A\u{201d}", "this is not a straight quote", Some("a=\"A\"")),
        ("@type=X,Y", "@type in (X, Y)", Some("@type in (X,Y)")),
        ("-a=1", "such a name needs quotes", Some("not a=1")),
        ("a=A* and b=1", "there are no patterns", Some("a^=A and b=1")),
        ("a=[A,B]", "several values are written in", Some("a in (A,B)")),
        ("a^=''", "everything begins with", Some("a exists")),
        ("a != null", "null is equal to nothing", Some("a exists")),
        ("students[]=s1", "such a name needs quotes", Some("students=s1")),
        ("items[*].sku=a", "such a name needs quotes", Some("items.sku=a")),
        ("n:>5", "such a name needs quotes", Some("n>5")),
        ("a==1", "one = is enough", Some("a=1")),
        ("a<>1", "not equal is written !=", Some("a!=1")),
        ("a=1 && b==2 || c=3", "comparisons are joined by and", Some("a=1 and b=2 or c=3")),
        ("a:1 and b:2", "is missing here", Some("a=1 and b=2")),
        ("b=1 and a IS NULL", "is missing here", Some("b=1 and not a exists")),
        ("a is not null", "is missing here", Some("a exists")),
        ("a not in (1, 2)", "is missing here", Some("not a in (1, 2)")),
        ("a like 'o-%'", "is missing here", Some("a^=\"o-\"")),
        ("not n between 1 and 5", "is missing here", Some("not (n>=1 and n<=5)")),
        // Nothing is suggested that asks for something else.
        ("a like '%o%'", "is missing here", None),
        ("a=A*B*", "there are no patterns", None),
        ("a=~A.*", "there are no patterns", None),
        ("n>=null", "null is equal to nothing", None),
        ("metadata.a=1", "metadata is not searched", None),
        ("a=1)", "this ) closes nothing", Some("a=1")),
        ("((a=1 or b=2", "this ( is not closed", Some("((a=1 or b=2))")),
    ] {
        let error = parse_query(text).expect_err(text);
        assert!(error.why.contains(why), "{text}: {error}");
        assert_eq!(error.instead.as_deref(), instead, "{text}: {error}");
    }
}

#[test]
fn a_text_beyond_a_limit_is_refused_at_once() {
    let many = |joined: &str| (0..7_000).map(|n| format!("a{n}=1")).collect::<Vec<_>>().join(joined);
    let list = |count: usize| (0..count).map(|n| n.to_string()).collect::<Vec<_>>().join(",");
    let copied = format!("a={} and b in ({})", "x".repeat(50_000), list(100));
    let listed = format!("a in ({})", list(1_025));
    for text in [many(" or "), many(" and "), "(".repeat(60_000), "a=1 or ".repeat(20_000), copied, listed] {
        let began = std::time::Instant::now();
        assert_eq!(parse_query(&text).map_err(|error| error.kind), Err(Kind::TooLarge));
        assert!(began.elapsed().as_secs() < 5, "{:?}", began.elapsed());
    }
}

#[test]
fn a_text_without_parentheses_has_only_the_limits_of_the_node() {
    let text = (0..4_096).map(|n| format!("a={n}")).collect::<Vec<_>>().join(" or ");
    assert_eq!(parse_query(&text).expect("as large as a node allows").criteria.len(), 4_096);
    assert_eq!(parse_query(&format!("({text})")).map_err(|error| error.kind), Err(Kind::TooLarge));
}

#[test]
fn a_mistake_reaches_clients_in_its_parts() {
    for case in cases().iter().filter(|case| case.error.is_some()) {
        let mistake = parse_query(&case.text).expect_err("it is wrong");
        let sent = crate::v1::Error::from(mistake.clone().refusal("query.text"));
        let Some(crate::v1::error::Detail::InvalidArgument(invalid)) = &sent.detail else {
            panic!("{sent:?}")
        };
        assert_eq!((invalid.at, &*invalid.kind), (Some(mistake.at as u32), mistake.kind.as_str()));
        assert_eq!(invalid.instead, mistake.instead.clone().unwrap_or_default());
        let crate::ApiError::InvalidRequest { mistake: received, .. } = sent.into() else {
            panic!("{mistake}")
        };
        let super::QueryTextError { kind, at, instead, .. } = mistake;
        assert_eq!(received.as_deref(), Some(&super::QueryMistake { kind, at, instead }));
    }
}

/// Far above the limit of a text, where quadratic time would take hours and a copy of the name for each value 20 GB.
#[test]
fn a_list_is_parsed_in_linear_time_and_memory() {
    let text = format!("{} in ({}1)", "a".repeat(100_000), "1,".repeat(199_999));
    let tree = super::tree::parse(&text, false).expect("it is well formed").tree;
    assert!(matches!(tree, super::tree::Tree::Any(values) if values.len() == 200_000));
}
