//! `tidemark archive status`: as the cluster knows it, or as the archive says.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tidemark_proto::{
    text::{archive as text, health},
    v1::{ArchiveStatus, ArchiveWindow, GetClusterInfoResponse},
};
use tidemark_raft::environment::{Clock, SystemClock};
use tidemark_server::node;

use crate::{
    Connection,
    arguments::time::moment,
    exit::CliError,
    output::{Form, Output, Tone},
    server::KeyFlags,
};

#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Reads the archive of the node with this configuration file, and needs no cluster.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyFlags,
}

pub(super) async fn run(connection: &Connection, args: StatusArgs, output: Output) -> Result<(), CliError> {
    let (json, lines, problems) = if args.config.is_none() && args.keys == KeyFlags::default() {
        let info = connection.client().await?.cluster_info().await?;
        if health::lacks_permission(&info) {
            return Err(CliError::Refused(
                "the status of the archive needs the permission OBSERVE".to_owned(),
            ));
        }
        let problems =
            text::problems(&info).into_iter().map(|problem| format!("{}. {}", problem.what, problem.next));
        let lines =
            if info.archive.is_some() { lines(&info) } else { vec!["no archive is started".to_owned()] };
        (json(&info), lines, problems.collect())
    } else {
        let archive = node::archive::open(&args.keys.load(args.config)?.config).await?;
        let (tip, damage) = archive.readable_tip().await?;
        let status = tip.status(now_ms());
        let mut problems = Vec::from_iter(damage.as_ref().map(ToString::to_string));
        if tip.trusted_windows() != tip.windows() {
            problems.push(
                "damage may have cost earlier points: `tidemark archive verify` shows which remain"
                    .to_owned(),
            );
        }
        (status_json(&status, &problems), text::lines(&status, now_ms()), problems)
    };
    if output.form() == Form::Json {
        return output.json(&json);
    }
    lines.iter().try_for_each(|line| output.line(line))?;
    problems.iter().try_for_each(|problem| output.line_in(Tone::Warning, problem))
}

pub(super) fn now_ms() -> u64 {
    SystemClock::default().wall_ms()
}

/// Empty if no archive was ever started.
pub fn lines(info: &GetClusterInfoResponse) -> Vec<String> {
    info.archive
        .iter()
        .flat_map(|status| text::lines(status, now_ms()).into_iter().chain([text::held(info)]))
        .collect()
}

pub fn json(info: &GetClusterInfoResponse) -> Value {
    let problems = Vec::from_iter(text::problems(info).into_iter().map(|problem| problem.what));
    let mut json = status_json(&info.archive.clone().unwrap_or_default(), &problems);
    json["state"] = info.archive.as_ref().map_or("none", text::state).into();
    json["held_bytes"] = info.members.iter().map(|member| member.archive_held_bytes).max().into();
    json
}

fn status_json(status: &ArchiveStatus, problems: &[String]) -> Value {
    json!({
        "state": text::state(status), "timeline": status.timeline, "writer_id": status.writer_id, "lag_ms": status.lag_ms,
        "keep_ms": status.keep_ms, "base_every_ms": status.base_every_ms, "windows": windows_json(&status.windows),
        "base_at": (status.base_at_ms > 0).then(|| moment(status.base_at_ms)), "needs_base": status.needs_base,
        "gaps": status.gaps, "scrubbing": status.scrubbing, "problems": problems,
    })
}

pub fn windows_json(windows: &[ArchiveWindow]) -> Value {
    windows.iter().map(window_json).collect()
}

pub(super) fn window_json(window: &ArchiveWindow) -> Value {
    json!({"timeline": window.timeline, "from": moment(window.from_ms), "to": moment(window.to_ms)})
}

pub fn print_lost(windows: &[ArchiveWindow], output: Output) -> Result<(), CliError> {
    windows
        .iter()
        .try_for_each(|one| output.line(format!("this deletes the restore points {}", text::window(one))))
}
