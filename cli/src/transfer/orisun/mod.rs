//! `tidemark import-orisun`: copies the boundaries of a running Orisun server, with their positions.

mod comparison;
mod rows;
mod source;

use std::{
    io::{self, BufRead},
    path::PathBuf,
};

use clap::Args;
use serde_json::json;
use tidemark_client::{ApiError, Client, Error};
use tidemark_orisun::{EVENT_TYPE_KEY, index_definition, pb};
use tidemark_proto::v1::{self, BoundaryState};

use self::{
    comparison::{Compared, compare},
    rows::Rows,
    source::Source,
};
use super::{
    BATCH_ROWS, Batch, Head, Part,
    import::{UNREMARKED_WAIT_MS, finish, imported_row, not_begun, now_ms},
    upload::{IN_FLIGHT, Upload},
};
use crate::{
    arguments::time::moment,
    exit::{CliError, file_error},
    output::{Output, counted, duration_ms, printable, progress, warn},
    signals,
};

/// Copies the boundaries of a running Orisun server
///
/// They keep their positions, dates and indexes.
/// Run it with --prepare while programs still append. Then stop them and run it without: it copies the rest, compares every event
/// with the source, and opens the boundary. If it is interrupted, run it again to continue. Orisun's data is not changed. Users
/// and write contexts are not copied.
#[derive(Args, Debug)]
pub struct ImportOrisunArgs {
    /// The Orisun server as HOST:PORT; with https:// before it, it is reached over TLS.
    #[arg(long, value_name = "ADDRESS")]
    from: String,
    /// The authority of that server's certificate [default: those of the system].
    #[arg(long, value_name = "FILE")]
    from_ca: Option<PathBuf>,
    /// A user of that server.
    #[arg(long, default_value = "admin")]
    user: String,
    /// A file whose first line is that user's password; - for standard input.
    #[arg(long, value_name = "FILE")]
    password_file: PathBuf,
    /// The boundary to copy [default: all active ones except orisun_admin].
    #[arg(long, short)]
    boundary: Option<String>,
    /// A new name for the boundary [default: its original name].
    #[arg(long = "as", value_name = "NAME", requires = "boundary")]
    name: Option<String>,
    /// Copies the events so far, and leaves the boundary closed.
    #[arg(long)]
    prepare: bool,
}

pub async fn run(client: &Client, args: ImportOrisunArgs, output: Output) -> Result<(), CliError> {
    let all = async {
        let source = Source::new(&args.from, args.from_ca.as_deref(), &args.user, &password(&args)?)?;
        for boundary in source.boundaries(args.boundary.as_deref()).await? {
            let name = args.name.clone().unwrap_or_else(|| boundary.name.clone());
            Import { client, source: &source, boundary, name }.run(args.prepare, output).await?;
        }
        Ok(())
    };
    tokio::select! {
        imported = all => imported,
        () = signals::interrupted() => Err(CliError::Interrupted),
    }
}

fn password(args: &ImportOrisunArgs) -> Result<String, CliError> {
    let mut lines = crate::append::Source::new(&args.password_file).open_text(encoding_rs::UTF_8)?.lines();
    let line = lines.next().unwrap_or_else(|| Err(io::Error::other("it is empty")));
    Ok(line.map_err(file_error("read", &args.password_file))?.trim_start_matches('\u{feff}').to_owned())
}

/// The import of one boundary.
struct Import<'i> {
    client: &'i Client,
    source: &'i Source,
    boundary: pb::BoundaryInfo,
    /// Its name in this cluster.
    name: String,
}

