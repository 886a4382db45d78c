//! Exact decimals that point into the text of a JSON number.
//!
//! A number is a sign, its significant digits, and the power of ten of the first of them: `-120.50e3` is
//! `-1.205 * 10^5`. So each value has one form, two numbers are compared without arithmetic, and
//! `1e1000000000` costs no more than its twelve bytes.

use std::cmp::Ordering;

/// The largest exponent of a first digit; the smallest one is its negative. Numbers beyond are taken as if they had
/// this one. They can stand in a query only: a number in an event has a written exponent within `i64` and fewer than
/// 2^63 digits, so it compares with all of them as it should.
pub(crate) const EXPONENT_MAX: i128 = i128::MAX / 4;

/// Where reading an exponent stops. Adding the number of digits cannot bring it back below [`EXPONENT_MAX`].
const WRITTEN_EXPONENT_MAX: i128 = i128::MAX / 2;

/// A number of any size. Comparing is exact as long as one side's exponent has fewer than 38 digits.
#[derive(Clone, Copy, Debug)]
pub struct Decimal<'a> {
    negative: bool,
    /// The power of ten of the first significant digit; 0 if there is none.
    exponent: i128,
    /// The significant digits, of which the first and the last are not zero, in two parts because a point may
    /// stand between them. The second part is empty if the first has no end that is significant.
    head: &'a [u8],
    tail: &'a [u8],
}

impl<'a> Decimal<'a> {
    /// The value of `text` if it is a number by the grammar of RFC 8259, section 6, and nothing else.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (negative, unsigned) = match text.as_bytes() {
            [b'-', rest @ ..] => (true, rest),
            rest => (false, rest),
        };
        let (integer, rest) = split_digits(unsigned)?;
        if integer.len() > 1 && integer[0] == b'0' {
            return None;
        }
        let (fraction, rest) = match rest {
            [b'.', rest @ ..] => split_digits(rest)?,
            rest => (&[][..], rest),
        };
        let exponent = match rest {
            [] => 0,
            [b'e' | b'E', rest @ ..] => parse_exponent(rest)?,
            _ => return None,
        };
        Some(Self::normalised(negative, integer, fraction, exponent))
    }

    fn normalised(negative: bool, integer: &'a [u8], fraction: &'a [u8], exponent: i128) -> Self {
        let zeros = |digits: &[u8]| digits.iter().take_while(|digit| **digit == b'0').count();
        let (head, tail, first_at) = if integer == b"0" {
            let skipped = zeros(fraction);
            (&fraction[skipped..], &[][..], -(skipped as i128) - 1)
        } else {
            (integer, fraction, integer.len() as i128 - 1)
        };
        let tail = without_trailing_zeros(tail);
        let head = if tail.is_empty() { without_trailing_zeros(head) } else { head };
        if head.is_empty() {
            return Self { negative: false, exponent: 0, head, tail };
        }
        let exponent = (exponent + first_at).clamp(-EXPONENT_MAX, EXPONENT_MAX);
        Self { negative, exponent, head, tail }
    }

    /// The number with the significant digits `digits`, the first of which stands for `10^exponent`.
    pub(crate) fn from_parts(negative: bool, digits: &'a [u8], exponent: i128) -> Self {
        Self { negative, exponent, head: digits, tail: &[] }
    }

    /// Whether it is zero, of either sign.
    pub fn is_zero(&self) -> bool {
        self.head.is_empty()
    }

    /// Whether it is below zero.
    pub fn is_negative(&self) -> bool {
        self.negative
    }

    /// Whether it has no fraction.
    pub fn is_integer(&self) -> bool {
        self.last_exponent() >= 0
    }

    /// Whether dividing it by `divisor` gives an integer. Nothing for a divisor of 0, or of more than 36 significant digits.
    pub fn is_multiple_of(&self, divisor: &Decimal<'_>) -> Option<bool> {
        (1..=36).contains(&divisor.digits().count()).then(|| {
            let push = |number: u128, digit: u8| number * 10 + u128::from(digit - b'0');
            let (modulus, shift) =
                (divisor.digits().fold(0, push), self.last_exponent() - divisor.last_exponent());
            // The modulus has fewer than 128 factors of 2 or 5, so further zeros change nothing.
            let digits = self.digits().chain(std::iter::repeat_n(b'0', shift.clamp(0, 128) as usize));
            self.is_zero() || shift >= 0 && digits.fold(0, |rest, digit| push(rest, digit) % modulus) == 0
        })
    }

    fn last_exponent(&self) -> i128 {
        self.exponent + 1 - (self.head.len() + self.tail.len()) as i128
    }

    /// The power of ten of the first significant digit; 0 for zero.
    pub(crate) fn exponent(&self) -> i128 {
        self.exponent
    }

    /// The significant digits as ASCII; none for zero.
    pub(crate) fn digits(&self) -> impl Iterator<Item = u8> + 'a {
        self.head.iter().chain(self.tail).copied()
    }

    /// The order of the absolute values of two numbers that are not zero.
    fn cmp_magnitude(&self, other: &Self) -> Ordering {
        // The first digits are not zero, so the power of the first one decides. After it, digits that are missing
        // are zeros, and no digits end in zeros: so the order is that of texts.
        self.exponent.cmp(&other.exponent).then_with(|| {
            if self.tail.is_empty() && other.tail.is_empty() {
                self.head.cmp(other.head)
            } else {
                self.digits().cmp(other.digits())
            }
        })
    }

    /// -1, 0 or 1, as the number is below, at or above zero.
    fn signum(&self) -> i8 {
        match (self.is_zero(), self.negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        }
    }
}

