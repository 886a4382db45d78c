//! `tidemark erase`: removes fields from stored events.

mod list;
pub mod record;
mod replay;
mod report;
mod values;

use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::v1::{EraseRequest, EraseResponse, EventTypeSchema, ListSchemasRequest};

pub use self::list::{ErasureCommand, list};
use crate::{
    Connection,
    arguments::query::QueryText,
    cluster::patiently,
    exit::CliError,
    output::{Output, show_operations, waiting},
    signals,
};

/// Removes fields from the events that match, such as a person's name
///
/// The events stay in their places with their other fields. Without --yes, it only reports what it would remove. Needs the
/// permissions READ and MANAGE. The cluster stores neither the query nor the removed values; docs/operations/erasure.md has the procedure.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("what").args(["fields", "all_except", "replay"]).required(true).multiple(true)))]
#[command(group(ArgGroup::new("which").args(["query", "flagged_query", "each", "replay"]).required(true).multiple(true)))]
#[command(group(ArgGroup::new("one_query").args(["query", "flagged_query", "replay"])))]
pub struct EraseArgs {
    /// The boundary.
    #[arg(long, short, required_unless_present = "replay")]
    boundary: Option<String>,
    /// Which events, for example customer=c-7. Scheduled events count, too.
    #[arg(value_name = "QUERY")]
    query: Option<QueryText>,
    /// The query, as the other commands take it.
    #[arg(long = "query", short = 'q', value_name = "QUERY")]
    flagged_query: Option<QueryText>,
    /// Only events in which this field has one of the values of --values-from. One erasure of many costs about as much as one of one.
    #[arg(long, value_name = "NAME", requires = "values_from", conflicts_with = "replay")]
    each: Option<String>,
    /// A text file with one value on each line; - is standard input.
    #[arg(long, value_name = "FILE", requires = "each")]
    values_from: Option<PathBuf>,
    /// What to remove: names as in queries with everything below them, NAME^=PREFIX, @id, @metadata or @data.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    fields: Vec<String>,
    /// Removes all data, attributes and metadata except these.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    all_except: Vec<String>,
    /// Removes these names although conditions or groups use them. Their erased values become free again.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    release: Vec<String>,
    /// Free text for the audit, such as a ticket number.
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    /// Continues this interrupted erasure, or confirms this dry run of the same request. Events that were appended after it began are spared.
    #[arg(long)]
    id: Option<String>,
    /// Adds the request to this file first, for --replay. The file has the query, so treat it as personal data.
    #[arg(long, value_name = "FILE")]
    record: Option<PathBuf>,
    /// Applies the erasures in a --record file again, in order: to the cluster, or with --backup to a backup.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["boundary", "fields", "all_except", "release", "reference", "id", "record"])]
    replay: Option<PathBuf>,
    /// The backup to clean. This needs no cluster, but room for a database beside --to.
    #[arg(long, value_name = "FILE", requires = "to", conflicts_with = "boundary")]
    backup: Option<PathBuf>,
    /// Where to write the cleaned backup. It may be the same file.
    #[arg(long, value_name = "FILE", requires = "backup", conflicts_with = "boundary")]
    to: Option<PathBuf>,
    /// How long one erasure may take [default: as long as the cluster responds].
    #[arg(long, value_name = "SECONDS")]
    patience: Option<u32>,
    /// Erases. This cannot be undone.
    #[arg(long)]
    yes: bool,
}

/// Runs the command.
pub async fn erase(connection: &Connection, args: EraseArgs, output: Output) -> Result<(), CliError> {
    let recorded = args.replay.as_deref().map(record::read).transpose()?;
    if let (Some(requests), Some(backup), Some(to)) = (&recorded, args.backup, args.to) {
        return replay::to_backup(requests.clone(), backup, to, output).await;
    }
    let caller = Caller { client: connection.client().await?, patience: args.patience };
    if let Some(requests) = recorded {
        return replay::to_cluster(&caller, requests, args.yes, output).await;
    }
    let given = args.query.or(args.flagged_query).map(|query| query.0);
    let (values, query) = match args.each.zip(args.values_from) {
        Some((name, path)) => {
            values::read(&name, &path, given).map(|(values, query)| (values, Some(query)))?
        }
        None => (values::Values::default(), given),
    };
    let request = EraseRequest {
        boundary: args.boundary.unwrap_or_default(),
        query,
        fields: args.fields,
        all_except: args.all_except,
        release: args.release,
        reference: args.reference.unwrap_or_default(),
        id: args.id.unwrap_or_default(),
        ..Default::default()
    };
    let mut response = if args.yes {
        confirm(&caller, request, args.record.as_deref()).await?
    } else {
        caller.erase(&request).await?
    };
    if let Some(report) = &mut response.report {
        values.warn_of_unmatched(report);
    }
    report::print(response, output)
}

/// Erases. Without an id, a dry run comes first, and its report is returned.
///
/// With an id, the user has read that report, so its search is not repeated. A check without the search remains where a refusal
/// would come too late: a replay would apply a recorded request.
async fn confirm(
    caller: &Caller,
    mut request: EraseRequest,
    record: Option<&Path>,
) -> Result<EraseResponse, CliError> {
    let has_id = !request.id.is_empty();
    let needs_check = !has_id || record.is_some();
    let mut checked = None;
    if needs_check {
        let response = caller.erase(&EraseRequest { skip_copies: has_id, ..request.clone() }).await?;
        request.id = response.erasure.unwrap_or_default().id;
        checked = response.report;
    }
    request.confirm = true;
    if let Some(path) = record {
        let mut recorded = request.clone();
        if checked.as_ref().is_some_and(|report| !report.other_names.is_empty()) {
            recorded.schemas = caller.renames(&request.boundary).await?;
        }
        record::append(path, &recorded)?;
    }
    let advice = format!("the erasure may be incomplete: repeat this command with --id {}", request.id);
    // The node checks a request before it changes anything.
    let advise = |error: CliError| match &error {
        CliError::Client(Error::Api(ApiError::InvalidRequest { field, .. })) if field != "query" => error,
        CliError::Client(Error::Api(
            ApiError::BoundaryUnknown { .. } | ApiError::PermissionDenied { .. },
        )) => error,
        _ => error.advise(advice),
    };
    let confirmed = caller.erase(&request).await.map_err(advise)?;
    Ok(EraseResponse { report: checked.or(confirmed.report), ..confirmed })
}

struct Caller {
    client: Client,
    patience: Option<u32>,
}

impl Caller {
    async fn erase(&self, request: &EraseRequest) -> Result<EraseResponse, CliError> {
        let what = if request.confirm { "erasing" } else { "searching" };
        let bar = waiting(what);
        let cluster =
            || async { self.client.cluster_info().await.inspect(|info| show_operations(&bar, info, what)) };
        let call = async {
            // A cluster that is down must fail after --timeout, not after --patience.
            self.client.get_boundary(&request.boundary).await?;
            patiently(self.patience, cluster, |limit| self.client.erase(request, limit)).await
        };
        let response = tokio::select! {
            response = call => response.map_err(CliError::from),
            () = signals::interrupted() => Err(CliError::Interrupted),
        };
        bar.finish_and_clear();
        response
    }

    async fn renames(&self, boundary: &str) -> Result<Vec<EventTypeSchema>, Error> {
        let all = ListSchemasRequest { boundary: boundary.to_owned(), ..Default::default() };
        let mut schemas = self.client.list_schemas(all).await?.schemas;
        schemas.retain(|known| tidemark_schema::may_rename(&known.schema));
        Ok(schemas)
    }
}
