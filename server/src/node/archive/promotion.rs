//! Checks that a site of standbys can take over, and only then ends the archive's timeline (ADR 055).

use std::time::Duration;

use tidemark_proto::{
    ClusterIdentity,
    record::{ArchiveTimeline, StandbyFile},
    text::{archive as text, figures::duration_ms},
};
use tidemark_raft::{
    Identity,
    archive::{Archive, Error, Stop, Tip, read_standby_file},
    error::StartError,
    vfs::RealVfs,
};
use tidemark_state_machine::seeded;

use super::{fitness, founders, refused};
use crate::config::Config;

/// An idle cluster writes once a minute.
const RUNNING_MS: u64 = 65_000;

/// The checks may take many requests, and one that fails must not cost them all.
const PATIENCE: Duration = Duration::from_secs(10);

/// As the flags of `archive promote`.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Promotion {
    pub confirm: bool,
    pub timeline: Option<u64>,
    pub undo_erasures: bool,
    pub force: bool,
}

/// What a promotion has done, or would do.
#[derive(Debug)]
#[non_exhaustive]
pub struct Promoted {
    pub timeline: u64,
    pub restorable_to_ms: u64,
    /// In words.
    pub ended_cluster: String,
    pub undone_erasures: Vec<String>,
    pub warnings: Vec<String>,
    /// An earlier command has promoted the site, and this one has changed nothing.
    pub was_done: bool,
}

/// Promotes the standbys that have `config`. It looks for one of them in `data_dir`.
pub async fn promote(
    archive: &Archive,
    config: &Config,
    wanted: Promotion,
    now_ms: u64,
) -> Result<Promoted, Error> {
    let directory = Identity::read(&RealVfs, &config.data_dir);
    let is_standby = matches!(directory, Err(StartError::Standby { .. }));
    let file = if is_standby { read_standby_file(&config.data_dir)? } else { None };
    let recent = file.as_ref().and_then(|file| file.cursor.as_ref()).map_or(0, |cursor| cursor.record);
    let mut tip = archive.tip(recent).await.map_err(with_last_resort)?;
    let member = directory.ok().flatten();
    if is_of_newest(&tip, founders(config), file.as_ref(), member.as_ref())
        && let Some(promoted) = earlier_promotion(&tip, founders(config), wanted.timeline)
    {
        return Ok(promoted);
    }
    let archive = archive.with_patience(PATIENCE).at_site(founders(config));
    let accept = |tip: &Tip| match undone_erasures(tip)?.first() {
        Some(first) if !wanted.undo_erasures => Err(refused(format!(
            "the standbys lack the erasures from {first} on: give --undo-erasures, and then run `tidemark erase --replay FILE --yes`"
        ))),
        _ => Ok(()),
    };
    accept(&tip)?;
    let (ended, dir) = (tip.timeline(), config.data_dir.display());
    // Single nodes with the default id_token all have one configuration.
    let is_own = archive.is_of_site(&ended) && !(is_standby && config.cluster.initial_members.is_empty());
    check_timeline(&tip, founders(config), is_own, wanted.timeline)?;

    let silence_ms = now_ms.saturating_sub(tip.record().written_at_ms);
    let may_run = silence_ms < RUNNING_MS && !ended.cluster_identity.is_empty();
    let wrote = format!("{} wrote {} ago", text::owner(&ended), duration_ms(silence_ms));
    let mut warnings = Vec::new();
    if !wanted.force && !seeded!(PromotesUnchecked) {
        let unchecked = format!("there is no standby in {dir}, so nothing shows that a site would take over");
        let is_member = member.is_some();
        if is_member && is_own {
            return Err(refused(format!(
                "{dir} belongs to the cluster that has timeline {}, which a promotion would stop: run this where a standby of \
                 another site runs, with its configuration",
                ended.id
            )));
        }
        if !is_standby && (is_member || may_run && wanted.confirm) {
            return Err(refused(format!(
                "{unchecked}, and {wrote}: run this where a standby runs, or add --force"
            )));
        }
        warnings.extend((!is_standby).then(|| format!("{unchecked}: run this where a standby runs")));
        if is_standby && file.is_none() {
            let level = tip.record().feature_level;
            return Err(refused(format!(
                "the standby in {dir} is still starting, or needs a release with feature level {level}: wait for its /readyz, or restart it with such a release"
            )));
        }
        check_standbys(&archive, &tip, config, file.as_ref()).await.map_err(|error| {
            with_last_resort(refused(format!(
                "nothing was promoted, because a standby could not start: {error}. Repair that, or add --force if most standbys are ready"
            )))
        })?;
    }
    if wanted.confirm {
        tip = archive.promote(tip, founders(config), &accept).await?;
    } else if may_run {
        warnings.push(format!(
            "{wrote}; if it still runs, stop its clients and run `tidemark archive flush` first"
        ));
    }
    let last = tip.windows().into_iter().rfind(|window| window.timeline <= ended.id).unwrap_or_default();
    Ok(Promoted {
        timeline: ended.id + 1,
        restorable_to_ms: last.to_ms,
        ended_cluster: text::owner(&ended),
        undone_erasures: undone_erasures(&tip)?,
        warnings,
        was_done: false,
    })
}

