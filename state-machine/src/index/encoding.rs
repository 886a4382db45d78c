//! Values as bytes whose order is the order of the values: booleans, then numbers, then texts; numbers by their exact
//! decimal, texts by their UTF-8. Equal numbers (`10`, `10.0`, `1e1`) are the same bytes.
//!
//! ```text
//! nothing comparable   +----+
//!                      | 08 |                       null, objects, arrays; also a field that is missing
//!                      +----+
//! false, true          +----+    +----+
//!                      | 10 |    | 11 |
//!                      +----+    +----+
//! negative number      +----+-----------------------+--------------------+
//!                      | 20 | exponent, complement  | digits, complement |
//!                      +----+-----------------------+--------------------+
//! zero                 +----+
//!                      | 21 |
//!                      +----+
//! positive number      +----+-----------------------+--------------------+
//!                      | 22 | exponent              | digits             |
//!                      +----+-----------------------+--------------------+
//! text                 +----+-----------------------+----+----+
//!                      | 30 | UTF-8, 00 as 00 ff    | 00 | 00 |
//!                      +----+-----------------------+----+----+
//! ```
//!
//! The exponent `e` is the power of ten of the first significant digit:
//!
//! ```text
//! -63 <= e <= 63   one byte, 80 + e: 41 to bf
//! e > 63           bf + n, then e in n big-endian bytes without leading zeros: c0 to cf
//! e < -63          41 - n, then the complement of -e in n such bytes: 31 to 40
//! ```
//!
//! The digits have no leading or trailing zeros. Two of them make a pair from 0 to 99, the last one filled up with
//! a zero; a pair `p` is the byte `2p + 1`, or `2p` if it is the last one. So a number that goes on is larger than
//! one that ends, and no other end is needed: `42` is `22 81 54`.
//!
//! Each encoding says where it ends, so that those of several fields can be concatenated, and none is the beginning
//! of another one, so that the order of the whole is that of the first field that differs. **Invariant**: a value
//! has one encoding, and [`decode`] refuses every other one.

use std::borrow::Cow;

use crate::query::{Decimal, Value, decimal::EXPONENT_MAX, value::Scalar};

const NOTHING: u8 = 0x08;
const FALSE: u8 = 0x10;
const TRUE: u8 = 0x11;
const NEGATIVE: u8 = 0x20;
const ZERO: u8 = 0x21;
const POSITIVE: u8 = 0x22;
const TEXT: u8 = 0x30;

/// After the 00 that stands for a NUL in a text.
const ESCAPED: u8 = 0xff;
/// Ends a text. Smaller than anything a text could go on with.
const TEXT_END: [u8; 2] = [0, 0];

/// The largest exponent that takes one byte; the smallest one is its negative.
const SHORT_EXPONENT_MAX: i128 = 63;
const EXPONENT_ZERO: u8 = 0x80;
const LONG_EXPONENT: u8 = 0xbf;
const LONG_NEGATIVE_EXPONENT: u8 = 0x41;

/// Numbers from `10^-7` to below `10^21` are decoded without an exponent.
const PLAIN_EXPONENT_MAX: i128 = 20;
const PLAIN_EXPONENT_MIN: i128 = -7;

/// Appends the encoding of `value` to `out`.
pub fn encode(value: &Value<'_>, out: &mut Vec<u8>) {
    match value.scalar() {
        Scalar::Text(text) => encode_text(text, out),
        Scalar::Number(number) => encode_number(&number, out),
        Scalar::Boolean(false) => out.push(FALSE),
        Scalar::Boolean(true) => out.push(TRUE),
        Scalar::Other => out.push(NOTHING),
    }
}

/// The value at the beginning of `bytes` and what follows it; nothing if the bytes are no encoding. A number comes
/// back in one form of its own, equal to the one that was encoded.
pub fn decode(bytes: &[u8]) -> Option<(Value<'static>, &[u8])> {
    let (marker, rest) = bytes.split_first()?;
    match *marker {
        NOTHING => Some((Value::Other, rest)),
        FALSE => Some((Value::Boolean(false), rest)),
        TRUE => Some((Value::Boolean(true), rest)),
        ZERO => Some((Value::Number(Cow::Borrowed("0")), rest)),
        NEGATIVE => decode_number(rest, 0xff),
        POSITIVE => decode_number(rest, 0),
        TEXT => decode_text(rest),
        _ => None,
    }
}

fn encode_text(text: &str, out: &mut Vec<u8>) {
    out.reserve(text.len() + 1 + TEXT_END.len());
    out.push(TEXT);
    for (index, part) in text.as_bytes().split(|byte| *byte == 0).enumerate() {
        if index > 0 {
            out.extend_from_slice(&[0, ESCAPED]);
        }
        out.extend_from_slice(part);
    }
    out.extend_from_slice(&TEXT_END);
}

