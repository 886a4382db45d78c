//! Checks the parser against vectors from a model of the language. It must refuse unsupported criteria as unsupported.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{QueryTextError, QueryTextErrorKind as Kind, parse_query, query_text, reader::OPERATORS};

#[derive(Deserialize)]
struct Vectors {
    sets: Vec<Set>,
}

#[derive(Deserialize)]
struct Set {
    cases: Vec<Case>,
}

/// Either `criteria` or `error`.
#[derive(Deserialize)]
struct Case {
    text: String,
    criteria: Option<Vec<Vec<(String, String, String)>>>,
    error: Option<Place>,
}

#[derive(Deserialize)]
struct Place {
    at: usize,
    kind: String,
}

fn cases() -> Vec<Case> {
    let text = include_str!("../../tests/vectors/query-texts.json");
    let vectors: Vectors = serde_json::from_str(text).expect("well formed");
    vectors.sets.into_iter().flat_map(|set| set.cases).collect()
}

/// Whether a criterion needs a feature that is not supported yet.
fn is_ahead(tags: &[(String, String, String)]) -> bool {
    let is_new =
        |operator: &str| operator == "prefix" || !OPERATORS.iter().any(|(_, known)| *known == operator);
    let wanted: Vec<_> =
        tags.iter().filter(|(_, operator, _)| operator == "eq").map(|(name, ..)| name).collect();
    let is_repeated = wanted.iter().collect::<BTreeSet<_>>().len() < wanted.len();
    is_repeated || tags.iter().any(|(name, operator, _)| is_new(operator) || name.contains('.'))
}

#[test]
fn texts_have_the_criteria_and_the_mistakes_of_the_model() {
    let (mut read, mut ahead, mut wrong) = (0, 0, 0);
    for Case { text, criteria, error } in cases() {
        let found = parse_query(&text);
        match (found, criteria, error) {
            (Ok(query), Some(expected), None) => {
                let tag = |tag: crate::v1::Tag| (tag.key, tag.operator, tag.value);
                let found: BTreeSet<BTreeSet<_>> = query
                    .criteria
                    .into_iter()
                    .map(|criterion| criterion.tags.into_iter().map(tag).collect())
                    .collect();
                let expected = expected.into_iter().map(|tags| tags.into_iter().collect()).collect();
                assert_eq!(found, expected, "{text}");
                read += 1;
            }
            (Err(QueryTextError { kind: Kind::Unsupported, .. }), Some(expected), None) => {
                assert!(expected.iter().any(|tags| is_ahead(tags)), "{text}: {expected:?}");
                ahead += 1;
            }
            (Err(error), None, Some(Place { at, kind })) => {
                assert_eq!((error.at, error.kind.as_str()), (at, kind.as_str()), "{text}: {error}");
                wrong += 1;
            }
            (found, expected, error) => {
                let error = error.map(|Place { at, kind }| (at, kind));
                panic!("{text}: {found:?}, not {expected:?} or {error:?}");
            }
        }
    }
    assert!(read > 200 && ahead > 100 && wrong > 200, "{read}, {ahead}, {wrong}");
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
        ("a=null", "null is equal to nothing", None),
        ("n>1,000", "this is no number", Some("n>1000")),
        ("n>1,5", "this is no number", None),
        ("n>-.5", "this is no number", Some("n>-0.5")),
        ("a=\u{201c}A B\u{201d}", "this is no straight quote", None),
        ("a=\u{201c}A\u{201d}", "this is no straight quote", Some("a=\"A\"")),
        ("@type=X,Y", "@type in (X, Y)", None),
        // Nothing is suggested that asks for something else.
        ("-a=1", "such a name needs quotes", None),
        ("metadata.a=1", "metadata is not searched", None),
        ("a=A*", "there are no patterns", None),
        ("students[]=s1", "such a name needs quotes", Some("students=s1")),
        ("n:>5", "such a name needs quotes", Some("n>5")),
        ("a==1", "one = is enough", None),
        ("a=1 && b=2", "comparisons are joined by and", None),
        ("not a=1", "not cannot be asked for yet", None),
        ("customer.name=Bob", "a name with a dot that is not in quotes cannot be asked for yet", None),
        ("a=1 and a=2", "two values of a in one event cannot be asked for yet", None),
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
    for text in [many(" or "), many(" and "), "(".repeat(60_000), "a=1 or ".repeat(20_000)] {
        let began = std::time::Instant::now();
        assert_eq!(parse_query(&text).map_err(|error| error.kind), Err(Kind::TooLarge));
        assert!(began.elapsed().as_secs() < 5, "{:?}", began.elapsed());
    }
}
