//! JSON of every message of the API, against `prost-reflect`'s own mapping; and what people type.

use proptest::{
    collection::vec,
    prelude::*,
    strategy::Union,
    test_runner::{Config, TestRunner},
};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use tidemark_http::json::{Form, read, write};
use tidemark_proto::{ApiError, FILE_DESCRIPTOR_SET, v1};

fn api() -> DescriptorPool {
    DescriptorPool::decode(FILE_DESCRIPTOR_SET).unwrap()
}

fn descriptor(name: &str) -> MessageDescriptor {
    api().get_message_by_name(&format!("tidemark.v1.{name}")).unwrap()
}

fn runner(cases: u32) -> TestRunner {
    TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() })
}

fn message(descriptor: MessageDescriptor) -> BoxedStrategy<DynamicMessage> {
    if descriptor.full_name() == "google.protobuf.Timestamp" {
        let nanos = prop_oneof![Just(0), Just(120_000_000), Just(7_000), 0..1_000_000_000];
        let time = (0..253_402_300_800i64, nanos).prop_map(move |(seconds, nanos)| {
            let encoded = prost_types::Timestamp { seconds, nanos }.encode_to_vec();
            DynamicMessage::decode(descriptor.clone(), encoded.as_slice()).unwrap()
        });
        return time.boxed();
    }
    let values: Vec<_> =
        descriptor.fields().map(|field| prop::option::weighted(0.7, field_value(&field))).collect();
    let filled = values.prop_map(move |values| {
        let mut message = DynamicMessage::new(descriptor.clone());
        for (field, value) in descriptor.fields().zip(values) {
            value.into_iter().for_each(|value| message.set_field(&field, value));
        }
        message
    });
    filled.boxed()
}

fn field_value(field: &FieldDescriptor) -> BoxedStrategy<Value> {
    fn number<T: Arbitrary + Clone + Default + 'static>(edges: [T; 2]) -> impl Strategy<Value = T> {
        prop_oneof![Just(T::default()), prop::sample::select(edges.to_vec()), any::<T>()]
    }
    assert!(!field.is_map(), "JSON has no maps yet: {}", field.full_name());
    let payloads =
        [&b"{}"[..], br#"{"a": [1.50, 1e400, "\ud800\n"]}"#, br#"{"a":1}{"#, b"[1]", b"{\"\xff\":1}"];
    let texts = ["", "application/json", "text/plain", "\"\\\n\u{0}\u{2028}é😀"].map(str::to_owned);
    let one = match field.kind() {
        Kind::Bool => any::<bool>().prop_map(Value::Bool).boxed(),
        Kind::Int32 => number([i32::MIN, i32::MAX]).prop_map(Value::I32).boxed(),
        Kind::Int64 | Kind::Sint64 => number([i64::MIN, -1]).prop_map(Value::I64).boxed(),
        Kind::Uint32 => number([1, u32::MAX]).prop_map(Value::U32).boxed(),
        Kind::Uint64 => number([1, u64::MAX]).prop_map(Value::U64).boxed(),
        Kind::String => prop::sample::select(texts.to_vec()).prop_map(Value::String).boxed(),
        Kind::Bytes => {
            let chosen = prop::sample::select(payloads.map(<[u8]>::to_vec).to_vec());
            prop_oneof![chosen, vec(any::<u8>(), 0..200)].prop_map(|bytes| Value::Bytes(bytes.into())).boxed()
        }
        Kind::Enum(values) => {
            let numbers = values.values().map(|value| value.number()).chain([1_000]);
            Union::new(numbers.map(|number| Just(Value::EnumNumber(number)))).boxed()
        }
        Kind::Message(inner) => message(inner).prop_map(Value::Message).boxed(),
        other => panic!("JSON has no {other:?} yet: {}", field.full_name()),
    };
    if field.is_list() { vec(one, 0..3).prop_map(Value::List).boxed() } else { one }
}

