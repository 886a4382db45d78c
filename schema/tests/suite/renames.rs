use serde_json::json;
use tidemark_proto::query_text::parse_query;
use tidemark_schema::{Budget, Schemas};
use tidemark_state_machine::{
    erasure::{Field, Request, Selection},
    query::{Criterion, Operator, Query, Tag},
};

fn schemas() -> Schemas {
    let formerly = |name| json!({"x-formerly": [name]});
    let paid = json!({"properties": {
        "ref": formerly("order"), "state": formerly("status"), "no": formerly("card.no"), "person": formerly("name"), "name": {},
        "shop": {"x-formerly": ["shop.id"], "x-stored-as": "an annotation of an earlier release"},
    }});
    let earlier = json!({"properties": {"person": formerly("name"), "email": formerly("contact.email"), "contact": {}}});
    let mut schemas = Schemas::default();
    for (name, schema) in [("Paid", earlier), ("Paid", paid), ("Ordered", formerly("Placed"))] {
        schemas.add(name, &schema.to_string(), true).unwrap();
    }
    schemas
}

pub(crate) fn query(text: &str) -> Query {
    let criteria = parse_query(text).unwrap().criteria.into_iter().map(|criterion| {
        let tags = criterion.tags.into_iter().map(|tag| Tag {
            key: tag.name().to_owned(),
            operator: Operator::parse(&tag.operator).unwrap(),
            value: tag.value,
        });
        Criterion { tags: tags.collect() }
    });
    Query { criteria: criteria.collect() }.by_name()
}

#[test]
fn conditions_lack_a_name_unless_they_ask_the_same_under_it() {
    for (texts, lacking) in [
        ("order=1", "ref of Paid"),
        ("order=1; ref=1 and why=fraud", "ref of Paid"),
        ("ref=1; not ref exists and order=1", ""),
        ("not ref=1 and ref exists; not ref=1 and not order=1", ""),
        ("not status=failed", "state of Paid"),
        ("n=1 and not status=failed; n=9 and state=x and status=x", "state of Paid"),
        ("n=1 and not card.no=4; n=9 and no=5 and card.no=5", "no of Paid"),
        ("@type!=Placed", "the type Ordered"),
        ("card exists", "card.no of Paid, no of Paid"),
        ("name=a", ""),
        ("@type=Placed and n=1; n=1", "the type Ordered"),
        ("@type=Paid and order=1; @type=Paid", "ref of Paid"),
        ("@type=Placed and n=1 or n=1", ""),
        ("@type=Placed and n=1; @type=Ordered and n=1", ""),
    ] {
        let queries = Vec::from_iter(texts.split("; ").map(query));
        let missed = schemas().missed(&Vec::from_iter(&queries), &mut Budget::full(0)).unwrap();
        assert_eq!(
            Vec::from_iter(missed.into_iter().flat_map(|(_, names)| names)).join(", "),
            lacking,
            "{texts}"
        );
    }
}

#[test]
fn a_fire_if_negates_all_names() {
    for (text, meant) in [
        (
            "@type=Paid and not status=failed or n=1",
            "@type=Paid and not status=failed and not state=failed or n=1",
        ),
        ("@type!=Placed", "@type!=Placed and @type!=Ordered"),
    ] {
        let found = schemas().corrections(&[&query(text)]).unwrap();
        assert_eq!(
            Vec::from_iter(found.into_iter().map(|one| (one.replaces, one.query))),
            [(true, query(meant))]
        );
    }
}

#[test]
fn an_erasure_follows_a_moved_field_and_warns_of_a_name_with_two_meanings() {
    for (name, erased, warnings) in [
        ("card", "card card.no no", 0),
        ("person", "person", 1),
        ("shop.id", "shop.id", 1),
        ("contact", "contact", 1),
    ] {
        let request = Request {
            id: String::new(),
            query: query("not state=held"),
            selection: Selection {
                fields: vec![Field { name: name.into(), prefix: None }],
                all_except: Vec::new(),
            },
            release: Vec::new(),
            reference: String::new(),
            until_ms: 0,
        };
        let found = schemas().for_erasure(&request).unwrap();
        let fields = Vec::from_iter(found.of_types["Paid"].1.fields.iter().map(|field| &*field.name));
        assert_eq!((&*fields.join(" "), found.ambiguous.len()), (erased, warnings));
        assert!(found.listed.contains("status of Paid"));
    }
}
