//! `tidemark put`: appends one event that is given as arguments.

use std::{collections::BTreeMap, str::FromStr, time::Duration};

use clap::Args;
use serde_json::{json, value::RawValue};
use tidemark_client::{Client, Error, SaveRequest};
use tidemark_proto::v1::{EventToSave, SaveEventsRequest};

use crate::{
    append::{Draft, Section, attribute_value, string},
    arguments::{
        command_line,
        position::shown,
        query::{EXPECT_HELP, Expectation},
        time::{parse_duration, parse_moment},
    },
    exit::CliError,
    explain::note_conditions,
    output::{self, Form, Output},
};

/// Appends one event that is given as arguments, and prints its position
///
/// tidemark put orders OrderPlaced orderId=o-1 amount=42 --expect 'none: orderId=o-1'
#[derive(Args, Debug)]
pub struct PutArgs {
    /// The boundary to append to.
    #[arg(long, short)]
    boundary: String,
    /// The type of the event.
    #[arg(value_name = "TYPE", value_parser = event_type)]
    event_type: String,
    /// The fields of data. A value is a number, true or false if it is written like one, and otherwise a string.
    /// NAME:=JSON gives any other value, for example 'items:=["a","b"]' or 'zip:="12345"'.
    #[arg(value_name = "NAME=VALUE")]
    fields: Vec<Field>,
    #[arg(long = "expect", value_name = "POSITION:QUERY", help = EXPECT_HELP)]
    expectations: Vec<Expectation>,
    /// The id of the event [default: the server makes one].
    #[arg(long, value_name = "ID")]
    id: Option<String>,
    /// A field of metadata, written like one of data; may be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    metadata: Vec<Field>,
    /// An attribute: an integer or a string. May be repeated, also with the same name.
    #[arg(long = "attribute", value_name = "NAME=VALUE")]
    attributes: Vec<Field>,
    /// The event happens at this time, for example 2026-12-24T18:00:00Z; a date alone is midnight UTC.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    at: Option<i64>,
    /// The event happens after this delay, for example 90s or 2d.
    #[arg(long = "in", value_name = "DURATION", value_parser = parse_duration, conflicts_with = "at")]
    after: Option<Duration>,
    /// The event expires this long after it happens.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ttl: Option<Duration>,
    /// An idempotency key: the same command with the same key writes nothing again.
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
}

fn event_type(text: &str) -> Result<String, &'static str> {
    if text.contains('=') {
        return Err(
            "the boundary and the type come before the fields: tidemark put BOUNDARY TYPE NAME=VALUE…",
        );
    }
    Ok(text.to_owned())
}

/// `NAME=VALUE` or `NAME:=JSON`.
#[derive(Clone, Debug)]
struct Field {
    name: String,
    value: String,
    is_json: bool,
}

impl FromStr for Field {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(object) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
            let fields: Vec<String> = object.iter().map(|(name, value)| format!("{name}:={value}")).collect();
            let fields = shlex::try_join(fields.iter().map(String::as_str)).unwrap_or_default();
            return Err(format!("each field is an argument of its own; write: {fields}"));
        }
        let (name, value) =
            text.split_once('=').ok_or("write NAME=VALUE, in quotes if the value has spaces")?;
        let (name, is_json) = name.strip_suffix(':').map_or((name, false), |name| (name, true));
        if name.is_empty() {
            return Err("the name before = is missing; no spaces are allowed around =".to_owned());
        }
        if is_json && serde_json::from_str::<&RawValue>(value).is_err() {
            return Err(
                "what follows := is not JSON; put the whole argument in single quotes, so that its own quotes stay".to_owned(),
            );
        }
        Ok(Self { name: name.to_owned(), value: value.to_owned(), is_json })
    }
}

impl Field {
    fn json(&self, section: Section) -> String {
        let is_plain = |raw: &RawValue| {
            raw.get() == self.value
                && self.value.starts_with(|first: char| matches!(first, '-' | '0'..='9' | 't' | 'f'))
        };
        match section {
            _ if self.is_json => self.value.clone(),
            Section::Attributes => attribute_value(&self.value),
            _ if serde_json::from_str(&self.value).is_ok_and(is_plain) => self.value.clone(),
            _ => string(&self.value),
        }
    }
}

