//! `tidemark restore --archive`: a point of the archive, as a data directory or as a backup file.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;
use tidemark_proto::{text::archive as text, v1::Position};
use tidemark_raft::{
    Progress,
    archive::{Error, Stop, Wanted},
};
use tidemark_server::{
    config::Config,
    node::{
        Leftovers,
        archive::{Point, Request, Restore},
    },
};

use super::interruptible;
use crate::{
    arguments::{position::PositionText, time::moment, time_span::parse_bound},
    backup::{PartFile, directory_of},
    erasure,
    exit::CliError,
    output::{Form, Output, counted, note, waiting, warn},
};

const HEADING: &str = "From the archive";

#[derive(Args, Debug)]
#[group(requires = "archive", conflicts_with_all = ["file", "boundary"])]
pub struct PointArgs {
    /// Restores from the archive that the configuration names, by default its latest state. The archive is only read.
    #[arg(long, help_heading = HEADING)]
    archive: bool,
    /// The state at this time, like 2026-12-24T09:30:00Z, or this long ago, like 90m.
    #[arg(long, help_heading = HEADING, value_name = "TIME", value_parser = parse_bound)]
    until: Option<u64>,
    /// The state just before the event at this position was appended.
    #[arg(long, help_heading = HEADING, value_name = "POSITION", conflicts_with = "until")]
    before: Option<PositionText>,
    /// The state that the restore of another initial member has printed.
    #[arg(long, help_heading = HEADING, value_name = "TOKEN", conflicts_with_all = ["until", "before", "timeline"])]
    point: Option<String>,
    /// An abandoned timeline [default: the newest].
    #[arg(long, help_heading = HEADING, value_name = "NUMBER")]
    timeline: Option<u64>,
    /// Replays from the base whose name begins with this number, if a later one is damaged.
    #[arg(long, help_heading = HEADING, value_name = "NUMBER")]
    base: Option<u64>,
    /// Keeps the passwords and tokens of an earlier point, although they may have been revoked since.
    #[arg(long, help_heading = HEADING)]
    with_credentials: bool,
    /// Applies the erasures after the point, from the file of `erase --record`.
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    replay: Option<PathBuf>,
    /// Restores values that were erased after the point.
    #[arg(long, help_heading = HEADING)]
    undo_erasures: bool,
    /// Writes an ordinary backup, which is not encrypted, instead of a data directory.
    #[arg(long, help_heading = HEADING, value_name = "FILE")]
    to: Option<PathBuf>,
}

impl PointArgs {
    fn request(&self) -> Result<Request, CliError> {
        let before = self
            .before
            .map(|position| Stop::Before(Position::from(position).prepare_position.max(0).unsigned_abs()));
        let stop = self.until.map(Stop::Until).or(before).unwrap_or_default();
        let mut request = Request::default();
        request.wanted = Wanted { timeline: self.timeline, stop, base: self.base };
        request.erasures = self.replay.as_deref().map(erasure::record::read).transpose()?.unwrap_or_default();
        (request.with_credentials, request.undo_erasures) = (self.with_credentials, self.undo_erasures);
        if let Some(token) = &self.point {
            let (timeline, index, highest, with_credentials) = text::parse_point(token).ok_or(
                CliError::Usage("--point takes the token that a restore has printed, like 1-4711-90210"),
            )?;
            (request.wanted.timeline, request.wanted.stop) = (Some(timeline), Stop::Index(index));
            request.highest_event_id = Some(highest);
            request.with_credentials |= with_credentials && self.to.is_none();
        }
        Ok(request)
    }

    /// The flags with which the other founders get the same state.
    fn for_others(&self, point: &Point) -> String {
        let replay = if self.replay.is_some() { " and the same --replay" } else { "" };
        format!(
            "with --point {}{}{replay}",
            point.token,
            if self.undo_erasures { " --undo-erasures" } else { "" }
        )
    }
}

pub async fn run(args: PointArgs, config: &Config, output: Output) -> Result<(), CliError> {
    crate::output::show_log();
    let bar = waiting("loading the base");
    let report = |progress: Progress| bar.set_message(format!("replayed to {}", moment(progress.clock_ms)));
    let restoring = async {
        let restore = Restore::new(config, args.request()?, &report).await?;
        if let Some(damage) = restore.plan.damage() {
            bar.suspend(|| warn(format!("{damage}, so the latest erasures may be unknown")));
        }
        match &args.to {
            Some(file) => write_backup(&restore, file).await.map(|point| (point, None)),
            None => Ok(restore.to_directory().await.map(|(point, restored)| (point, Some(restored)))?),
        }
    };
    let restored = interruptible(restoring).await;
    bar.finish_and_clear();
    let (point, restored) = restored?;
    print_notes(&point);
    let time = moment(point.progress.clock_ms);
    let json = json!({
        "point": point.token, "time": time, "events": point.events, "digest": hex::encode(point.digest.hash),
        "credentials": point.has_credentials, "replayed_erasures": point.replayed_erasures, "undone_erasures": point.undone_erasures,
    });
    if output.form() == Form::Human {
        output.line(format!("the state is that of {time}, --point {}", point.token))?;
    }
    let Some(restored) = restored else {
        return output.result(
            &json,
            format!("wrote {} to {}", counted(point.events, "event"), args.to.unwrap_or_default().display()),
        );
    };
    let state = (point.events, point.progress.last_event_id);
    crate::restore::report(&restored, state, config, (&args.for_others(&point), json), output)?;
    note(
        "the new cluster writes no archive; to replace the cluster that does, and to stop all its nodes, run: tidemark archive start --take-over --url NEW_NODE",
    );
    Ok(())
}

async fn write_backup(restore: &Restore<'_>, path: &Path) -> Result<Point, CliError> {
    let mut file = PartFile::create(path)?;
    let _leftovers = Leftovers::watch([file.path().to_owned()]);
    let (point, unpacked) = restore.to_backup(directory_of(path)).await?;
    let mut encoder = unpacked.pack().map_err(|error| CliError::Refused(error.to_string()))?;
    while let Some(bytes) = encoder.next_bytes().map_err(Error::from)? {
        file.write(&bytes)?;
        // For signals.
        tokio::task::yield_now().await;
    }
    file.check()?;
    file.finish().map(|()| point)
}

fn print_notes(point: &Point) {
    if point.replayed_erasures > 0 {
        note(format!("replayed {}", counted(point.replayed_erasures, "erasure")));
    }
    point.undone_erasures.iter().for_each(|id| warn(format!("erasure {id} is undone")));
    if !point.has_credentials {
        note("passwords and tokens are left out; --with-credentials keeps them");
    }
}
