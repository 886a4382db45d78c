//! The notations of the keys in `[traces]`.

use reqwest::Url;
use toml::Value;

use super::value::Codec;

/// The address of an OpenTelemetry collector.
pub(super) struct Collector;

impl Codec<String> for Collector {
    const EXPECTED: &'static str =
        "the URL of a collector's gRPC port, without a path or credentials, like \"http://localhost:4317\"";

    fn read(raw: &Value) -> Option<String> {
        let url = Url::parse(raw.as_str()?).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
        let origin = url.origin().ascii_serialization();
        (url.as_str() == format!("{origin}/")).then_some(origin)
    }

    fn show(value: &String) -> Option<Value> {
        Some(value.as_str().into())
    }
}

/// A share of something.
pub(super) struct Ratio;

impl Codec<f64> for Ratio {
    const EXPECTED: &'static str = "a number from 0 to 1, like 0.01";

    fn read(raw: &Value) -> Option<f64> {
        let written = || raw.as_str()?.trim().parse().ok();
        let number = raw.as_float().or(raw.as_integer().map(|whole| whole as f64)).or_else(written);
        number.filter(|number| (0.0..=1.0).contains(number))
    }

    fn show(value: &f64) -> Option<Value> {
        Some((*value).into())
    }
}

/// The notation of `OTEL_RESOURCE_ATTRIBUTES`.
pub(super) struct Pairs;

impl Codec<String> for Pairs {
    const EXPECTED: &'static str =
        "pairs with percent-encoded values, like \"service.name=orders,team=a%2Cb\"";

    fn read(raw: &Value) -> Option<String> {
        raw.as_str().filter(|text| pairs(text).all(|pair| pair.is_some())).map(str::to_owned)
    }

    fn show(value: &String) -> Option<Value> {
        Some(value.as_str().into())
    }
}

/// The keys and their encoded values; nothing for an item that is no pair.
pub(crate) fn pairs(text: &str) -> impl Iterator<Item = Option<(&str, &str)>> {
    text.split(',').filter(|item| !item.trim().is_empty()).map(|item| {
        item.split_once('=').map(|(key, value)| (key.trim(), value.trim())).filter(|(key, _)| !key.is_empty())
    })
}