fn decode_text(mut bytes: &[u8]) -> Option<(Value<'static>, &[u8])> {
    let mut text = Vec::new();
    loop {
        let end = bytes.iter().position(|byte| *byte == 0)?;
        text.extend_from_slice(&bytes[..end]);
        let (nul, rest) = bytes[end..].split_first_chunk::<2>()?;
        bytes = rest;
        if *nul == TEXT_END {
            let text = String::from_utf8(text).ok()?;
            return Some((Value::Text(Cow::Owned(text)), rest));
        }
        if nul[1] != ESCAPED {
            return None;
        }
        text.push(0);
    }
}

fn encode_number(number: &Decimal<'_>, out: &mut Vec<u8>) {
    if number.is_zero() {
        out.push(ZERO);
        return;
    }
    out.push(if number.is_negative() { NEGATIVE } else { POSITIVE });
    let from = out.len();
    encode_exponent(number.exponent(), out);
    let mut digits = number.digits().map(|digit| digit - b'0').peekable();
    while let Some(tens) = digits.next() {
        let pair = tens * 10 + digits.next().unwrap_or(0);
        out.push(2 * pair + u8::from(digits.peek().is_some()));
    }
    if number.is_negative() {
        out[from..].iter_mut().for_each(|byte| *byte = !*byte);
    }
}

fn encode_exponent(exponent: i128, out: &mut Vec<u8>) {
    if exponent.abs() <= SHORT_EXPONENT_MAX {
        out.push(EXPONENT_ZERO.wrapping_add_signed(exponent as i8));
        return;
    }
    let all = exponent.unsigned_abs().to_be_bytes();
    let absolute = &all[all.iter().take_while(|byte| **byte == 0).count()..];
    let length = absolute.len() as u8;
    if exponent > 0 {
        out.push(LONG_EXPONENT + length);
        out.extend_from_slice(absolute);
    } else {
        out.push(LONG_NEGATIVE_EXPONENT - length);
        out.extend(absolute.iter().map(|byte| !byte));
    }
}

/// A number after its marker. `complement` is xored to all bytes.
fn decode_number(bytes: &[u8], complement: u8) -> Option<(Value<'static>, &[u8])> {
    let (exponent, mut rest) = decode_exponent(bytes, complement)?;
    let mut digits = String::new();
    loop {
        let (byte, remaining) = rest.split_first()?;
        rest = remaining;
        let (pair, goes_on) = ((byte ^ complement) / 2, (byte ^ complement) % 2 == 1);
        if pair > 99 || (digits.is_empty() && pair < 10) {
            return None;
        }
        digits.push(char::from(b'0' + pair / 10));
        digits.push(char::from(b'0' + pair % 10));
        if !goes_on {
            // The last pair has a digit that counts.
            if pair == 0 {
                return None;
            }
            break;
        }
    }
    if digits.ends_with('0') {
        digits.pop();
    }
    let sign = if complement == 0 { "" } else { "-" };
    Some((Value::Number(Cow::Owned(format!("{sign}{}", written(&digits, exponent)))), rest))
}

fn decode_exponent(bytes: &[u8], complement: u8) -> Option<(i128, &[u8])> {
    let (header, rest) = bytes.split_first()?;
    let header = header ^ complement;
    let (negative, length) = match header {
        0x41..=0xbf => return Some((i128::from(header) - i128::from(EXPONENT_ZERO), rest)),
        0xc0..=0xcf => (false, header - LONG_EXPONENT),
        0x31..=0x40 => (true, LONG_NEGATIVE_EXPONENT - header),
        _ => return None,
    };
    let (absolute, rest) = rest.split_at_checked(usize::from(length))?;
    let flip = if negative { !complement } else { complement };
    if absolute[0] ^ flip == 0 {
        return None;
    }
    let absolute = absolute.iter().fold(0u128, |number, byte| number << 8 | u128::from(byte ^ flip));
    let absolute = i128::try_from(absolute).ok().filter(|absolute| *absolute <= EXPONENT_MAX)?;
    let exponent = if negative { -absolute } else { absolute };
    (absolute > SHORT_EXPONENT_MAX).then_some((exponent, rest))
}