impl Import<'_> {
    async fn run(&self, only_prepares: bool, output: Output) -> Result<(), CliError> {
        let name = &self.name;
        let definition = v1::BoundaryDefinition {
            name: name.clone(),
            description: self.boundary.description.clone(),
            time_bucket_ms: 1,
            ..Default::default()
        };
        // A wrong address, password or name must not leave a boundary behind.
        self.source.newest(&self.boundary.name).await?;
        let incarnation = match self.client.begin_import(definition.clone()).await {
            Ok(boundary) => boundary.incarnation,
            Err(error @ Error::Api(ApiError::BoundaryExists { .. })) => {
                return self.confirm(error, output).await;
            }
            Err(error) => return Err(error.into()),
        };
        self.copy(incarnation).await?;
        if only_prepares {
            let events = self.client.get_boundary(name.as_str()).await?.statistics.unwrap_or_default().events;
            let latest_ms = self.source.latest_date_ms(&self.boundary.name, now_ms()).await?;
            let wait_ms = self.warn_of_future(latest_ms, "let the programs append until then");
            return output.result(
                &json!({"boundary": name, "state": "importing", "events": events, "wait_ms": wait_ms}),
                format!(
                    "boundary {name} has {} so far; stop the programs that append, then run this command without --prepare",
                    counted(events, "event")
                ),
            );
        }
        let compared = self.compare(false).await?;
        for index in self.source.indexes(&self.boundary.name).await? {
            let index = index_definition(index, compared.type_key()).map_err(Error::Api)?;
            let left_out =
                format!("drop the index {} in Orisun, then run this command again", printable(&index.name));
            self.client.create_index(name.clone(), index).await.map_err(|error| match error {
                Error::Api(ApiError::InvalidRequest { .. } | ApiError::LimitExceeded { .. }) => {
                    CliError::from(error).advise(left_out)
                }
                error => error.into(),
            })?;
        }
        self.warn_of_future(
            compared.latest_ms,
            "interrupt this command, start the programs against Orisun again, and repeat it then",
        );
        let head = Head { definition, clock_ms: compared.latest_ms, last_event_id: 0, removed_to: None };
        finish(self.client, &head, incarnation).await?;
        self.report(&compared, output)
    }

    /// An earlier run may have finished this boundary, and then been interrupted.
    async fn confirm(&self, exists: Error, output: Output) -> Result<(), CliError> {
        let found = self.client.get_boundary(self.name.as_str()).await?.boundary.unwrap_or_default();
        if !matches!(found.state(), BoundaryState::Active | BoundaryState::Provisioning) {
            return Err(not_begun(exists));
        }
        self.report(&self.compare(true).await?, output)
    }

    async fn compare(&self, is_open: bool) -> Result<Compared, CliError> {
        compare(self.client, self.source, &self.boundary.name, &self.name, is_open).await
    }

    /// A query by time would miss events that are dated after the cluster's clock, so the boundary waits for their dates.
    /// Returns for how long.
    fn warn_of_future(&self, latest_ms: u64, meanwhile: &str) -> u64 {
        let wait_ms = latest_ms.saturating_sub(now_ms());
        if wait_ms >= UNREMARKED_WAIT_MS {
            warn(format!(
                "events of {} are dated up to {} in the future, so it cannot open before {}. Orisun writes such dates if \
                 its clock is ahead, or the time zone of its PostgreSQL sessions is west of UTC. Correct that, and {meanwhile}",
                self.name,
                duration_ms(wait_ms),
                moment(latest_ms),
            ));
        }
        wait_ms
    }

    async fn copy(&self, incarnation: u64) -> Result<(), CliError> {
        let stored = self.client.get_boundary(self.name.as_str()).await?.statistics.unwrap_or_default();
        let from = self.resume_at(stored.last_position).await?;
        let left =
            self.source.count(&self.boundary.name).await.map(|count| count.saturating_sub(stored.events));
        let bar = progress(left, "events");
        let request =
            v1::ImportRowsRequest { boundary: self.name.clone(), incarnation, ..Default::default() };
        let mut upload = Upload::new(self.client, request, &bar);
        let (mut rows, mut batch) = (Rows::new(&self.name), Batch::default());
        let mut send = async |part| match part {
            Some(Part::Rows(rows)) => {
                upload.send(rows.into_iter().map(|row| imported_row(row, None)).collect()).await
            }
            _ => Ok(()),
        };
        let mut pages = self.source.pages(&self.boundary.name, from, pb::Direction::Asc).read_ahead();
        while let Some(page) = pages.recv().await.transpose()? {
            for event in page {
                let (key, value) = rows.of(event)?;
                send(batch.add(key, value)).await?;
            }
        }
        send(batch.take()).await?;
        upload.finish().await?;
        bar.finish_and_clear();
        Ok(())
    }

    /// The start of a save before all gaps that an interruption can have left.
    async fn resume_at(&self, last: Option<v1::Position>) -> Result<Option<pb::Position>, CliError> {
        let Some(last) = last else { return Ok(None) };
        let mut pages = self.source.pages(&self.boundary.name, Some(last.into()), pb::Direction::Desc);
        let mut back = IN_FLIGHT * BATCH_ROWS;
        while let Some(page) = pages.next().await? {
            match page.get(back) {
                Some(event) => {
                    return Ok(event.position.map(|at| pb::Position { prepare_position: 0, ..at }));
                }
                None => back -= page.len(),
            }
        }
        Ok(None)
    }

    fn report(&self, compared: &Compared, output: Output) -> Result<(), CliError> {
        let (events, own_type_fields) = (compared.extent.events, compared.own_type_fields);
        if own_type_fields > 0 {
            warn(format!(
                "{} of {} a field {EVENT_TYPE_KEY} that differs from the type: set orisun.event_type_key to \"\" on all \
                 nodes, or queries of that key will compare the type",
                counted(own_type_fields, "event"),
                if own_type_fields == 1 {
                    format!("{} has", self.name)
                } else {
                    format!("{} have", self.name)
                },
            ));
        }
        output.result(
            &json!({"boundary": self.name, "state": "active", "events": events, "own_event_type_fields": own_type_fields}),
            format!("boundary {} is active, and has the {} of Orisun", self.name, counted(events, "event")),
        )
    }
}
