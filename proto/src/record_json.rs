//! Writes the enums of the rows of access in JSON by their names, without the prefix: `READ`, `ENFORCED`.

use serde::{Deserialize, Deserializer, Serializer, de::Error};

use crate::record::{AccessMode, AuditLevel, Right};

macro_rules! by_name {
    ($module:ident, $enum:ident, $prefix:literal) => {
        pub(crate) mod $module {
            use super::*;

            pub(crate) fn name(number: i32) -> &'static str {
                &$enum::try_from(number).unwrap_or_default().as_str_name()[$prefix.len()..]
            }

            pub(crate) fn number<E: Error>(name: &str) -> Result<i32, E> {
                $enum::from_str_name(&[$prefix, name].concat())
                    .map(i32::from)
                    .ok_or_else(|| E::custom("an unknown name"))
            }

            #[allow(dead_code, reason = "rights come in lists")]
            pub(crate) fn serialize<S: Serializer>(number: &i32, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(name(*number))
            }

            #[allow(dead_code, reason = "rights come in lists")]
            pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i32, D::Error> {
                number(&String::deserialize(deserializer)?)
            }
        }
    };
}

by_name!(mode, AccessMode, "ACCESS_MODE_");
by_name!(audit, AuditLevel, "AUDIT_LEVEL_");
by_name!(right, Right, "RIGHT_");

pub(crate) mod rights {
    use super::*;

    pub(crate) fn serialize<S: Serializer>(numbers: &[i32], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(numbers.iter().copied().map(right::name))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<i32>, D::Error> {
        Vec::<String>::deserialize(deserializer)?.iter().map(|name| right::number(name)).collect()
    }
}
