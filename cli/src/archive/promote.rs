//! `tidemark archive promote`: ends the archive's timeline in favour of a site of standbys.

use clap::Args;
use itertools::Itertools;
use serde_json::json;
use tidemark_raft::archive::{Error, Stop, Tip};
use tidemark_server::node;

use super::{NEEDS_YES, NodeArgs, status::now_ms};
use crate::{
    arguments::time::moment,
    exit::CliError,
    output::{Form, Output, duration_ms, note, warn},
};

/// An idle cluster writes once a minute.
const RUNNING_MS: u64 = 65_000;

#[derive(Args, Debug)]
pub struct PromoteArgs {
    /// Promotes. Without it, the command only shows the last archived time.
    #[arg(long)]
    yes: bool,
    /// Ends exactly this timeline, even if it has just begun or is this site's own.
    #[arg(long, value_name = "NUMBER")]
    timeline: Option<u64>,
    /// Promotes although the archive lacks the entries of an erasure.
    #[arg(long)]
    undo_erasures: bool,
    #[command(flatten)]
    node: NodeArgs,
}

pub(super) async fn run(args: PromoteArgs, output: Output) -> Result<(), CliError> {
    let config = args.node.load()?;
    let (archive, founders) = (node::archive::open(&config).await?, node::archive::founders(&config));
    let mut tip = archive.tip(0).await?;
    let (ended, silence_ms) = (tip.timeline().id, now_ms().saturating_sub(tip.record().written_at_ms));
    let accept = |tip: &Tip| check_erasures(tip, args.undo_erasures);
    accept(&tip)?;
    check_timeline(&tip, founders, args.timeline).map_err(CliError::Refused)?;
    if args.yes {
        tip = archive.promote(tip, founders, &accept).await?;
    }
    let to_ms =
        tip.windows().iter().rfind(|window| window.timeline <= ended).map_or(0, |window| window.to_ms);
    let members =
        config.cluster.initial_members.iter().map(|(id, address)| format!("{id}={address}")).join(",");
    let standbys =
        if members.is_empty() { "the single standby".to_owned() } else { format!("the standbys {members}") };
    if output.form() == Form::Json {
        output.json(&json!({"promoted": args.yes, "timeline": ended + 1, "restorable_to": moment(to_ms)}))?;
    } else {
        let age = duration_ms(now_ms().saturating_sub(to_ms));
        output.line(format!(
            "the last archived time is {} ({age} ago); later appends are lost",
            moment(to_ms)
        ))?;
        let verb = if args.yes { "promoted" } else { "this would promote" };
        output.line(format!(
            "{verb} {standbys} with the id_token {:?} to timeline {}",
            config.cluster.id_token,
            ended + 1
        ))?;
    }
    if !args.yes {
        if silence_ms < RUNNING_MS {
            warn(format!(
                "the old cluster wrote {} ago; if it still runs, stop its clients and run `tidemark archive flush` first",
                duration_ms(silence_ms)
            ));
        }
        note(NEEDS_YES);
    }
    Ok(())
}

/// A repeated or a rival command must not end the cluster that the first one has founded.
fn check_timeline(tip: &Tip, founders: [u8; 16], named: Option<u64>) -> Result<(), String> {
    let newest = tip.timeline();
    let why = match named {
        Some(id) if id == newest.id => return Ok(()),
        Some(_) => "is the newest",
        None if newest.promotion.is_some_and(|promotion| promotion.founders == founders[..]) => {
            "began with the promotion of this site"
        }
        None if newest.cluster_identity.starts_with(&hex::encode(founders)) => {
            "belongs to a cluster with this configuration, which should be that of the standbys"
        }
        None if tip.base().is_none() => "has just begun, and has no base yet",
        None => return Ok(()),
    };
    Err(format!("timeline {0} {why}; to end it and stop its cluster, give --timeline {0}", newest.id))
}

fn check_erasures(tip: &Tip, may_undo: bool) -> Result<(), Error> {
    let last = tip.windows().pop().ok_or_else(|| tip.unrestorable("there is nothing to promote"))?;
    match tip.erasures_after(last.timeline, Stop::Until(last.to_ms)).first() {
        Some(first) if !may_undo => Err(Error::Refused(format!(
            "the standbys lack the erasures from {first} on: give --undo-erasures, and then run `tidemark erase --replay FILE --yes`"
        ))),
        _ => Ok(()),
    }
}
