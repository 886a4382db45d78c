//! How events are stored and read.

use std::{
    collections::HashSet,
    fmt::Debug,
    str::FromStr,
    time::{Duration, SystemTime},
};

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use tidemark_client::{EventToSave, SaveRequest, v1};
use tidemark_eventsourcing::{BoxError, DomainEvent, Exact, Timestamp, testing::Fixture};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Holds<T> {
    Held { value: T },
    Emptied,
}

impl<T: Serialize + DeserializeOwned + Send + 'static> DomainEvent for Holds<T> {}

fn held(json: &str) -> v1::Event {
    let position = Some(v1::Position { commit_position: 13, prepare_position: 42 });
    v1::Event {
        event_type: "Held".into(),
        data: format!(r#"{{"value":{json}}}"#).into(),
        position,
        ..Default::default()
    }
}

fn check<T: FromStr<Err: Debug>, W: Debug + PartialEq>(vector: &Value, wrap: fn(T) -> W)
where
    Holds<W>: DomainEvent,
{
    let event = Holds::Held { value: wrap(vector["value"].as_str().unwrap().parse().unwrap()) };
    let forms =
        |key: &str| vector[key].as_array().into_iter().flatten().map(|json| held(json.as_str().unwrap()));
    let written = v1::EventToSave::from(event.encode().unwrap()).data;
    assert!(forms("stored").any(|form| form.data == written), "{written:?} for {vector}");
    for form in forms("stored").chain(forms("reads")) {
        assert_eq!(Holds::decode(&form).unwrap(), event);
    }
}

#[test]
fn values_are_written_and_read_as_in_the_other_languages() {
    for vector in crate::vectors("values") {
        match vector["kind"].as_str().unwrap() {
            "decimal" => check(&vector, Exact::<Decimal>),
            "integer" => check(&vector, Some::<i128>),
            "float" => check(&vector, Some::<f64>),
            "time" => check(&vector, Some::<Timestamp>),
            _ => check(&vector, Some::<String>),
        }
    }
}

#[test]
fn a_number_that_would_be_rounded_is_an_error_with_position_and_type() {
    let error = Holds::<Exact<Decimal>>::decode(&held("0.1000000000000000000000000000000001"))
        .unwrap_err()
        .to_string();
    assert!(error.starts_with("cannot decode the Held at 13/42") && error.contains("rounded"), "{error}");
}

#[test]
fn what_could_not_be_read_back_is_not_written() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        One { n: u8 },
    }
    impl DomainEvent for Tagged {}

    assert!(Tagged::One { n: 1 }.encode().unwrap_err().to_string().contains("`tag`"));
    assert!(Holds::Held { value: Some(f64::NAN) }.encode().is_err());
    assert!(Holds::Held { value: Exact(true) }.encode().is_err());
    assert_eq!(Holds::<u8>::Emptied.encode().unwrap(), EventToSave::new("Emptied", "{}"));
    assert!("2026-01-31T10:15:00".parse::<Timestamp>().is_err());
    assert!(Timestamp::try_from(SystemTime::UNIX_EPOCH + Duration::from_secs(1 << 40)).is_err());
}

