//! `tidemark type infer` and `type check`, which read all events of a boundary.

use std::{collections::BTreeMap, path::PathBuf};

use clap::Args;
use serde::Serialize;
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1;
use tidemark_schema::{Inference, Schemas, Verdict};
use tidemark_state_machine::catalog::schemas::TYPES_MAX;

use super::schemas::read_file;
use crate::{
    exit::CliError,
    output::{self, Output, counted, grouped, note, printable, warn},
    schedule,
};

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

/// The scheduled events come first, so that none is missed by coming due meanwhile.
async fn each_event(
    client: &Client,
    boundary: &str,
    mut take: impl FnMut(v1::Event),
) -> Result<(), CliError> {
    let bar =
        output::progress(client.get_boundary(boundary).await?.statistics.map(|held| held.events), "events");
    let mut request =
        v1::ListScheduledRequest { boundary: boundary.to_owned(), count: 100, ..Default::default() };
    loop {
        let page = client.list_scheduled(request.clone()).await?;
        page.events.into_iter().for_each(&mut take);
        request.from_position = page.next_position;
        if page.next_position.is_none() {
            break;
        }
    }
    let mut events =
        client.read_events(v1::ReadEventsRequest { boundary: boundary.to_owned(), ..Default::default() });
    while let Some(event) = events.next().await? {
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
        text
    }
}

pub async fn check(client: &Client, args: CheckArgs, output: Output) -> Result<(), CliError> {
    let request = v1::ListSchemasRequest { boundary: args.boundary.clone(), ..Default::default() };
    let schemas = match &args.file {
        Some(file) => read_file(file)?,
        None => client.list_schemas(request).await?.schemas,
    };
    if schemas.is_empty() {
        return Err(CliError::Refused("found no schemas to check with".to_owned())
            .advise("`tidemark type infer` writes a start"));
    }
    let (mut accepted, mut all, mut types) = (Schemas::default(), Schemas::default(), BTreeMap::new());
    for v1::EventTypeSchema { event_type, schema, retired, .. } in schemas {
        let added =
            accepted.add(&event_type, &schema, !retired).and_then(|()| all.add(&event_type, &schema, true));
        added.map_err(|why| CliError::Refused(printable(&format!("{event_type}: {why}"))))?;
        types.insert(event_type, Checked { is_declared: true, ..Checked::default() });
    }
    let (listed_max, mut unlisted) = (types.len() + TYPES_MAX, 0);
    each_event(client, &args.boundary, |event| {
        if types.len() == listed_max && !types.contains_key(&event.event_type) {
            unlisted += 1;
            return;
        }
        let verdict =
            |schemas: &Schemas| schemas.validate(&event.event_type, &event.content_type, &event.data);
        let checked = types.entry(event.event_type.clone()).or_default();
        checked.events += 1;
        if !event.erasure.is_empty() {
            checked.erased += 1;
        } else if matches!(verdict(&accepted), Verdict::Misfit(_)) {
            let Verdict::Misfit(why) = verdict(&all) else {
                checked.fit_only_retired += 1;
                return;
            };
            checked.misfits += 1;
            checked.why.get_or_insert(why);
            checked.first_misfit.get_or_insert_with(|| schedule::name(&event));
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
        0 => Ok(()),
        misfits => {
            Err(CliError::Refused(format!("found {} that no schema accepts", counted(misfits, "event"))))
        }
    }
}
