//! The order of encodings is the order of values, and values come back.

use std::{borrow::Cow, cmp::Ordering};

use proptest::{collection::vec, prelude::*, sample::select};
use tidemark_state_machine::{
    index::encoding,
    query::{Decimal, Value},
};

use crate::query_reference::{expanded_cmp, number, text};

fn config() -> ProptestConfig {
    // A failure found here becomes a test of its own, so no file of seeds is kept.
    crate::property_cases::cases(2_000)
}

fn encoded(values: &[Value<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for value in values {
        encoding::encode(value, &mut bytes);
    }
    bytes
}

/// A number with any exponent that a stored one may have: `mantissa * 10^exponent`.
#[derive(Clone, Copy, Debug)]
struct Scaled {
    mantissa: i64,
    exponent: i64,
}

impl Scaled {
    fn text(self) -> String {
        format!("{}e{}", self.mantissa, self.exponent)
    }

    /// Compares by integers that have the same scale, if the first digits have the same power.
    fn cmp(self, other: Self) -> Ordering {
        let sign = self.mantissa.signum().cmp(&other.mantissa.signum());
        if sign.is_ne() || self.mantissa == 0 {
            return sign;
        }
        let power =
            |number: Self| i128::from(number.exponent) + i128::from(number.mantissa.unsigned_abs().ilog10());
        let magnitude = power(self).cmp(&power(other)).then_with(|| {
            let least = self.exponent.min(other.exponent);
            let scaled = |number: Self| {
                let shift = number.exponent.checked_sub(least).expect("at most 18");
                u128::from(number.mantissa.unsigned_abs()) * 10u128.pow(shift as u32)
            };
            scaled(self).cmp(&scaled(other))
        });
        if self.mantissa > 0 { magnitude } else { magnitude.reverse() }
    }
}

fn scaled() -> impl Strategy<Value = Scaled> {
    let mantissa = prop_oneof![-120i64..120, any::<i64>()];
    let around = select(vec![0i64, 63, 64, 255, 256, 65_535, i64::from(u32::MAX), i64::MAX - 60]);
    let exponent = prop_oneof![
        (around, select(vec![1i64, -1]), -30i64..30).prop_map(|(at, sign, offset)| at * sign + offset),
        any::<i64>(),
        Just(i64::MIN),
        Just(i64::MAX),
    ];
    (mantissa, exponent).prop_map(|(mantissa, exponent)| Scaled { mantissa, exponent })
}

fn nul_text() -> impl Strategy<Value = String> {
    let piece = select(vec!["\0", "\u{1}", "a", "é", "😀", "\u{7f}", "\u{ffff}"]);
    prop_oneof![text(), vec(piece, 0..5).prop_map(|pieces| pieces.concat())]
}

fn value() -> impl Strategy<Value = Value<'static>> {
    prop_oneof![
        Just(Value::Other),
        any::<bool>().prop_map(Value::Boolean),
        number().prop_map(|text| Value::Number(Cow::Owned(text))),
        nul_text().prop_map(|text| Value::Text(Cow::Owned(text))),
    ]
}

/// The order of values by the documentation, with numbers written out.
fn naive_cmp(left: &Value<'_>, right: &Value<'_>) -> Ordering {
    let rank = |value: &Value<'_>| match value {
        Value::Other => 0,
        Value::Boolean(_) => 1,
        Value::Number(_) => 2,
        Value::Text(_) => 3,
    };
    match (left, right) {
        (Value::Boolean(left), Value::Boolean(right)) => left.cmp(right),
        (Value::Number(left), Value::Number(right)) => expanded_cmp(left, right),
        (Value::Text(left), Value::Text(right)) => left.as_bytes().cmp(right.as_bytes()),
        _ => rank(left).cmp(&rank(right)),
    }
}

