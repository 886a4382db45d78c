//! Converts times in data to one form, whose order as strings is their order in time.

use std::collections::BTreeMap;

use prost_types::Timestamp;
use tidemark_proto::v1::EventToSave;

use super::{LineError, line::string, members::Members};
use crate::output::{event_lines::is_json, warn};

/// The fields to convert, and whether an event has had each.
pub struct Times<'f>(BTreeMap<&'f str, bool>);

impl<'f> Times<'f> {
    pub fn new(fields: &'f [String]) -> Self {
        Self(fields.iter().map(|field| (field.as_str(), false)).collect())
    }

    pub fn convert(&mut self, event: EventToSave) -> Result<EventToSave, LineError> {
        let applies = !self.0.is_empty() && is_json(&event.content_type);
        let Some(members) = applies.then(|| Members::parse(&event.data)).flatten() else { return Ok(event) };
        let mut converted = Vec::new();
        for (name, json) in members.0 {
            let mut json = json.to_owned();
            if let Some((_, is_seen)) = self.0.iter_mut().find(|(field, _)| **field == name && json != "null")
            {
                *is_seen = true;
                let wrong = || {
                    LineError::Broken(format!(
                        "{name}: {json:.60} is not a time with a zone, such as 2026-03-01T11:30:00+02:00"
                    ))
                };
                json = string(
                    &serde_json::from_str::<String>(&json).ok().as_deref().and_then(utc).ok_or_else(wrong)?,
                );
            }
            converted.push(format!("{}:{json}", string(&name)));
        }
        Ok(EventToSave { data: format!("{{{}}}", converted.join(",")).into(), ..event })
    }

    pub fn warn_of_unseen(&self) {
        for (field, _) in self.0.iter().filter(|(_, is_seen)| !**is_seen) {
            warn(format!("--utc names {field:?}, but no event that was read has this root field"));
        }
    }
}

fn utc(text: &str) -> Option<String> {
    // The parser would take a time without a zone for UTC.
    let has_zone = text.is_ascii() && text.get("2026-03-01T".len()..)?.contains(['Z', 'z', '+', '-']);
    let time: Timestamp = has_zone.then(|| text.parse().ok())??;
    let seconds = Timestamp { nanos: 0, ..time }.to_string();
    let seconds = seconds.strip_suffix('Z').filter(|seconds| seconds.len() == "2026-03-01T09:30:00".len())?;
    Some(format!("{seconds}.{:09}Z", time.nanos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_and_decimals_become_one_form_and_no_zone_is_guessed() {
        for (text, expected) in [
            ("2026-03-01T01:30:00+02:00", Some("2026-02-28T23:30:00.000000000Z")),
            ("2026-03-01 06:00:00.1234567-05", Some("2026-03-01T11:00:00.123456700Z")),
            ("2026-03-01T06:00:00-03:30", Some("2026-03-01T09:30:00.000000000Z")),
            ("2026-03-01T06:00:00", None),
            ("2026-03-01", None),
            ("2026-02-30T06:00:00Z", None),
        ] {
            assert_eq!(utc(text).as_deref(), expected, "{text}");
        }
    }
}
