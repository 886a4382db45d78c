//! `tidemark archive promote`: ends the archive's timeline in favour of a site of standbys.

use clap::Args;
use itertools::Itertools;
use serde_json::json;
use tidemark_server::node::{
    self,
    archive::{Promoted, Promotion},
};

use super::{NEEDS_YES, NodeArgs, status::now_ms};
use crate::{
    arguments::time::moment,
    exit::CliError,
    output::{Form, Output, duration_ms, note, waiting, warn},
};

#[derive(Args, Debug)]
pub struct PromoteArgs {
    /// Promotes. Without it, the command only checks the standby, and shows the last archived time.
    #[arg(long)]
    yes: bool,
    /// Ends exactly this timeline, even if it has just begun or is this site's own.
    #[arg(long, value_name = "NUMBER")]
    timeline: Option<u64>,
    /// Promotes although the archive lacks the entries of an erasure.
    #[arg(long)]
    undo_erasures: bool,
    /// Stops the old cluster without checking that a standby could start.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    node: NodeArgs,
}

pub(super) async fn run(args: PromoteArgs, output: Output) -> Result<(), CliError> {
    let config = args.node.load()?;
    let archive = node::archive::open(&config).await?.with_operator(operator());
    let (mut wanted, bar) = (Promotion::default(), waiting("checking the standby and the archive"));
    (wanted.confirm, wanted.timeline) = (args.yes, args.timeline);
    (wanted.undo_erasures, wanted.force) = (args.undo_erasures, args.force);
    let promoted = node::archive::promote(&archive, &config, wanted, now_ms()).await;
    bar.finish_and_clear();
    let Promoted {
        timeline,
        restorable_to_ms: to_ms,
        ended_cluster,
        undone_erasures,
        warnings,
        was_done,
        ..
    } = promoted?;
    let members =
        config.cluster.initial_members.iter().map(|(id, address)| format!("{id}={address}")).join(",");
    let standbys =
        if members.is_empty() { "the single standby".to_owned() } else { format!("the standbys {members}") };
    if output.form() == Form::Json {
        output.json(&json!({"promoted": args.yes || was_done, "was_done": was_done, "timeline": timeline, "restorable_to": moment(to_ms), "undone_erasures": undone_erasures}))?;
    } else if was_done {
        output.line(format!(
            "this site was promoted to timeline {timeline} already, so nothing was changed; `tidemark cluster status` shows its cluster"
        ))?;
    } else {
        let age = duration_ms(now_ms().saturating_sub(to_ms));
        output.line(format!(
            "the last archived time is {} ({age} ago); later appends are lost, and later erasures undone",
            moment(to_ms)
        ))?;
        let verb = if args.yes { "promoted" } else { "this would promote" };
        output.line(format!(
            "{verb} {standbys} with the id_token {:?} to timeline {timeline}, which stops {ended_cluster}",
            config.cluster.id_token
        ))?;
    }
    undone_erasures.iter().for_each(|id| warn(format!("this undoes erasure {id}")));
    warnings.into_iter().for_each(warn);
    if !args.yes && !was_done {
        note(NEEDS_YES);
    }
    Ok(())
}

/// As this machine says; no cluster is there to authenticate anybody.
fn operator() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"].into_iter().find_map(|name| std::env::var(name).ok());
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("{:.64}@{:.255}", user.as_deref().unwrap_or("unknown"), host)
}
