//! The event types.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tidemark_client::v1;
use tidemark_eventsourcing::{BoxError, DomainEvent};

use crate::notation::Notation;

/// An enum with one variant, which has a serial and a value.
pub trait Kind: DomainEvent + JsonSchema + Clone + Sync {
    type Datum: Notation + Serialize;
    const VARIANT: &str = "Sample";
    /// The stored name of the value.
    const FIELD: &str = "datum";

    fn new(serial: u32, datum: Self::Datum) -> Self;
    fn datum(self) -> Self::Datum;
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub enum Plain<T> {
    Sample { serial: u32, datum: T },
}

impl<T: Serialize + DeserializeOwned + Send + 'static> DomainEvent for Plain<T> {}

impl<T> Kind for Plain<T>
where
    T: Notation + Serialize + DeserializeOwned + JsonSchema + Clone + Send + Sync + 'static,
{
    type Datum = T;

    fn new(serial: u32, datum: T) -> Self {
        Self::Sample { serial, datum }
    }

    fn datum(self) -> T {
        let Self::Sample { datum, .. } = self;
        datum
    }
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub enum WithoutField {
    Sample { serial: u32 },
}

impl DomainEvent for WithoutField {}

impl Kind for WithoutField {
    type Datum = Option<bool>;

    fn new(serial: u32, _: Option<bool>) -> Self {
        Self::Sample { serial }
    }

    fn datum(self) -> Option<bool> {
        None
    }
}

macro_rules! kind {
    ($name:ident::$variant:ident { $(#[$attribute:meta])? $field:ident: $type:ty }, $stored:literal) => {
        #[derive(Clone, Serialize, Deserialize, JsonSchema)]
        pub enum $name {
            $variant { serial: u32, $(#[$attribute])? $field: $type },
        }

        impl Kind for $name {
            type Datum = $type;
            const VARIANT: &str = stringify!($variant);
            const FIELD: &str = $stored;

            fn new(serial: u32, $field: $type) -> Self {
                Self::$variant { serial, $field }
            }

            fn datum(self) -> $type {
                let Self::$variant { $field, .. } = self;
                $field
            }
        }
    };
}

kind!(
    WithDefault::Sample {
        #[serde(default)]
        datum: i64
    },
    "datum"
);
kind!(
    RenamedInCode::Sample {
        #[serde(rename = "datum")]
        label: String
    },
    "datum"
);
kind!(
    ReadersFirst::Sample {
        #[serde(alias = "label")]
        datum: String
    },
    "datum"
);
kind!(
    Renamed::Specimen {
        #[serde(alias = "datum")]
        label: String
    },
    "label"
);
kind!(Euros::SampleV1 { datum: i64 }, "datum");
kind!(Cents::Sample { datum: i64 }, "datum");

impl DomainEvent for WithDefault {}
impl DomainEvent for RenamedInCode {}
impl DomainEvent for Euros {}

impl DomainEvent for ReadersFirst {
    const RENAMED: &[(&str, &str)] = &[("Specimen", "Sample")];
}

impl DomainEvent for Renamed {
    const RENAMED: &[(&str, &str)] = &[("Sample", "Specimen")];
}

impl DomainEvent for Cents {
    const RENAMED: &[(&str, &str)] = &[("SampleV1", "Sample")];

    fn upcast(stored: &v1::Event) -> Result<Option<Self>, BoxError> {
        if stored.event_type != "SampleV1" {
            return Ok(None);
        }
        let Euros::SampleV1 { serial, datum } = Euros::decode(stored)?;
        Ok(Some(Self::Sample { serial, datum: datum * 100 }))
    }
}