/// Decodes everything in `bytes`.
fn decoded(mut bytes: &[u8]) -> Option<Vec<Value<'static>>> {
    let mut values = Vec::new();
    while !bytes.is_empty() {
        let (value, rest) = encoding::decode(bytes)?;
        values.push(value);
        bytes = rest;
    }
    Some(values)
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn bytes_of_values_sort_like_the_values(left in value(), right in value()) {
        let bytes = [&left, &right].map(|value| encoded(std::slice::from_ref(value)));
        prop_assert_eq!(bytes[0].cmp(&bytes[1]), naive_cmp(&left, &right));
    }

    #[test]
    fn bytes_of_several_fields_sort_like_the_fields_one_after_another(
        left in vec(value(), 3),
        right in vec(value(), 3),
        same in 0usize..3,
    ) {
        let mut right = right;
        right[..same].clone_from_slice(&left[..same]);
        let fields = left.iter().zip(&right).map(|(left, right)| naive_cmp(left, right));
        let expected = fields.fold(Ordering::Equal, Ordering::then);
        prop_assert_eq!(encoded(&left).cmp(&encoded(&right)), expected);
    }

    #[test]
    fn numbers_of_any_exponent_sort_by_their_exact_value(left in scaled(), right in scaled()) {
        let texts = [left.text(), right.text()];
        let expected = left.cmp(right);
        let bytes = texts.each_ref().map(|text| encoded(&[Value::Number(Cow::Borrowed(text))]));
        prop_assert_eq!(bytes[0].cmp(&bytes[1]), expected);
        let decimals = texts.each_ref().map(|text| Decimal::parse(text).expect("a JSON number"));
        prop_assert_eq!(decimals[0].cmp(&decimals[1]), expected);
    }

    #[test]
    fn values_come_back_equal(values in vec(value(), 0..5), scaled in scaled()) {
        let mut values = values;
        values.push(Value::Number(Cow::Owned(scaled.text())));
        let bytes = encoded(&values);
        let back = decoded(&bytes).expect("encoded just now");
        prop_assert_eq!(back.len(), values.len());
        for pair in back.iter().zip(&values) {
            match pair {
                (Value::Number(back), Value::Number(given)) => {
                    let back = Decimal::parse(back).expect("a JSON number");
                    prop_assert_eq!(back, Decimal::parse(given).expect("a JSON number"));
                }
                (back, given) => prop_assert_eq!(back, given),
            }
        }
        prop_assert_eq!(encoded(&back), bytes);
    }

    #[test]
    fn whatever_is_decoded_is_the_one_encoding_of_its_value(
        bytes in vec(prop_oneof![
            select(vec![0x00, 0x08, 0x10, 0x11, 0x20, 0x21, 0x22, 0x30, 0x80, 0x7f, 0xc0, 0xc1, 0x40, 0x14, 0x15, 0xff]),
            any::<u8>(),
        ], 0..12),
        start in select(vec![0x20u8, 0x22, 0x30]),
    ) {
        let bytes = [&[start][..], &bytes].concat();
        if let Some((value, rest)) = encoding::decode(&bytes) {
            let mut again = encoded(&[value]);
            again.extend_from_slice(rest);
            prop_assert_eq!(again, bytes);
        }
    }
}

#[test]
fn numbers_with_many_digits_are_kept_exactly() {
    let digits = "1234567890".repeat(1_000);
    let shorter = format!("0.{digits}1");
    let longer = format!("0.{digits}11");
    let negative = format!("-{longer}");
    let [shorter_bytes, longer_bytes, negative_bytes] =
        [&shorter, &longer, &negative].map(|text| encoded(&[Value::Number(Cow::Borrowed(text))]));
    assert!(negative_bytes < shorter_bytes && shorter_bytes < longer_bytes);
    assert_eq!(longer_bytes.len(), 2 + 5_001);
    let expected = format!("0.{digits}11");
    assert_eq!(encoding::decode(&longer_bytes), Some((Value::Number(Cow::Owned(expected)), &[][..])));
}
