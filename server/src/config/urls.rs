//! Lists of URLs whose logins are never shown.

use toml::Value;

use super::value::{Codec, Text};

/// URLs, separated by commas, that may have a login.
pub struct Urls;

impl Codec<String> for Urls {
    const EXPECTED: &'static str = <Text as Codec<String>>::EXPECTED;

    fn read(raw: &Value) -> Option<String> {
        Text::read(raw)
    }

    fn show(value: &String) -> Option<Value> {
        Text::show(&without_logins(value))
    }
}

/// A secret that is not encoded may have any character, so only a comma before a scheme begins another URL.
pub(super) fn without_logins(urls: &str) -> String {
    let commas = urls.match_indices(',').map(|(index, _)| index);
    let ends = commas.filter(|index| scheme_of(urls[index + 1..].trim_start()).is_some()).chain([urls.len()]);
    let mut start = 0;
    let shown = ends.map(|end| without_login(urls[std::mem::replace(&mut start, end + 1)..end].trim()));
    Vec::from_iter(shown).join(",")
}

fn scheme_of(url: &str) -> Option<&'static str> {
    ["nats://", "tls://"].into_iter().find(|scheme| url.starts_with(scheme))
}

fn without_login(url: &str) -> String {
    // Whoever encodes a login may encode the `@` after it too.
    match url.rsplit_once('@').or_else(|| url.rsplit_once("%40")) {
        Some((_, host)) => format!("{}(redacted)@{host}", scheme_of(url).unwrap_or_default()),
        None => url.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_server_is_shown_without_its_login() {
        for (urls, shown) in [
            ("a:1,nats://b:2", "a:1,nats://b:2"),
            ("nats://u:p@a:1, tls://u:p@b:2", "nats://(redacted)@a:1,tls://(redacted)@b:2"),
            ("tls://u:p@q,r@a:1", "tls://(redacted)@a:1"),
            ("nats://u:p%40a:1", "nats://(redacted)@a:1"),
            ("token@a:1", "(redacted)@a:1"),
        ] {
            assert_eq!(without_logins(urls), shown);
        }
    }
}