impl Ord for Decimal<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.signum().cmp(&other.signum()).then_with(|| match self.signum() {
            0 => Ordering::Equal,
            1 => self.cmp_magnitude(other),
            _ => other.cmp_magnitude(self),
        })
    }
}

impl PartialOrd for Decimal<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Decimal<'_> {}

/// A [`Decimal`] that has its digits with it.
#[derive(Clone, Debug)]
pub(crate) struct OwnedDecimal {
    negative: bool,
    exponent: i128,
    digits: Box<[u8]>,
}

impl OwnedDecimal {
    /// The value of `text`, as [`Decimal::parse`] reads it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let decimal = Decimal::parse(text)?;
        Some(Self {
            negative: decimal.negative,
            exponent: decimal.exponent,
            digits: decimal.digits().collect(),
        })
    }

    /// The number itself.
    pub(crate) fn as_decimal(&self) -> Decimal<'_> {
        Decimal::from_parts(self.negative, &self.digits, self.exponent)
    }
}

/// The digits at the start of `text`, at least one, and what follows them.
fn split_digits(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (count > 0).then(|| text.split_at(count))
}

/// What stands after the `e` of a number.
fn parse_exponent(text: &[u8]) -> Option<i128> {
    let (negative, digits) = match text {
        [b'-', digits @ ..] => (true, digits),
        [b'+', digits @ ..] => (false, digits),
        digits => (false, digits),
    };
    let (digits, rest) = split_digits(digits)?;
    if !rest.is_empty() {
        return None;
    }
    let absolute = digits.iter().fold(0i128, |exponent, digit| {
        exponent.saturating_mul(10).saturating_add(i128::from(digit - b'0')).min(WRITTEN_EXPONENT_MAX)
    });
    Some(if negative { -absolute } else { absolute })
}

fn without_trailing_zeros(digits: &[u8]) -> &[u8] {
    let zeros = digits.iter().rev().take_while(|digit| **digit == b'0').count();
    &digits[..digits.len() - zeros]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn decimal(text: &str) -> Decimal<'_> {
        Decimal::parse(text).expect("a JSON number")
    }

    #[test]
    fn only_the_grammar_of_json_is_a_number() {
        for text in ["0", "-0", "0.0", "-0.50", "10", "1e1", "1E+1", "1.25e-07", "0e00", "9.90E0"] {
            assert!(Decimal::parse(text).is_some(), "{text}");
        }
        for text in [
            "",
            "-",
            "+1",
            "01",
            "-01",
            "00",
            "1.",
            ".5",
            "-.5",
            "1.e1",
            "1e",
            "1e+",
            "1e+-1",
            "1 ",
            " 1",
            "1\n",
            "0x10",
            "NaN",
            "Infinity",
            "-Infinity",
            "1_000",
            "1,5",
            "1e1.5",
            "1e5e5",
            "١",
            "--1",
            "1-",
            "1\0",
        ] {
            assert!(Decimal::parse(text).is_none(), "{text:?}");
        }
    }

    #[test]
    fn forms_of_one_value_are_equal() {
        for forms in [
            &["10", "10.0", "1e1", "1E+1", "100e-1", "0.1e2", "0.010e3", "10.00e0"][..],
            &["0", "-0", "0.0", "-0.00e5", "0e99999999999999999999999999999999999999999999"],
            &["-1.5", "-15e-1", "-0.15e1", "-1.500"],
            &["100", "1e2", "1.00e2", "100.0"],
            &["1e1000000000", "10e999999999", "0.1e1000000001"],
            &["1e9223372036854775807", "0.1e9223372036854775808"],
        ] {
            for left in forms {
                for right in forms {
                    assert_eq!(decimal(left), decimal(right), "{left} {right}");
                }
            }
        }
    }

    #[test]
    fn the_order_is_exact() {
        let ascending = [
            "-1e99999999999999999999999999999999999999999999999",
            "-1e9223372036854775807",
            "-1e100",
            "-9007199254740993",
            "-9007199254740992",
            "-2",
            "-1.000000000000000000000000001",
            "-1",
            "-0.1",
            "-1e-9223372036854775808",
            "0",
            "1e-99999999999999999999999999999999999999999999999",
            "1e-9223372036854775808",
            "1e-300",
            "0.09",
            "0.1",
            "0.10000000000000000001",
            "1",
            "1.05",
            "1.5",
            "2",
            "9.99",
            "10",
            "19.9",
            "20",
            "9007199254740992",
            "9007199254740993",
            "9223372036854775807",
            "9223372036854775808",
            "1e99",
            "1e100",
            "1e1000000000",
            "1e9223372036854775807",
            "99e9223372036854775807",
            "1e9223372036854775809",
            "1e99999999999999999999999999999999999999999999999",
        ];
        for (at, left) in ascending.iter().enumerate() {
            for (other_at, right) in ascending.iter().enumerate() {
                assert_eq!(decimal(left).cmp(&decimal(right)), at.cmp(&other_at), "{left} {right}");
                let owned = OwnedDecimal::parse(right).expect("a JSON number");
                assert_eq!(decimal(left).cmp(&owned.as_decimal()), at.cmp(&other_at), "{left} {right}");
            }
        }
    }
}