#[test]
fn what_would_be_read_back_as_another_value_is_not_written() {
    #[derive(Serialize, Deserialize)]
    struct Order {
        #[serde(default = "one", skip_serializing_if = "is_zero")]
        count: u8,
        #[serde(skip_deserializing)]
        derived: u8,
    }
    fn one() -> u8 {
        1
    }
    fn is_zero(count: &u8) -> bool {
        *count == 0
    }

    let error = Holds::Held { value: Order { count: 0, derived: 0 } }.encode().unwrap_err().to_string();
    assert!(error.contains(r#"another value in "value.count""#), "{error}");
    assert!(Holds::Held { value: Order { count: 2, derived: 4 } }.encode().is_ok());
    assert!(Holds::Held { value: Some(None::<u8>) }.encode().is_err());
    assert!(Holds::Held { value: Some(Some(1)) }.encode().is_ok());
}

#[tokio::test]
async fn a_repeat_gets_the_first_result_in_whatever_order_its_set_iterates() {
    let test = Fixture::start().await;
    let event = Holds::Held { value: HashSet::<u8>::from_iter(0..50) };
    let save = |key: &str, event| {
        test.client.save(SaveRequest::new(test.boundary).event(event).idempotency_key(key))
    };
    save("new", event.encode().unwrap()).await.unwrap();
    let equal = || Holds::Held { value: HashSet::<u8>::from_iter(0..50) }.encode().unwrap();
    assert!(save("new", equal()).await.unwrap().already_applied);
}

#[tokio::test]
async fn an_event_that_its_upcast_would_change_is_not_saved() {
    #[derive(Serialize, Deserialize)]
    enum Event {
        PriceSet { currency: String },
    }
    impl DomainEvent for Event {
        fn upcast(stored: &v1::Event) -> Result<Option<Self>, BoxError> {
            let is_early =
                stored.position.unwrap().commit_position < 1 || stored.date_appended.unwrap().seconds < 1;
            let is_old = is_early || stored.metadata.is_empty() || stored.attributes.is_empty();
            Ok(is_old.then(|| Self::PriceSet { currency: "EUR".into() }))
        }
    }

    let test = Fixture::start().await;
    let price = |currency: &str| Event::PriceSet { currency: currency.into() }.encode().unwrap();
    let save = |last| test.client.save(SaveRequest::new(test.boundary).events([price("EUR"), last]));
    let refusal = save(price("USD")).await.unwrap_err().to_string();
    assert!(refusal.contains("events[1].data") && refusal.contains("currency would change"), "{refusal}");
    save(price("USD").metadata(r#"{"version":2}"#).integer_attribute("version", 2)).await.unwrap();
    let all =
        Event::select(["PriceSet"]).fold(String::new(), |all, Event::PriceSet { currency }| all + &currency);
    assert_eq!(all.state(&test.client, test.boundary).await.unwrap(), "EURUSD");
}

#[tokio::test]
async fn old_versions_are_found_and_upcast() {
    #[derive(Serialize, Deserialize)]
    enum Event {
        Paid { cents: u64 },
    }
    impl DomainEvent for Event {
        const RENAMED: &[(&str, &str)] = &[("Payed", "Paid")];

        fn upcast(stored: &v1::Event) -> Result<Option<Self>, BoxError> {
            let euros = serde_json::from_slice::<Value>(&stored.data)?["euros"].as_u64();
            Ok(euros.map(|euros| Self::Paid { cents: 100 * euros }))
        }
    }

    let test = Fixture::start().await;
    let old = [EventToSave::new("Payed", r#"{"cents":20}"#), EventToSave::new("Paid", r#"{"euros":3}"#)];
    test.client.save(SaveRequest::new(test.boundary).events(old)).await.unwrap();
    test.given([Event::Paid { cents: 1 }]).await;
    let total = Event::select(["Paid"]).fold(0, |sum, Event::Paid { cents }| sum + cents);
    assert_eq!(total.state(&test.client, test.boundary).await.unwrap(), 321);
    let latest = Event::select(["Paid"]).latest().state(&test.client, test.boundary).await;
    assert!(matches!(latest, Ok(Some(Event::Paid { cents: 1 }))));
}

#[tokio::test]
async fn decimals_are_compared_as_numbers() {
    let test = Fixture::start().await;
    test.given(
        ["3", "20", "20.00000000000000000001", "100"]
            .map(|n| Holds::Held { value: Exact::<Decimal>(n.parse().unwrap()) }),
    )
    .await;
    let dear = Holds::<Exact<Decimal>>::select(["Held"]).compare("value", |value| value.gt(20));
    let values = dear
        .fold(String::new(), |all, event| format!("{all}{event:?}"))
        .state(&test.client, test.boundary)
        .await;
    assert_eq!(values.unwrap(), "Held { value: Exact(20.00000000000000000001) }Held { value: Exact(100) }");
}
