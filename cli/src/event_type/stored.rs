//! `tidemark type infer` and `type check`, which read all events of a boundary.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::{BuildHasher, RandomState},
    path::PathBuf,
};

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::{query_text::name_text, v1};
use tidemark_schema::{Budget, Event, Inference, Schemas, Verdict, declared_form};
use tidemark_state_machine::catalog::schemas::TYPES_MAX;

use super::schemas::read_file;
use crate::{
    exit::CliError,
    output::{self, Output, counted, grouped, note, printable, warn},
    schedule,
};

/// Of one type.
const UNKNOWN_NAMES_MAX: usize = 20;

/// What to read.
#[derive(Args, Debug)]
pub struct InferArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
}

/// What to check.
#[derive(Args, Debug)]
pub struct CheckArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// A file as for `type declare`, to use instead of the declared schemas.
    file: Option<PathBuf>,
}

/// The scheduled events come first, so that none is missed by coming due meanwhile. Both parts end where they ended when they began.
async fn each_event(
    client: &Client,
    boundary: &str,
    mut take: impl FnMut(v1::Event),
) -> Result<(), CliError> {
    let bar =
        output::progress(client.get_boundary(boundary).await?.statistics.map(|held| held.events), "events");
    let mut request =
        v1::ListScheduledRequest { boundary: boundary.to_owned(), count: 1_000, ..Default::default() };
    let hasher = RandomState::new();
    let identity = |event: &v1::Event| hasher.hash_one((&event.event_id, &event.event_type, &event.data));
    let (mut first, mut seen) = (None, HashMap::<_, u32>::new());
    let head = loop {
        let page = client.list_scheduled(request.clone()).await?;
        let (head, last) =
            *first.get_or_insert((page.read_state.and_then(|state| state.head_position), page.last_position));
        for event in page.events {
            *seen.entry(identity(&event)).or_default() += 1;
            take(event);
            bar.inc(1);
        }
        request.from_position = page.next_position;
        if page.next_position.is_none() || last.is_some() && page.next_position > last {
            break head;
        }
    };
    let mut events =
        client.read_events(v1::ReadEventsRequest { boundary: boundary.to_owned(), ..Default::default() });
    while let Some(event) = events.next().await? {
        if event.position > head
            && let Some(count @ 1..) = seen.get_mut(&identity(&event))
        {
            *count -= 1;
            continue;
        }
        take(event);
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(())
}

pub async fn infer(client: &Client, args: InferArgs, output: Output) -> Result<(), CliError> {
    let (mut types, mut unlisted, mut binary) = (BTreeMap::<String, Inference>::new(), 0, 0);
    each_event(client, &args.boundary, |event| {
        if types.len() == TYPES_MAX && !types.contains_key(&event.event_type) {
            unlisted += 1;
            return;
        }
        let (inference, attributes) = (
            types.entry(event.event_type).or_default(),
            event.attributes.iter().map(|attribute| &*attribute.key),
        );
        binary += u64::from(!inference.add(
            &event.content_type,
            &event.data,
            attributes,
            !event.erasure.is_empty(),
        ));
    })
    .await?;
    if unlisted > 0 {
        warn(format!(
            "left out {}, because a boundary declares at most {TYPES_MAX} types",
            counted(unlisted, "event")
        ));
    }
    if binary > 0 {
        warn(format!(
            "found {} whose data is not JSON; such data fits no schema, so do not declare its type",
            counted(binary, "event")
        ));
    }
    let schemas = Value::from_iter(types.into_iter().map(|(name, inference)| (name, inference.schema())));
    output.result(&schemas, format!("{schemas:#}"))
}

#[derive(Default, Serialize)]
struct Checked {
    is_declared: bool,
    events: u64,
    misfits: u64,
    fit_only_retired: u64,
    erased: u64,
    first_misfit: Option<String>,
    why: Option<String>,
    /// Fields and attributes that no schema has, with the number of their events.
    unknown_names: BTreeMap<String, u64>,
}

impl Checked {
    fn text(&self) -> String {
        let (events, fit) = (counted(self.events, "event"), |count| if count == 1 { "fits" } else { "fit" });
        let mut text = match (&self.first_misfit, &self.why) {
            _ if !self.is_declared => return format!("{events} not checked, because the type has no schema"),
            (Some(first), Some(why)) => {
                let at = if self.misfits == 1 { "at" } else { "the first at" };
                format!(
                    "{} of {events} {} no schema, {at} {first}: {why}",
                    grouped(self.misfits),
                    fit(self.misfits)
                )
            }
            _ => {
                format!("{} {}", counted(self.events - self.erased, "event"), fit(self.events - self.erased))
            }
        };
        if self.fit_only_retired > 0 {
            text += &format!(
                "; {} {} only a retired schema",
                grouped(self.fit_only_retired),
                fit(self.fit_only_retired)
            );
        }
        if self.erased > 0 {
            text += &format!("; {} not checked", counted(self.erased, "erased event"));
        }
        if !self.unknown_names.is_empty() {
            let names = self
                .unknown_names
                .iter()
                .map(|(name, events)| format!("{} (in {})", name_text(name), grouped(*events)));
            let more = if names.len() == UNKNOWN_NAMES_MAX { ", and perhaps more" } else { "" };
            text += &format!("; no schema has {}{more}", Vec::from_iter(names).join(", "));
        }
        text
    }
}

pub async fn check(client: &Client, args: CheckArgs, output: Output) -> Result<(), CliError> {
    let request = v1::ListSchemasRequest { boundary: args.boundary.clone(), ..Default::default() };
    let mode = client.get_boundary(&args.boundary).await?.boundary.unwrap_or_default().schema_mode();
    let is_strict = mode == v1::SchemaMode::Strict;
    let schemas = match &args.file {
        Some(file) => read_file(file)?,
        None => client.list_schemas(request).await?.schemas,
    };
    if schemas.is_empty() {
        return Err(CliError::Refused("found no schemas to check with".to_owned())
            .advise("`tidemark type infer` drafts one"));
    }
    let empty = if is_strict { Schemas::strict } else { Schemas::default };
    let (mut accepted, mut all, mut types) = (empty(), empty(), BTreeMap::new());
    for v1::EventTypeSchema { event_type, schema, retired, .. } in schemas {
        let schema = if args.file.is_some() { declared_form(&schema) } else { Ok(schema) };
        let added = schema.and_then(|schema| {
            accepted.add(&event_type, &schema, !retired).and_then(|()| all.add(&event_type, &schema, true))
        });
        added.map_err(|why| CliError::Refused(printable(&format!("{event_type}: {why}"))))?;
        types.insert(event_type, Checked { is_declared: true, ..Checked::default() });
    }
    let (listed_max, mut unlisted) = (types.len() + TYPES_MAX, 0);
    each_event(client, &args.boundary, |event| {
        if types.len() == listed_max && !types.contains_key(&event.event_type) {
            unlisted += 1;
            return;
        }
        let v1::Event { event_type, content_type, data, attributes, .. } = &event;
        let (attributes, mut unknown) =
            (&Vec::from_iter(attributes.iter().map(|one| &*one.key)), BTreeSet::new());
        let mut verdict = |schemas: &Schemas| {
            let (event, mut budget) =
                (Event { event_type, content_type, data, attributes }, Budget::full(data.len()));
            schemas
                .judge(event, Some(&mut unknown), &mut budget)
                .unwrap_or_else(|over| Verdict::Misfit(over.to_string()))
        };
        let checked = types.entry(event.event_type.clone()).or_default();
        checked.events += 1;
        if !event.erasure.is_empty() {
            checked.erased += 1;
        } else if matches!(verdict(&accepted), Verdict::Misfit(_)) {
            if let Verdict::Misfit(why) = verdict(&all) {
                checked.misfits += 1;
                checked.why.get_or_insert(why);
                checked.first_misfit.get_or_insert_with(|| schedule::name(&event));
            } else {
                checked.fit_only_retired += 1;
            }
        }
        for name in unknown {
            if checked.unknown_names.len() < UNKNOWN_NAMES_MAX || checked.unknown_names.contains_key(&name) {
                *checked.unknown_names.entry(name).or_default() += 1;
            }
        }
    })
    .await?;
    let lines =
        Vec::from_iter(types.iter().map(|(name, checked)| printable(&format!("{name}: {}", checked.text()))));
    output.result(&json!({"types": types, "events_unlisted": unlisted}), lines.join("\n"))?;
    if unlisted > 0 {
        note(format!("the list leaves out {} of further types without a schema", counted(unlisted, "event")));
    }
    match types.values().map(|checked| checked.misfits).sum() {
        0 if is_strict && types.values().any(|checked| !checked.unknown_names.is_empty()) => {
            Err(CliError::Refused("found names that no schema has, and that no condition can use".to_owned())
                .advise("correct the producer, and declare a schema with them; retired ones count too"))
        }
        0 => Ok(()),
        misfits => {
            Err(CliError::Refused(format!("found {} that no schema accepts", counted(misfits, "event"))))
        }
    }
}
