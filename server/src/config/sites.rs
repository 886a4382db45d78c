//! The notations of host names and of origins. An entry that no browser would ever send is refused, because it would silently
//! allow nothing.

use reqwest::Url;
use toml::Value;

use super::value::Codec;

/// Names without a port.
pub struct HostNames;

impl Codec<Vec<String>> for HostNames {
    const EXPECTED: &'static str = "host names without scheme, port or *: a list [\"db.example\", …] or a string \"db.example,db2.example\"";

    fn read(raw: &Value) -> Option<Vec<String>> {
        let host = |name: &str| Some(site(&format!("http://{name}"))?.host_str()?.to_owned());
        items(raw)?.into_iter().map(|name| host(name).filter(|_| !name.contains([':', '/']))).collect()
    }

    fn show(value: &Vec<String>) -> Option<Value> {
        Some(value.clone().into())
    }
}

/// Schemes with a host, and a port unless it is the scheme's.
pub struct Origins;

impl Codec<Vec<String>> for Origins {
    const EXPECTED: &'static str = "origins without path or *: a list [\"https://shop.example\", …] or a string \"https://shop.example,http://localhost:3000\"";

    fn read(raw: &Value) -> Option<Vec<String>> {
        items(raw)?.into_iter().map(|origin| Some(site(origin)?.origin().ascii_serialization())).collect()
    }

    fn show(value: &Vec<String>) -> Option<Value> {
        Some(value.clone().into())
    }
}

/// The texts of a list, or the parts between the commas of one text.
fn items(raw: &Value) -> Option<Vec<&str>> {
    match raw {
        Value::Array(items) => items.iter().map(|item| item.as_str().map(str::trim)).collect(),
        Value::String(text) => Some(text.split(',').map(str::trim).filter(|item| !item.is_empty()).collect()),
        _ => None,
    }
}

/// A URL of HTTP that has nothing but its origin.
fn site(text: &str) -> Option<Url> {
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"))?;
    (!text.contains('*') && url.as_str() == format!("{}/", url.origin().ascii_serialization())).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_origins_are_kept_as_browsers_send_them() {
        let hosts = HostNames::read(&"DB.example, bücher.example,".into());
        assert_eq!(hosts.unwrap(), ["db.example", "xn--bcher-kva.example"]);
        let origins = Origins::read(&vec!["https://Shop.example:443/", "http://localhost:3000"].into());
        assert_eq!(origins.unwrap(), ["https://shop.example", "http://localhost:3000"]);
    }

    #[test]
    fn what_would_never_match_is_refused() {
        for host in ["db.example:7400", "https://db.example", "*.example", "a b", "user@db.example"] {
            assert_eq!(HostNames::read(&host.into()), None, "{host}");
        }
        for origin in
            ["*", "null", "shop.example", "https://*.example", "https://shop.example/cart", "ftp://a"]
        {
            assert_eq!(Origins::read(&origin.into()), None, "{origin}");
        }
    }
}