#[test]
fn every_message_is_written_as_protobuf_s_json_and_read_back_from_both_forms() {
    assert!(api().all_messages().len() > 150);
    for descriptor in api().all_messages() {
        let checked = runner(24).run(&message(descriptor.clone()), |message| {
            let encoded = message.encode_to_vec();
            let written = |form| write(&descriptor, encoded.clone().into(), form).unwrap();
            let ours: serde_json::Value = serde_json::from_slice(&written(Form::Protobuf)).unwrap();
            prop_assert_eq!(ours, serde_json::to_value(&message).unwrap());
            for json in
                [written(Form::Protobuf), written(Form::Plain), serde_json::to_vec_pretty(&message).unwrap()]
            {
                let back =
                    DynamicMessage::decode(descriptor.clone(), &*read(&descriptor, &json).unwrap()).unwrap();
                prop_assert_eq!(&back.encode_to_vec(), &encoded, "{}", String::from_utf8_lossy(&json));
            }
            prop_assert!(!written(Form::Plain).contains(&b'\n'));
            Ok(())
        });
        checked.unwrap_or_else(|failure| panic!("{}: {failure}", descriptor.full_name()));
    }
}

#[test]
fn a_damaged_request_is_refused_or_read_as_a_message() {
    let descriptor = descriptor("SaveEventsRequest");
    let damage = (any::<prop::sample::Index>(), prop::sample::select(b"{}[]\",:\\ 0-eu\xff".to_vec()));
    let checked = runner(500).run(&(message(descriptor.clone()), vec(damage, 1..3)), |(message, damages)| {
        let mut json = write(&descriptor, message.encode_to_vec().into(), Form::Plain).unwrap();
        for (at, byte) in damages {
            *at.get_mut(&mut json) = byte;
        }
        match read(&descriptor, &json) {
            Ok(encoded) => prop_assert!(v1::SaveEventsRequest::decode(&*encoded).is_ok()),
            Err(error) => prop_assert!(error.field().is_some(), "{}", error),
        }
        Ok(())
    });
    checked.unwrap();
}

fn save(json: impl AsRef<[u8]>) -> Result<v1::SaveEventsRequest, ApiError> {
    Ok(v1::SaveEventsRequest::decode(&*read(&descriptor("SaveEventsRequest"), json.as_ref())?).unwrap())
}

fn plain(event: v1::Event) -> String {
    String::from_utf8(write(&descriptor("Event"), event.encode_to_vec().into(), Form::Plain).unwrap())
        .unwrap()
}