/// Whether the directory shows that a site has followed the newest timeline's promotion, or is going to. The configuration alone does
/// not: it may be that of a site which was promoted long ago, and is lost now.
fn is_of_newest(
    tip: &Tip,
    founders: [u8; 16],
    standby: Option<&StandbyFile>,
    member: Option<&Identity>,
) -> bool {
    let newest = tip.timeline();
    if let Some(standby) = standby {
        // A standby that has come too late for that promotion needs another one.
        let is_late = standby.first_token == newest.token || !tip.has_timeline(standby.first_token);
        return standby.founders == founders[..] && !is_late;
    }
    let Some(member) = member else { return false };
    let cluster = ClusterIdentity::new(member.cluster_id, None).to_string();
    let has_written = |timeline: &ArchiveTimeline| timeline.cluster_identity.starts_with(&cluster);
    // Until the promoted cluster writes, the archive knows only the clusters that it has replaced.
    let is_unknown = newest.cluster_identity.is_empty() && !tip.manifest().timelines.iter().any(has_written);
    has_written(&newest) || is_unknown
}

/// The result of the promotion that has begun the newest timeline, if this command repeats it.
fn earlier_promotion(tip: &Tip, founders: [u8; 16], named: Option<u64>) -> Option<Promoted> {
    let [.., ended, newest] = &*tip.manifest().timelines else { return None };
    let promotion = newest.promotion.as_ref().filter(|promotion| promotion.founders == founders[..])?;
    if named.is_some_and(|id| id != ended.id) {
        return None;
    }
    let last = tip.windows().into_iter().rfind(|window| window.timeline == promotion.timeline);
    Some(Promoted {
        timeline: newest.id,
        // Its restore points may have expired, and it was not later than the promotion.
        restorable_to_ms: last.map_or(promotion.at_ms, |window| window.to_ms),
        ended_cluster: text::owner(ended),
        undone_erasures: Vec::new(),
        warnings: Vec::new(),
        was_done: true,
    })
}

fn with_last_resort(error: Error) -> Error {
    refused(format!(
        "{error}. If the archive is lost for good, `tidemark cluster force-new` makes a cluster of a standby's copy"
    ))
}

/// A repeated or a rival command must not end the cluster that the first one has founded.
fn check_timeline(tip: &Tip, founders: [u8; 16], is_own: bool, named: Option<u64>) -> Result<(), Error> {
    let newest = tip.timeline();
    let why = match named {
        Some(id) if id == newest.id => return Ok(()),
        Some(_) => "is the newest",
        None if newest.promotion.as_ref().is_some_and(|promotion| promotion.founders == founders[..]) => {
            "began with the promotion of this site"
        }
        None if is_own => {
            "belongs to a cluster with this configuration, which should be that of the standbys"
        }
        None if tip.base().is_none() => "has just begun, and has no base yet",
        None => return Ok(()),
    };
    Err(refused(format!(
        "timeline {0} {why}; to end it and stop {1}, give --timeline {0}",
        newest.id,
        text::owner(&newest)
    )))
}

/// Only the standby with `file` is known. Any other one may need the newest base and all records after it.
async fn check_standbys(
    archive: &Archive,
    tip: &Tip,
    config: &Config,
    file: Option<&StandbyFile>,
) -> Result<(), Error> {
    let level = tip.record().feature_level;
    if level > config.feature_level() {
        return Err(refused(format!("it needs feature level {level}")));
    }
    if let Some(file) = file {
        if file.founders != founders(config)[..] {
            return Err(refused("it runs with another id_token or other initial_members than this command"));
        } else if !tip.has_timeline(file.first_token) {
            return Err(refused("it has not read this archive yet"));
        } else if !file.obstacle.is_empty() {
            return Err(refused(&file.obstacle));
        }
        fitness::check_files(config).await.map_err(refused)?;
        archive.check_reachable(tip, file.cursor.as_ref()).await?;
    }
    if file.is_none() || config.cluster.initial_members.len() > 1 {
        archive.check_listed(tip).await?;
    }
    Ok(())
}

fn undone_erasures(tip: &Tip) -> Result<Vec<String>, Error> {
    let last = tip.windows().pop().ok_or_else(|| tip.unrestorable("there is nothing to promote"))?;
    Ok(tip.erasures_after(last.timeline, Stop::Until(last.to_ms)).into_iter().map(str::to_owned).collect())
}
