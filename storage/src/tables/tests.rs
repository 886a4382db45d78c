//! The golden layout of every table and the check of the format row.

use std::path::Path;

use super::*;
use crate::{
    error::{Damage, Error},
    key::{Bucket, EventId, EventKey, Position},
};

fn event() -> EventKey {
    EventKey {
        boundary: BoundaryHash(0x0102_0304_0506_0708),
        bucket: Bucket::new(0x1112).expect("in range"),
        event_id: EventId::new(0x2122).expect("in range"),
    }
}

fn idempotency() -> IdempotencyKey {
    IdempotencyKey { boundary: BoundaryHash(0x0102_0304_0506_0708), key_hash: *b"0123456789abcdef" }
}

fn conditional() -> ConditionalKey {
    ConditionalKey { boundary: event().boundary, handle: event().event_id }
}

fn group_place(place: GroupPlace) -> Bytes {
    group_place_key(event().boundary, place, EventId::new(0x4142).expect("in range"), event().position())
}

#[test]
fn the_layout_is_the_documented_one() {
    let golden: [(Bytes, &[u8]); 34] = [
        (event_key(&event()), b"e\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22"),
        (boundary_key(BoundaryHash(0x0102_0304_0506_0708)), b"b\x01\x02\x03\x04\x05\x06\x07\x08"),
        (idempotency_key(&idempotency()), b"d\x01\x02\x03\x04\x05\x06\x07\x080123456789abcdef"),
        (
            expiry_key(0x3132, &Expiring::Event(event())),
            b"x\0\0\0\0\0\0\0\x31\x32\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (
            expiry_key(0x3132, &Expiring::Idempotency { first_event_id: event().event_id }),
            b"x\x01\0\0\0\0\0\0\x31\x32\0\0\0\0\0\0\x21\x22",
        ),
        (
            idempotency_keys(&[idempotency(), idempotency()]),
            b"\x01\x02\x03\x04\x05\x06\x07\x080123456789abcdef\x01\x02\x03\x04\x05\x06\x07\x080123456789abcdef",
        ),
        (
            schedule_key(0x3132, &event()),
            b"s\0\0\0\0\0\0\x31\x32\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (conditional_key(&conditional()), b"f\x01\x02\x03\x04\x05\x06\x07\x08\x01\0\0\0\0\0\0\x21\x22"),
        (
            pending_key(event().boundary, event().position()),
            b"f\x01\x02\x03\x04\x05\x06\x07\x08\x02\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (
            expiry_key(0x3132, &Expiring::Wait(conditional())),
            b"x\x02\0\0\0\0\0\0\x31\x32\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x21\x22",
        ),
        (
            expiry_key(0x3132, &Expiring::Outcome(conditional())),
            b"x\x03\0\0\0\0\0\0\x31\x32\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x21\x22",
        ),
        (expiry_removed_key(), b"mexpiry/removed"),
        (counters_key(BoundaryHash(0x0102_0304_0506_0708)), b"c\x01\x02\x03\x04\x05\x06\x07\x08"),
        (lease_time_key(), b"mlease/time"),
        (
            lease_key(2, BoundaryHash(0x0102_0304_0506_0708), 0x2122, "relay"),
            b"l\x02\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x21\x22relay",
        ),
        (
            position_key(BoundaryHash(0x0102_0304_0506_0708), 1, "billing"),
            b"p\x01\x02\x03\x04\x05\x06\x07\x08\x01billing",
        ),
        (
            group_key(BoundaryHash(0x0102_0304_0506_0708), "billing"),
            b"g\x01\x02\x03\x04\x05\x06\x07\x08\x01billing",
        ),
        (
            group_progress_key(BoundaryHash(0x0102_0304_0506_0708), EventId::new(0x4142).expect("in range")),
            b"g\x01\x02\x03\x04\x05\x06\x07\x08\x02\0\0\0\0\0\0\x41\x42",
        ),
        (
            group_place(GroupPlace::Settled),
            b"g\x01\x02\x03\x04\x05\x06\x07\x08\x03\0\0\0\0\0\0\x41\x42\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (
            group_place(GroupPlace::Retry),
            b"g\x01\x02\x03\x04\x05\x06\x07\x08\x04\0\0\0\0\0\0\x41\x42\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (
            group_place(GroupPlace::Parked),
            b"g\x01\x02\x03\x04\x05\x06\x07\x08\x05\0\0\0\0\0\0\x41\x42\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (
            Bytes::copy_from_slice(&encode_position(event().position())),
            b"\0\0\0\0\0\0\x11\x12\0\0\0\0\0\0\x21\x22",
        ),
        (indexes_key(BoundaryHash(0x0102_0304_0506_0708)), b"j\x01\x02\x03\x04\x05\x06\x07\x08"),
        (local_indexes_key(BoundaryHash(0xab)), b"mlocal/index/00000000000000ab"),
        (
            write_contexts_key(event().boundary, event().event_id),
            b"w\x01\x02\x03\x04\x05\x06\x07\x08\0\0\0\0\0\0\x21\x22",
        ),
        (tracking_key(event().boundary, "crm"), b"t\x01\x02\x03\x04\x05\x06\x07\x08crm"),
        (last_id_key(), b"mevent-repo/last-id"),
        (raft_applied_key(), b"mraft/applied"),
        (raft_membership_key(), b"mraft/membership"),
        (clock_key(), b"mclock"),
        (format_key(), b"mformat"),
        (local_key("index/7"), b"mlocal/index/7"),
        (format_row(), b"\0\0\0\x010.1.0"),
        (
            Bytes::from(TABLES.map(|(tag, _)| tag).to_vec()),
            // Tags are never reused and never change.
            b"abcdefghijklmprstwx",
        ),
    ];
    for (found, expected) in golden {
        assert_eq!(found.as_ref(), expected, "expected {}", expected.escape_ascii());
    }
}

#[test]
fn parsers_read_what_builders_wrote_and_nothing_else() {
    assert_eq!(parse_event_key(&event_key(&event())).expect("well formed"), event());
    let boundary = BoundaryHash(7);
    assert_eq!(parse_boundary_key(&boundary_key(boundary)).expect("well formed"), boundary);
    let key = idempotency_key(&idempotency());
    assert_eq!(parse_idempotency_key(&key).expect("well formed"), idempotency());
    for row in [
        Expiring::Event(event()),
        Expiring::Idempotency { first_event_id: event().event_id },
        Expiring::Wait(conditional()),
        Expiring::Outcome(conditional()),
    ] {
        let key = expiry_key(u64::MAX, &row);
        assert_eq!(parse_expiry_key(&key).expect("well formed"), (u64::MAX, row));
        assert!(parse_expiry_key(&key[..key.len() - 1]).is_err());
        assert!(parse_event_key(&key).is_err());
    }
    assert!(parse_expiry_key(b"x\x04\0\0\0\0\0\0\0\0").is_err(), "an unknown kind");
    assert!(parse_expiry_key(b"x").is_err(), "no kind");
    assert!(parse_idempotency_key(&key[..24]).is_err());
    let other = IdempotencyKey { boundary: BoundaryHash(u64::MAX), ..idempotency() };
    let keys = idempotency_keys(&[idempotency(), other]);
    let parsed: Vec<_> = parse_idempotency_keys(&keys).expect("well formed").collect();
    assert_eq!(parsed, [idempotency(), other]);
    assert!(parse_idempotency_keys(&keys[1..]).is_err());
    assert!(parse_idempotency_keys(b"").is_err(), "a list of nothing is not written");
    assert!(parse_boundary_key(b"b").is_err());
    let lease = lease_key(3, boundary, 9, "ä");
    assert_eq!(parse_lease_key(&lease).expect("well formed"), (3, boundary, 9, "ä"));
    assert!(parse_lease_key(&lease[..lease.len() - 1]).is_err(), "half a character");
    assert!(parse_lease_key(&lease[..17]).is_err());
    assert!(parse_lease_key(&key).is_err());
    let position = position_key(boundary, 1, "ä");
    assert_eq!(parse_position_key(&position).expect("well formed"), (boundary, 1, "ä"));
    assert!(parse_position_key(&position[..position.len() - 1]).is_err(), "half a character");
    assert!(parse_position_key(&position[..9]).is_err());
    assert!(parse_position_key(&lease).is_err());
    assert!(parse_event_key(b"").is_err());
}

#[test]
fn a_boundary_has_its_own_range_in_every_table() {
    for hash in [0, 7, u64::MAX] {
        for tag in TABLES_OF_BOUNDARY {
            let range = boundary_range(tag, BoundaryHash(hash));
            let key = |hash: u64| prefixed(tag, &[&hash.to_be_bytes()[..], b"rest"].concat());
            assert!(range.contains(&key(hash)), "{hash} in {tag}");
            assert!(!range.contains(&key(hash.wrapping_add(1))), "the next one of {hash} in {tag}");
            assert!(!range.contains(&[tag + 1]));
        }
    }
    assert!(TABLES_OF_BOUNDARY.is_sorted());
}

#[test]
fn tables_are_disjoint_and_cover_their_keys() {
    for window in TABLES.windows(2) {
        let (earlier, later) = (table_range(window[0].0), table_range(window[1].0));
        assert!(earlier.upper <= later.lower, "{} and {}", window[0].1, window[1].1);
    }
    assert!(table_range(METADATA).contains(&raft_applied_key()));
    assert!(table_range(EVENTS).contains(&event_key(&event())));
    assert!(!table_range(EVENTS).contains(&boundary_key(BoundaryHash(u64::MAX))));
}

#[test]
fn prefix_ranges_hold_exactly_the_keys_with_the_prefix() {
    let keys: [&[u8]; 9] =
        [b"", b"a", b"a\0", b"a\xff", b"a\xff\xff", b"b", b"\xff", b"\xff\xff", b"\xff\xff\0"];
    for prefix in keys {
        for key in keys {
            assert_eq!(prefix_range(prefix).contains(key), key.starts_with(prefix), "{prefix:?} {key:?}");
        }
    }
    assert_eq!(prefix_range(b"\xff\xff").upper, None);
    for key in keys {
        assert!(key < &just_after(key)[..]);
        assert!(
            keys.iter().all(|other| *other <= key || just_after(key)[..] <= **other),
            "nothing between {key:?}"
        );
    }
}

#[test]
fn only_index_entries_and_local_rows_are_local() {
    assert!(is_local(&local_key("index/1")));
    assert!(local_range().contains(&local_key("")));
    assert!(is_local(b"i"));
    assert!(!is_local(&raft_applied_key()));
    assert!(!is_local(&event_key(&event())));
    assert!(!is_local(b""));
    assert!(!is_local(b"mlocalx"));
}

#[test]
fn each_kind_of_expiry_has_its_own_range_from_a_time_on() {
    let of_event = |at| expiry_key(at, &Expiring::Event(event()));
    let of_key = |at| expiry_key(at, &Expiring::Idempotency { first_event_id: event().event_id });
    assert!(event_expiry_from(100).contains(&of_event(100)));
    assert!(event_expiry_from(100).contains(&of_event(u64::MAX)));
    assert!(!event_expiry_from(100).contains(&of_event(99)));
    assert!(!event_expiry_from(0).contains(&of_key(100)));
    assert!(idempotency_expiry_from(100).contains(&of_key(100)));
    assert!(idempotency_expiry_from(100).contains(&of_key(u64::MAX)));
    assert!(!idempotency_expiry_from(0).contains(&of_event(100)));
    assert!(!idempotency_expiry_from(0).contains(b"y"));
}

#[test]
fn the_schedule_is_in_the_order_of_time_and_then_of_boundaries() {
    let row = schedule_key(100, &event());
    assert_eq!(parse_schedule_key(&row).expect("well formed"), (100, event()));
    assert!(parse_schedule_key(&row[..row.len() - 1]).is_err());
    assert!(parse_schedule_key(&event_key(&event())).is_err());
    assert!(schedule_range(99, 100).contains(&row));
    assert!(!schedule_range(100, 101).contains(&row), "what happens at the beginning has happened before");
    assert!(!schedule_range(98, 99).contains(&row));
    assert!(schedule_range(0, u64::MAX).contains(&schedule_key(u64::MAX, &event())));
    for hash in [0, 7, u64::MAX] {
        let of = |hash, due_ms| {
            let last = EventKey { bucket: Bucket::MAX, event_id: EventId::MAX, boundary: BoundaryHash(hash) };
            schedule_key(due_ms, &last)
        };
        let after = schedule_after(100, BoundaryHash(hash));
        assert!(of(hash, 100) < after);
        assert!(after <= schedule_key(101, &EventKey { boundary: BoundaryHash(0), ..event() }));
        if let Some(next) = hash.checked_add(1) {
            assert!(after <= schedule_key(100, &EventKey { boundary: BoundaryHash(next), ..event() }));
        }
    }
}

#[test]
fn rows_of_conditional_events_are_read_and_pending_ones_are_in_the_order_of_time() {
    let row = conditional_key(&conditional());
    assert_eq!(parse_conditional_key(&row).expect("well formed"), Some(conditional()));
    assert!(parse_conditional_key(&row[..row.len() - 1]).is_err());
    assert!(parse_conditional_key(&event_key(&event())).is_err());
    let pending = pending_key(event().boundary, event().position());
    assert_eq!(parse_conditional_key(&pending).expect("well formed"), None);
    assert_eq!(parse_pending_key(&pending).expect("well formed"), event().position());
    assert!(parse_pending_key(&pending[..pending.len() - 1]).is_err());
    assert!(parse_pending_key(&row).is_err());
    let from =
        |commit_position| pending_from(event().boundary, Position { commit_position, prepare_position: 0 });
    assert!(from(0).contains(&pending) && from(0x1112).contains(&pending));
    assert!(!from(0x1113).contains(&pending));
    assert!(!from(0).contains(&row));
    let next = BoundaryHash(event().boundary.0 + 1);
    assert!(!from(0).contains(&pending_key(next, event().position())));
    for range in [wait_expiry_from(100), outcome_expiry_from(100)] {
        let rows = [Expiring::Wait(conditional()), Expiring::Outcome(conditional())];
        let count = |at| rows.iter().filter(|row| range.contains(&expiry_key(at, row))).count();
        assert_eq!((count(99), count(100), count(u64::MAX)), (0, 1, 1), "each kind has a range of its own");
    }
}

#[test]
fn rows_of_consumer_groups_are_read_and_stay_in_their_ranges() {
    let group = group_key(event().boundary, "ä");
    assert_eq!(parse_group_key(&group).expect("well formed"), (event().boundary, "ä"));
    assert!(parse_group_key(&group[..group.len() - 1]).is_err(), "half a character");
    assert!(parse_group_key(&group[..9]).is_err());
    let places = [GroupPlace::Settled, GroupPlace::Retry, GroupPlace::Parked];
    for place in places {
        let row = group_place(place);
        assert_eq!(parse_group_place(&row).expect("well formed"), event().position());
        assert!(parse_group_place(&row[..row.len() - 1]).is_err());
        assert!(parse_group_key(&row).is_err());
        assert!(!groups_range(event().boundary).contains(&row));
        assert!(boundary_range(CONSUMER_GROUPS, event().boundary).contains(&row));
        for other in places {
            let range =
                |epoch| group_places_range(event().boundary, other, EventId::new(epoch).expect("small"));
            assert_eq!(range(0x4142).contains(&row), place == other);
            assert!(!range(0x4143).contains(&row), "another life of the group");
        }
    }
    assert!(groups_range(event().boundary).contains(&group));
    assert!(parse_group_place(&group).is_err());
    assert!(parse_group_place(&event_key(&event())).is_err());
    assert!(decode_position(&[0xff; 16]).is_err(), "no part is negative");
}

#[test]
fn idempotency_keys_depend_on_boundary_and_key() {
    let key = IdempotencyKey::of(BoundaryHash(1), b"request-1");
    assert_eq!(key, IdempotencyKey::of(BoundaryHash(1), b"request-1"));
    assert_ne!(key, IdempotencyKey::of(BoundaryHash(1), b"request-2"));
    assert_ne!(key, IdempotencyKey::of(BoundaryHash(2), b"request-1"));
    assert_eq!(key.key_hash[..], blake3::hash(b"request-1").as_bytes()[..16]);
}

#[test]
fn only_supported_formats_are_opened() {
    let dir = Path::new("/data/kv");
    check_format(dir, Some(&format_row())).expect("the own format");
    assert!(matches!(check_format(dir, None), Err(Error::Corruption { damage: Damage::NoFormat, .. })));
    for malformed in [&b""[..], b"\0\0\x01", b"\0\0\0\x02\xff\xff"] {
        let checked = check_format(dir, Some(malformed));
        assert!(
            matches!(checked, Err(Error::Corruption { damage: Damage::Row { .. }, .. })),
            "{malformed:?}"
        );
    }
    let newer = check_format(dir, Some(b"\0\0\0\x020.9.0")).expect_err("a newer format");
    let message = newer.to_string();
    assert!(message.contains("format 2") && message.contains("0.9.0"), "{message}");
    assert!(matches!(check_format(dir, Some(b"\0\0\0\0")), Err(Error::Unsupported { found: 0, .. })));
}