#[test]
fn plain_json_has_objects_for_data_and_texts_for_positions_and_queries() {
    let data = "{ \"amount\":\t0.10000000000000000001,\r\n\"id\": 18446744073709551616, \"id\": \"\\u00e9\"}";
    let saved = save(format!(
        r#"{{"events": [{{"data": {data}}}], "consistency": [{{"query": "id=1", "position": "12/3"}}, {{"after": "none"}}]}}"#
    ))
    .unwrap();
    assert_eq!(saved.events[0].data, data);
    let at = |commit_position, prepare_position| Some(v1::Position { commit_position, prepare_position });
    assert_eq!(saved.consistency[0].query.as_ref().unwrap().text, "id=1");
    assert_eq!((saved.consistency[0].position, saved.consistency[1].after), (at(12, 3), at(-1, -1)));

    let event = v1::Event { position: at(12, 3), data: data.into(), ..Default::default() };
    assert_eq!(plain(event), format!(r#"{{"position":"12/3","data":{}}}"#, data.replace("\r\n", "  ")));
}

#[test]
fn only_an_object_with_the_content_type_of_json_is_written_as_one() {
    for (content_type, data, written) in [
        ("Application/JSON; charset=utf-8", "{}", r#""data":{}"#),
        ("text/plain", "{}", r#""data":"e30=""#),
        ("", r#"{},"x":{}"#, r#""data":"e30sIngiOnt9""#),
        ("", "7", r#""data":"Nw==""#),
    ] {
        let (content_type, metadata) = (content_type.to_owned(), "{}".into());
        let json = plain(v1::Event { content_type, data: data.into(), metadata, ..Default::default() });
        assert!(json.starts_with(&format!(r#"{{{written},"metadata":{{}}"#)), "{json}");
    }
}

#[test]
fn other_spellings_of_a_request_mean_the_same() {
    let expected = save(r#"{"idempotencyKey":"k","events":[{"data":"+/8=","delayMs":"1000"}]}"#).unwrap();
    assert_eq!(expected.events[0].data, &[0xfb, 0xff][..]);
    for json in [
        r#"{"idempotency_key":"k","events":[{"data":"-_8","delay_ms":1000}]}"#,
        r#"{"events":[{"delayMs":1e3,"deliverAtMs":null,"data":"+/8"}],"tracking":null,"idempotency\u004bey":"k"}"#,
        "\u{feff} {\r\n\t\"idempotencyKey\" : \"k\", \"events\" : [ { \"data\": \"+\\/8=\", \"delayMs\": 1000.0 } ] }\r\n",
    ] {
        assert_eq!(save(json).unwrap(), expected, "{json}");
    }
}

#[test]
fn a_mistake_is_refused_with_its_place_and_what_to_do() {
    for (json, field, why) in [
        (r#"{"consistancy":[]}"#, "consistancy", "which has boundary, events, consistency,"),
        (r#"{"consistency":[{}],"consistency":[]}"#, "consistency", "twice"),
        (r#"{"idempotencyKey":null,"idempotency_key":"k"}"#, "idempotency_key", "twice"),
        (r#"{"consistency":{}}"#, "consistency", "must be a list"),
        (r#"{"consistency":[null]}"#, "consistency[0]", "must be an object"),
        (r#"{"consistency":[{},{"position":""}]}"#, "consistency[1].position", "such as"),
        (r#"{"consistency":[{"position":0}]}"#, "consistency[0].position", "such as"),
        (r#"{"consistency":[{"query":7}]}"#, "consistency[0].query", "must be a string"),
        (r#"{"events":[{"data":"{\"a\":1}"}]}"#, "events[0].data", "without quotes"),
        (r#"{"events":[{"data":[1]}]}"#, "events[0].data", "a JSON object"),
        (r#"{"events":[{"delayMs":1,"deliverAtMs":2}]}"#, "events[0].deliverAtMs", "beside delayMs"),
        (r#"{"events":[{"delayMs":-1}]}"#, "events[0].delayMs", "from 0 to 18446744073709551615"),
        (r#"{"events":[{"delayMs":1.5}]}"#, "events[0].delayMs", "whole number"),
        (r#"{"events":[{"delayMs":9007199254740993.0}]}"#, "events[0].delayMs", "whole number"),
        (r#"{"boundary":"\ud800"}"#, "boundary", "invalid escape sequence"),
        (r#"{"\ud800":1}"#, "body", "invalid escape sequence"),
        ("{\n'boundary':1}", "body", "line 2 column 1"),
        ("{}{}", "body", "--data-binary"),
        ("[]", "body", "must be an object"),
        (" ", "body", "is empty"),
        ("{\0}\0", "body", "UTF-16"),
    ] {
        let error = save(json).unwrap_err();
        assert!(error.field() == Some(field) && error.to_string().contains(why), "{json}: {error}");
    }
    assert!(save(b"{\"boundary\":\"\xe9\"}").unwrap_err().to_string().contains("UTF-8 after 13 bytes"));
    let direction = read(&descriptor("GetEventsRequest"), br#"{"direction":"descending"}"#).unwrap_err();
    assert!(direction.to_string().ends_with("DIRECTION_ASCENDING, DIRECTION_DESCENDING"), "{direction}");
}

#[test]
fn deep_data_needs_no_stack() {
    let data = format!(r#"{{"a":{}{}}}"#, "[".repeat(500_000), "]".repeat(500_000));
    let saved = save(format!(r#"{{"events":[{{"data":{data}}}]}}"#)).unwrap();
    assert!(saved.events[0].data == data);
    assert!(plain(v1::Event { data: data.clone().into(), ..Default::default() }).contains(&data));
}
