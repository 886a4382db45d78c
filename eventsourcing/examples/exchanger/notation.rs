//! Converts between values and their form in the test, without the serializers that it examines.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};

use chrono::NaiveDate;
use rust_decimal::Decimal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_eventsourcing::{Base64, Exact, Timespan, Timestamp};
use time::OffsetDateTime;
use uuid::Uuid;

pub trait Notation: Sized {
    fn parse(value: &Value) -> Option<Self>;
    fn show(&self) -> Value;
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum Speed {
    Standard,
    Express,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Address {
    city: String,
    zip: i64,
}

macro_rules! as_text {
    ($($type:ty),*) => {$(
        impl Notation for $type {
            fn parse(value: &Value) -> Option<Self> {
                value.as_str()?.parse().ok()
            }

            fn show(&self) -> Value {
                self.to_string().into()
            }
        }
    )*};
}

as_text!(bool, i32, i64, i128, u64, f64, String, Uuid, NaiveDate);

impl Notation for Exact<Decimal> {
    fn parse(value: &Value) -> Option<Self> {
        let text = value.as_str()?;
        // The type refuses a 29th decimal, even if that is a zero.
        let is_plain_fraction = text.contains('.') && !text.contains('E');
        let shortest = if is_plain_fraction { text.trim_end_matches('0') } else { text };
        let exact = Decimal::from_str_exact(text).or_else(|_| Decimal::from_str_exact(shortest));
        exact.or_else(|_| Decimal::from_scientific(text)).ok().map(Self)
    }

    fn show(&self) -> Value {
        self.to_string().into()
    }
}

impl Notation for Speed {
    fn parse(value: &Value) -> Option<Self> {
        [Self::Standard, Self::Express].into_iter().find(|speed| speed.show() == *value)
    }

    fn show(&self) -> Value {
        match self {
            Self::Standard => "STANDARD".into(),
            Self::Express => "EXPRESS".into(),
        }
    }
}

impl Notation for Timestamp {
    fn parse(value: &Value) -> Option<Self> {
        let time = OffsetDateTime::from_unix_timestamp_nanos(i128::parse(value)?).ok()?;
        SystemTime::from(time).try_into().ok()
    }

    fn show(&self) -> Value {
        OffsetDateTime::from(SystemTime::from(*self)).unix_timestamp_nanos().show()
    }
}

impl Notation for Timespan {
    fn parse(value: &Value) -> Option<Self> {
        Some(Duration::from_nanos(u64::parse(value)?).into())
    }

    fn show(&self) -> Value {
        self.0.as_nanos().to_string().into()
    }
}

impl Notation for Base64 {
    fn parse(value: &Value) -> Option<Self> {
        let digits = value.as_str()?;
        let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).ok());
        bytes.collect::<Option<Vec<_>>>().map(Self::from)
    }

    fn show(&self) -> Value {
        String::from_iter(self.0.iter().map(|byte| format!("{byte:02x}"))).into()
    }
}

impl<T: Notation> Notation for Option<T> {
    fn parse(value: &Value) -> Option<Self> {
        if value.is_null() { Some(None) } else { T::parse(value).map(Some) }
    }

    fn show(&self) -> Value {
        self.as_ref().map_or(Value::Null, T::show)
    }
}

impl Notation for Vec<String> {
    fn parse(value: &Value) -> Option<Self> {
        value.as_array()?.iter().map(<String as Notation>::parse).collect()
    }

    fn show(&self) -> Value {
        self.clone().into()
    }
}

impl Notation for BTreeMap<String, i64> {
    fn parse(value: &Value) -> Option<Self> {
        value.as_object()?.iter().map(|(key, count)| Some((key.clone(), i64::parse(count)?))).collect()
    }

    fn show(&self) -> Value {
        self.iter().map(|(key, count)| (key.clone(), count.show())).collect()
    }
}

impl Notation for Address {
    fn parse(value: &Value) -> Option<Self> {
        Some(Self { city: value["city"].as_str()?.to_owned(), zip: i64::parse(&value["zip"])? })
    }

    fn show(&self) -> Value {
        json!({"city": self.city, "zip": self.zip.show()})
    }
}