/// The significant `digits`, the first of which stands for `10^exponent`, as a JSON number.
fn written(digits: &str, exponent: i128) -> String {
    match exponent {
        0..=PLAIN_EXPONENT_MAX => {
            let integer_length = exponent as usize + 1;
            match digits.split_at_checked(integer_length) {
                Some((integer, "")) => integer.to_owned(),
                Some((integer, fraction)) => format!("{integer}.{fraction}"),
                None => format!("{digits:0<integer_length$}"),
            }
        }
        PLAIN_EXPONENT_MIN..0 => {
            let zeros = "0".repeat((-exponent - 1) as usize);
            format!("0.{zeros}{digits}")
        }
        _ => match digits.split_at(1) {
            (first, "") => format!("{first}e{exponent}"),
            (first, rest) => format!("{first}.{rest}e{exponent}"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(value: &Value<'_>) -> Vec<u8> {
        let mut bytes = Vec::new();
        encode(value, &mut bytes);
        bytes
    }

    fn number(text: &str) -> Value<'_> {
        Value::Number(Cow::Borrowed(text))
    }

    fn text(text: &str) -> Value<'_> {
        Value::Text(Cow::Borrowed(text))
    }

    fn hex(bytes: &[u8]) -> String {
        let pairs: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        pairs.join(" ")
    }

    #[test]
    fn golden_bytes() {
        for (value, bytes) in [
            (Value::Other, "08"),
            (number("no number"), "08"),
            (Value::Boolean(false), "10"),
            (Value::Boolean(true), "11"),
            (number("-1e64"), "20 3f bf eb"),
            (number("-42"), "20 7e ab"),
            (number("-0.0"), "21"),
            (number("0e7"), "21"),
            (number("1e-9223372036854775808"), "22 39 7f ff ff ff ff ff ff ff 14"),
            (number("1e-64"), "22 40 bf 14"),
            (number("0.001"), "22 7d 14"),
            (number("1"), "22 80 14"),
            (number("10.0"), "22 81 14"),
            (number("42"), "22 81 54"),
            (number("123.45"), "22 82 19 45 64"),
            (number("1001"), "22 83 15 02"),
            (number("1e63"), "22 bf 14"),
            (number("1e64"), "22 c0 40 14"),
            (number("1e256"), "22 c1 01 00 14"),
            (number("1.5e9223372036854775807"), "22 c7 7f ff ff ff ff ff ff ff 1e"),
            (text(""), "30 00 00"),
            (text("\0"), "30 00 ff 00 00"),
            (text("a\0b"), "30 61 00 ff 62 00 00"),
            (text("é"), "30 c3 a9 00 00"),
        ] {
            assert_eq!(hex(&encoded(&value)), bytes, "{value:?}");
        }
    }

    #[test]
    fn numbers_come_back_in_one_form() {
        for (given, expected) in [
            ("-0", "0"),
            ("10.0", "10"),
            ("1e1", "10"),
            ("120e18", "120000000000000000000"),
            ("1e21", "1e21"),
            ("-1234e-2", "-12.34"),
            ("0.00000010", "0.0000001"),
            ("0.00000001", "1e-8"),
            ("125e98", "1.25e100"),
            ("-1e-9223372036854775808", "-1e-9223372036854775808"),
        ] {
            let bytes = encoded(&number(given));
            assert_eq!(decode(&bytes), Some((number(expected).into_owned(), &[][..])), "{given}");
            assert_eq!(encoded(&number(expected)), bytes, "{given}");
        }
    }

    #[test]
    fn exponents_beyond_the_range_of_stored_numbers_are_at_the_ends() {
        let huge = "9".repeat(60);
        let (least, most) = (format!("12e-{huge}"), format!("12e{huge}"));
        for value in [number(&least), number(&most)] {
            let bytes = encoded(&value);
            let (decoded, rest) = decode(&bytes).expect("an encoding");
            assert_eq!((encoded(&decoded), rest), (bytes.clone(), &[][..]));
        }
        assert!(encoded(&number(&most)) > encoded(&number("1e9223372036854775807")));
        assert!(encoded(&number(&least)) < encoded(&number("1e-9223372036854775808")));
        assert!(encoded(&number(&least)) > encoded(&number("0")));
    }

    #[test]
    fn what_is_no_encoding_is_refused() {
        for bytes in [
            &[][..],
            &[0x00],
            &[0x22],
            // No digits; a first pair with a leading zero; a last pair of zeros; a pair above 99.
            &[0x22, 0x80],
            &[0x22, 0x80, 0x12],
            &[0x22, 0x80, 0x15, 0x00],
            &[0x22, 0x80, 0xc8],
            // Digits that go on and do not.
            &[0x22, 0x80, 0x15],
            // Exponents in more bytes than needed, or beyond all that is written.
            &[0x22, 0xc0, 0x3f, 0x14],
            &[0x22, 0xc1, 0x00, 0x40, 0x14],
            &[0x22, 0xd0, 0x40, 0x14],
            &[0x22, 0x30, 0x40, 0x14],
            &[0x22, 0xc3, 0x40],
            // Texts without end, with another escape, and not in UTF-8.
            &[0x30, 0x61],
            &[0x30, 0x61, 0x00],
            &[0x30, 0x61, 0x00, 0x01],
            &[0x30, 0xff, 0x00, 0x00],
        ] {
            assert_eq!(decode(bytes), None, "{}", hex(bytes));
        }
    }
}
