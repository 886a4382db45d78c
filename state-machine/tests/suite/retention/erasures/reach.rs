//! An erasure once dropped the deadlines of other customers that had an equal value, kept values without saying so, and took the
//! id of any dry run.

use tidemark_state_machine::erasure::{Plan, new_id, time_of};

use super::*;

fn equal(tags: &[(&str, &str)]) -> Query {
    query(&Vec::from_iter(tags.iter().map(|(key, value)| (*key, "eq", *value))))
}

fn with_data(data: &str) -> EventToAppend {
    EventToAppend { stored: stored_json("Own", data, 0), ..event("") }
}

/// Of the fields of one person, up to now.
fn erasure(history: &History, person: &str, fields: &[&str]) -> Request {
    let fields = fields.iter().map(|name| Field { name: (*name).into(), prefix: None }).collect();
    Request {
        id: String::new(),
        query: equal(&[("person", person)]),
        selection: Selection { fields, all_except: Vec::new() },
        release: Vec::new(),
        reference: String::new(),
        until_ms: history.run.time_ms,
    }
}

impl History {
    fn save(&mut self, data: &str) -> Position {
        self.run.save(with_data(data), None).unwrap()
    }

    fn plan_with(&self, planner: &mut Planner) -> Plan {
        planner.plan(&*self.run.replica.snapshot(), &self.run.boundary(), &mut Unlimited).unwrap()
    }

    fn plan(&self, request: &Request) -> Plan {
        self.plan_with(&mut Planner::new(request.clone()))
    }

    fn preview(&self, request: Request) -> Request {
        Request { id: new_id(request.until_ms, 7, &self.plan(&request).report.reach), ..request }
    }

    fn confirms(&self, request: &Request, has_begun: bool) -> bool {
        self.plan(request).report.reach.is_previewed_by(&request.id, has_begun)
    }

    fn kept(&self, request: &Request) -> Vec<String> {
        self.plan(request).report.kept.iter().map(|(kind, name)| format!("{kind} {name}")).collect()
    }
}

