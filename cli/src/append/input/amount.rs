//! Reads numbers as they are displayed: with a currency, as percentages, in quotes, or negative in the ways of accountants.

use clap::ValueEnum;

use super::{
    cell::{self, Ambiguity, Conventions, DecimalMark, OTHER_THOUSANDS},
    doubts::Reading,
};

/// Other letters may be a factor or a sign, as in `5 MIO` or `5 CR`.
const CURRENCIES: &str = "USD EUR GBP JPY CHF CAD AUD NZD CNY HKD SGD INR KRW SEK NOK DKK PLN CZK HUF RON TRY BRL MXN ZAR \
    US$ A$ AU$ C$ CA$ HK$ MX$ NZ$ R$ S$ CN¥ Fr. kr kr. zł Kč Ft 円 元";

/// What a percentage becomes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Percent {
    /// 12% is 0.12
    Fraction,
    /// 12% is 12
    Points,
}

/// The parts of a displayed number.
pub struct Amount<'t> {
    is_negative: bool,
    digits: &'t str,
    /// A currency, `%`, or empty.
    pub unit: &'t str,
}

impl<'t> Amount<'t> {
    pub fn parse(text: &'t str) -> Option<Self> {
        let text = text.trim();
        // Spreadsheets keep ="42" and '42 from becoming numbers.
        let text = [("=\"", "\""), ("\"", "\""), ("'", "'"), ("'", "")]
            .into_iter()
            .find_map(|(open, close)| text.strip_prefix(open)?.strip_suffix(close))
            .unwrap_or(text);
        let is_digit = |character: char| character.is_ascii_digit();
        let (first, end) = (text.find(is_digit)?, text.rfind(is_digit)? + 1);
        // The point of .5, but not that of Fr.5.
        let before = text[..first].strip_suffix('.').filter(|rest| !rest.ends_with(char::is_alphabetic));
        let (before, after) = (before.unwrap_or(&text[..first]), &text[end..]);
        let is_sign = |character: char| matches!(character, '+' | '-' | '−' | '(' | ')');
        let signs = |part: &str| part.matches(is_sign).take(2).collect::<String>();
        let is_negative = match (&*signs(before), &*signs(after)) {
            ("" | "+", "") => false,
            ("-" | "−", "") | ("", "-" | "−") | ("(", ")") => true,
            _ => return None,
        };
        let unit = match [before, after]
            .map(|part| part.trim_matches(|it: char| it.is_whitespace() || is_sign(it)))
        {
            [unit, ""] | ["", unit] => unit,
            _ => return None,
        };
        let is_known = matches!(unit, "" | "%")
            || unit.parse().is_ok_and(is_currency_sign)
            || CURRENCIES.split(' ').any(|currency| currency == unit);
        is_known.then(|| Self { is_negative, digits: &text[before.len()..end], unit })
    }

    /// The decimal mark by which it is read, if that makes a difference.
    pub fn decimal_mark(&self, decimal: Option<DecimalMark>) -> Option<Reading> {
        cell::decimal_mark(self.digits, &self.json(decimal, Some(Percent::Points)).ok()??)
    }

    /// The number with every digit; nothing if the digits form none.
    pub fn json(
        &self,
        decimal: Option<DecimalMark>,
        percent: Option<Percent>,
    ) -> Result<Option<String>, Ambiguity> {
        let digits = self.digits.trim_start_matches('0');
        let zero = if digits.starts_with(|it: char| it.is_ascii_digit()) { "" } else { "0" };
        let digits = format!("{zero}{digits}");
        let number = match digits.chars().find(|character| OTHER_THOUSANDS.contains(character)) {
            Some(thousands) if !digits.contains(['.', ',']) => cell::read_number(&digits, '.', thousands),
            // As in a file with semicolons, neither mark is the likelier one: 1.234 € has two readings.
            _ => cell::number(&digits, Conventions { decimal, dates: None, has_semicolons: true })?,
        };
        let number = match (number, self.unit, percent) {
            (Some(_), "%", None) => return Err(Ambiguity::Percent),
            (Some(number), "%", Some(Percent::Fraction)) => Some(hundredth(&number)),
            (number, ..) => number,
        };
        Ok(number.map(|number| if self.is_negative { format!("-{number}") } else { number }))
    }
}

pub fn is_currency_sign(character: char) -> bool {
    matches!(character, '$' | '£' | '¥' | '￥' | '฿' | '\u{20a0}'..='\u{20c0}')
}

/// Moves the point, because a division would round.
fn hundredth(number: &str) -> String {
    let (whole, rest) = number.split_at(number.find(['.', 'e', 'E']).unwrap_or(number.len()));
    let whole = format!("{whole:0>3}");
    let (whole, moved) = whole.split_at(whole.len() - 2);
    format!("{whole}.{moved}{}", rest.trim_start_matches('.'))
}