/// Runs the command.
///
/// # Errors
/// The server refuses the event or cannot be reached.
pub async fn run(client: &Client, args: PutArgs, output: Output) -> Result<(), CliError> {
    let request = SaveEventsRequest {
        events: vec![event(&args)?],
        boundary: args.boundary,
        consistency: args.expectations.into_iter().map(|Expectation(fact)| fact).collect(),
        idempotency_key: args.key.clone().unwrap_or_default(),
        ..Default::default()
    };
    let queries = request.consistency.iter().filter_map(|fact| fact.query.as_ref());
    note_conditions(client, &request.boundary, queries).await;
    let written = client.save(SaveRequest::from(request)).await.map_err(|error| match error {
        Error::OutcomeUnknown { idempotency_key } => {
            let again = command_line::with_key(args.key.is_none().then_some(&idempotency_key));
            CliError::OutcomeUnknown { place: "the event".to_owned() }
                .advise(format!("this writes it at most once: {again}"))
        }
        error => error.into(),
    })?;
    let position = shown(written.log_position.as_ref());
    if output.form() == Form::Json {
        let (write_id, already_applied) = (written.write_id, written.already_applied);
        return output
            .json(&json!({"position": position, "write_id": write_id, "already_applied": already_applied}));
    }
    if written.already_applied {
        output::note("an earlier attempt with this key has written the event");
    }
    output.line(position)
}

fn event(args: &PutArgs) -> Result<EventToSave, CliError> {
    let mut draft = Draft::default();
    let ms = |duration: Duration| duration.as_millis().to_string();
    for (name, json) in [
        ("event_type", Some(string(&args.event_type))),
        ("event_id", args.id.as_deref().map(string)),
        ("deliver_at_ms", args.at.map(|at| at.to_string())),
        ("delay_ms", args.after.map(ms)),
        ("ttl_ms", args.ttl.map(ms)),
    ] {
        if let Some(json) = json {
            draft.set(Section::Event, name, &json);
        }
    }
    let mut attributes: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for field in &args.attributes {
        attributes.entry(&field.name).or_default().push(field.json(Section::Attributes));
    }
    for (name, values) in attributes {
        let json = if let [only] = &values[..] { only.clone() } else { format!("[{}]", values.join(",")) };
        draft.set(Section::Attributes, name, &json);
    }
    for (section, fields) in [(Section::Data, &args.fields), (Section::Metadata, &args.metadata)] {
        for (index, field) in fields.iter().enumerate() {
            if fields[..index].iter().any(|earlier| earlier.name == field.name) {
                let advice = format!("for a list write '{}:=[…]'", field.name);
                return Err(CliError::Usage("a field is given twice").advise(advice));
            }
            draft.set(section, &field.name, &field.json(section));
        }
    }
    draft.finish().map_err(|reason| CliError::Line { place: "the event".to_owned(), reason: reason.into() })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: PutArgs,
    }

    fn parsed(words: &[&str]) -> Result<EventToSave, String> {
        let command =
            Command::try_parse_from(["put", "-b", "b"].iter().chain(words)).map_err(|it| it.to_string())?;
        event(&command.args).map_err(|error| error.to_string())
    }

    #[test]
    fn values_are_texts_unless_they_are_written_like_numbers_or_as_json() {
        let fields = [
            "T",
            "n=-1.50",
            "zip=01234",
            "ok=true",
            "no=null",
            "t=a=\"b\"",
            "e=",
            "s=1 ",
            "l:=[1]",
            "q:=\"7\"",
        ];
        let expected = r#"{"n":-1.50,"zip":"01234","ok":true,"no":"null","t":"a=\"b\"","e":"","s":"1 ","l":[1],"q":"7"}"#;
        assert_eq!(parsed(&fields).unwrap().data, expected);
        let event = parsed(&["T", "--id", "7", "--metadata", "by=me", "--attribute", "k=1.5", "--ttl", "1m"])
            .unwrap();
        assert_eq!((event.event_id.as_str(), &event.metadata[..]), ("7", &br#"{"by":"me"}"#[..]));
        assert_eq!((event.attributes.len(), event.ttl_ms), (1, Some(60_000)));
        let tagged =
            parsed(&["T", "--attribute", "tag=a", "--attribute", "n:=[1,2]", "--attribute", "tag=b"])
                .unwrap();
        assert_eq!(
            tagged.attributes.iter().map(|attribute| &attribute.key).collect::<Vec<_>>(),
            ["n", "n", "tag", "tag"]
        );
    }

    #[test]
    fn slips_are_refused_with_the_right_form() {
        for (words, expected) in [
            (&["a=1"][..], "the type come before the fields"),
            (&["T", "name=Ada", "Lovelace"], "in quotes if the value has spaces"),
            (&["T", "l:=[a]"], "single quotes"),
            (&["T", r#"{"id":"a=b","n":1.50}"#], r#"write: 'id:="a=b"' 'n:=1.50'"#),
            (&["T", "a=1", "a=2"], "'a:=[…]'"),
        ] {
            let error = parsed(words).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