#[test]
fn a_pending_event_of_somebody_else_is_dropped_only_if_its_fire_if_would_match_other_events() {
    let paid = || equal(&[("status", "paid")]);
    for (asked, is_after_payment, is_dropped) in [
        (equal(&[("order", "2"), ("status", "paid")]), false, false),
        (equal(&[("order", "2")]), false, false),
        (query(&[("order", "gt", "1"), ("status", "exists", "")]), false, false),
        (equal(&[("order", "1.0"), ("status", "paid")]), false, true),
        (paid(), false, true),
        (paid(), true, false),
        (query(&[("order", "lt", "2")]), false, true),
        (query(&[("quantity", "eq", "2"), ("status", "not exists", "")]), false, true),
    ] {
        let mut history = History::new(false);
        let before = history.save("{}");
        let payment = history.save(r#"{"person":0,"order":1,"quantity":2,"status":"paid"}"#);
        let observation =
            Observation { query: asked.clone(), position: if is_after_payment { payment } else { before } };
        let fire_if = WriteContext::of_kinds(vec![(observation, ObservationKind::After)]);
        history.run.save(later(1_000, Some(fire_if)), None).unwrap();
        let counts = history.plan(&erasure(&history, "0", &["order", "status"])).report.counts;
        assert_eq!(counts.dropped_events, u64::from(is_dropped), "{asked:?}");
    }
}

#[test]
fn a_context_of_somebody_else_keeps_a_number_that_is_removed_under_another_name() {
    let mut history = History::new(false);
    history.save(r#"{"person":0,"order":1,"quantity":2,"email":"ann@example.org"}"#);
    let request = erasure(&history, "0", &["order", "quantity", "email", "new_email"]);
    for (tag, contexts) in
        [(("order", "2"), 0), (("quantity", "2"), 1), (("new_email", "ann@example.org"), 2)]
    {
        history.run.save(event("Asked"), history.observe(equal(&[tag]))).unwrap();
        assert_eq!(history.plan(&request).report.counts.contexts, contexts, "{tag:?}");
    }
}

#[test]
fn a_context_loses_the_bounds_with_which_a_client_has_compared_a_removed_time() {
    for (operator, operand, is_erased) in [
        ("gte", "1984-03-06T23:59:59.999999500Z", true),
        ("lte", "1984-03-07T00:00:00.000000499Z", true),
        ("prefix", "1984-03-07T00:00:00.000", true),
        ("gte", "1984-03-07T00:00:00.002000000Z", false),
        ("eq", "1984-03-07T00:00:00.001000000Z", false),
    ] {
        let mut history = History::new(false);
        history.save(r#"{"person":0,"born":"1984-03-07T00:00:00.000000000Z"}"#);
        history.run.save(event("Asked"), history.observe(query(&[("born", operator, operand)]))).unwrap();
        let counts = history.plan(&erasure(&history, "0", &["born"])).report.counts;
        assert_eq!(counts.contexts, u64::from(is_erased), "{operator} {operand}");
    }
}

#[test]
fn each_place_that_keeps_a_removed_value_is_reported() {
    let mut history = History::new(false);
    let address = "ann@example.org";
    let own = with_data(r#"{"person":0,"email":"ann@example.org","zip":24103}"#);
    history.run.save(own, history.observe(equal(&[("new_email", address)]))).unwrap();
    history.run.save(later(1_000, history.observe(equal(&[("invited", address)]))), None).unwrap();
    history.save(r#"{"person":1,"friend":"to: ann\u0040example.org","time":1724103000}"#);
    assert_eq!(
        history.kept(&erasure(&history, "0", &["email", "zip"])),
        ["condition on new_email", "fire_if on invited", "other events' field friend"]
    );
    assert!(!history.kept(&erasure(&history, "0", &["email", "new_email"]))[0].contains("new_email"));
}

#[test]
fn a_request_that_would_store_a_removed_value_is_found() {
    let mut history = History::new(false);
    history.save(r#"{"person":0,"name":"Anna","email":"ann@example.org","contact":"email"}"#);
    let plain = erasure(&history, "0", &["name", "email", "contact"]);
    let with = |name: &str, prefix: Option<&str>| {
        let mut request = plain.clone();
        request.selection.fields.push(Field { name: name.into(), prefix: prefix.map(Into::into) });
        request
    };
    for (request, part) in [
        (Request { reference: "Annals, T-1".into(), ..plain.clone() }, None),
        (Request { reference: "asked by ANNA".into(), ..plain.clone() }, Some("reference")),
        (with("tag", Some("email:")), None),
        (with("tag", Some("Anna")), Some("fields")),
        (with("tag", Some("email:ann@example.org")), Some("fields")),
        (with("members.ann@example.org", None), Some("fields")),
    ] {
        assert_eq!(history.plan(&request).report.would_store.first().copied(), part);
    }
    assert_eq!(history.kept(&plain), ["erasure's own name email"]);
}

#[test]
fn an_id_confirms_only_the_fields_and_events_of_its_dry_run() {
    let mut history = History::new(false);
    for person in [0, 1, 2, 0, 1] {
        history.save(&format!(r#"{{"person":{person},"email":"a","town":"b"}}"#));
    }
    history.save(r#"{"person":0}"#);
    let request = history.preview(erasure(&history, "0", &["email"]));
    assert_eq!(time_of(&request.id), Some(request.until_ms));
    assert!(history.confirms(&request, false));
    for has_begun in [false, true] {
        for (person, field) in [("1", "email"), ("2", "email"), ("3", "email"), ("0", "town")] {
            let other = Request { id: request.id.clone(), ..erasure(&history, person, &[field]) };
            assert!(!history.confirms(&other, has_begun), "{person} {field}");
        }
        let wider = Request { query: query(&[("person", "exists", "")]), ..request.clone() };
        assert!(!history.confirms(&wider, has_begun));
    }
    // Nothing of the query is in it.
    let in_other_words =
        Request { query: query(&[("person", "lt", "1"), ("town", "exists", "")]), ..request.clone() };
    assert_eq!(history.preview(Request { id: String::new(), ..in_other_words }).id, request.id);
}

#[test]
fn an_id_holds_while_events_expire_fire_and_are_erased() {
    let mut history = History::new(false);
    history
        .put(0, vec![(0, 0, None), (0, 5, None), (5, 0, None), (5, 0, Some("other")), (5, 0, Some("email"))]);
    let request = history.preview(erasure(&history, "0", &["email"]));
    history.run.wait(10);
    history.save(r#"{"person":0,"email":"later"}"#);
    assert!(history.confirms(&request, false));
    assert_eq!(history.plan(&request).report.spared, 1);
    while let Some(step) = history.plan(&request).steps.into_iter().next() {
        history.take_only(EraseRows { targets: step.targets[..1].to_vec(), ..step });
        assert!(history.confirms(&request, true));
    }
}

#[test]
fn an_event_that_matches_only_after_the_first_plan_stays() {
    let mut history = History::new(false);
    history.save(r#"{"person":0,"email":"a"}"#);
    history.save(r#"{"person":1,"email":"b","town":"c"}"#);
    let without_town = query(&[("town", "not exists", "")]);
    let mut planner = Planner::new(Request { query: without_town, ..erasure(&history, "", &["email"]) });
    let other = history.plan(&erasure(&history, "1", &["town"])).steps;
    for step in history.plan_with(&mut planner).steps.into_iter().chain(other) {
        history.take_only(step);
    }
    assert_eq!(history.plan_with(&mut planner).steps, []);
}
