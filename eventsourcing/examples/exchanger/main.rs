//! The program that `scripts/check/exchange/exchangers.py` describes.

#![allow(clippy::print_stdout, reason = "it is a program")]
#![allow(unreachable_pub, reason = "it is a program")]

mod kinds;
mod notation;

use std::collections::BTreeMap;

use chrono::NaiveDate;
use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Value, json, value::RawValue};
use tidemark_client::{Client, Options, SaveRequest, v1};
use tidemark_eventsourcing::{Base64, BoxError, Exact, Selection, Timespan, Timestamp, schemas};
use uuid::Uuid;

use crate::{
    kinds::{Cents, Euros, Kind, Plain, ReadersFirst, Renamed, RenamedInCode, WithDefault, WithoutField},
    notation::{Address, Notation, Speed},
};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Command {
    r#do: String,
    kind: String,
    boundary: String,
    serial: u32,
    value: Value,
    comparisons: Vec<String>,
}

/// Nothing if the selection is refused.
fn compared<E: Kind>(
    own: Selection<E>,
    comparison: &str,
    datum: &E::Datum,
) -> Result<Option<Selection<E>>, BoxError> {
    let stored: Box<RawValue> = serde_json::value::to_raw_value(datum)?;
    let text = serde_json::from_str(stored.get()).unwrap_or_else(|_| stored.get().to_owned());
    let selection = match comparison {
        "eq" => own.with_value(E::FIELD, datum),
        // Only `with_value` takes these.
        _ if stored.get().starts_with(['n', '[', '{']) => return Ok(None),
        "ne" => own.compare(E::FIELD, |key| key.ne(text)),
        "gt" => own.compare(E::FIELD, |key| key.gt(text)),
        "gte" => own.compare(E::FIELD, |key| key.gte(text)),
        _ => own.compare(E::FIELD, |key| key.lte(text)),
    };
    let query = v1::Query::from(selection.clone());
    let is_refused = query.criteria.iter().flat_map(|all| &all.tags).any(|tag| tag.refusal().is_some());
    Ok((!is_refused).then_some(selection))
}

async fn read<E: Kind>(client: &Client, command: &Command) -> Result<Value, BoxError> {
    let own = E::select([E::VARIANT]).with("serial", command.serial);
    let event = own.clone().latest().state(client, &command.boundary).await?;
    let datum = event.ok_or("the event is missing")?.datum();
    let mut matches = BTreeMap::new();
    for comparison in &command.comparisons {
        let found = match compared(own.clone(), comparison, &datum)? {
            Some(selection) => Some(selection.latest().state(client, &command.boundary).await?.is_some()),
            None => None,
        };
        matches.insert(comparison, found);
    }
    Ok(json!({"value": datum.show(), "matches": matches}))
}

async fn answer<E: Kind>(client: &Client, command: &Command) -> Result<Value, BoxError> {
    let boundary = &command.boundary;
    match &*command.r#do {
        "declare" => _ = schemas::declare::<E>(client, boundary, &[]).await?,
        "write" => {
            let datum = E::Datum::parse(&command.value).ok_or("the type has no such value")?;
            client.save(SaveRequest::new(boundary).event(E::new(command.serial, datum).encode()?)).await?;
        }
        "check" => {
            let findings = schemas::check::<E>(client, boundary, [E::select([E::VARIANT])]).await?;
            let undecodable = findings.iter().filter(|finding| finding.message.contains("cannot be decoded"));
            return Ok(json!({"undecodable": undecodable.map(|finding| finding.events).sum::<u64>()}));
        }
        _ => return read::<E>(client, command).await,
    }
    Ok(json!({}))
}

async fn answer_by_kind(client: &Client, command: &Command) -> Result<Value, BoxError> {
    match &*command.kind {
        "boolean" => answer::<Plain<bool>>(client, command).await,
        "int32" => answer::<Plain<i32>>(client, command).await,
        "int64" => answer::<Plain<i64>>(client, command).await,
        "uint64" => answer::<Plain<u64>>(client, command).await,
        "float" => answer::<Plain<f64>>(client, command).await,
        "decimal" => answer::<Plain<Exact<Decimal>>>(client, command).await,
        "string" => answer::<Plain<String>>(client, command).await,
        "enum" => answer::<Plain<Speed>>(client, command).await,
        "uuid" => answer::<Plain<Uuid>>(client, command).await,
        "date" => answer::<Plain<NaiveDate>>(client, command).await,
        "time" => answer::<Plain<Timestamp>>(client, command).await,
        "duration" => answer::<Plain<Timespan>>(client, command).await,
        "bytes" => answer::<Plain<Base64>>(client, command).await,
        "optional_string" => answer::<Plain<Option<String>>>(client, command).await,
        "optional_int64" => answer::<Plain<Option<i64>>>(client, command).await,
        "optional_time" => answer::<Plain<Option<Timestamp>>>(client, command).await,
        "list" => answer::<Plain<Vec<String>>>(client, command).await,
        "map" => answer::<Plain<BTreeMap<String, i64>>>(client, command).await,
        "nested" => answer::<Plain<Address>>(client, command).await,
        "without_field" => answer::<WithoutField>(client, command).await,
        "with_default" => answer::<WithDefault>(client, command).await,
        "renamed_in_code" => answer::<RenamedInCode>(client, command).await,
        "readers_first" => answer::<ReadersFirst>(client, command).await,
        "renamed" => answer::<Renamed>(client, command).await,
        "euros" => answer::<Euros>(client, command).await,
        "upcast" => answer::<Cents>(client, command).await,
        other => Err(format!("there is no kind {other}").into()),
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let client = Client::connect(Options::from_environment()?).await?;
    for line in std::io::stdin().lines() {
        let answer = answer_by_kind(&client, &serde_json::from_str(&line?)?).await;
        println!("{}", answer.unwrap_or_else(|error| json!({"error": error.to_string()})));
    }
    Ok(())
}
