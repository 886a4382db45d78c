//! `tidemark doctor`: examines the data directory of a stopped node.

use std::path::PathBuf;

use clap::Args;
use serde_json::{Value, json};
use tidemark_raft::{
    Identity,
    examination::{Database, Examination, Log, Standby},
};
use tidemark_server::node;

use crate::{
    arguments::time::moment,
    exit::CliError,
    output::{Form, Output, Tone, counted, grouped, waiting},
};

/// Examines the data directory of a stopped node or standby
///
/// Reads the node's identity, every log record and the whole database, and checks that they are consistent. Reports
/// which file is damaged and what to do. Changes nothing.
#[derive(Args, Debug)]
pub struct DoctorArgs {
    /// The data directory.
    #[arg(default_value = "tidemark-data")]
    dir: PathBuf,
}

/// Runs the command.
pub fn run(args: &DoctorArgs, output: Output) -> Result<(), CliError> {
    let bar = waiting("reading log and database");
    let examined = node::examine(&args.dir).map_err(|error| CliError::Start(Box::new(error)));
    bar.finish_and_clear();
    let examined = examined?;
    match output.form() {
        Form::Json => output.json(&as_json(&examined))?,
        Form::Human => describe(&examined, &output)?,
    }
    if examined.problems().is_empty() {
        Ok(())
    } else {
        Err(CliError::CheckFailed("the data directory has problems"))
    }
}

fn describe(examined: &Examination, output: &Output) -> Result<(), CliError> {
    if let Ok(identity) = &examined.identity {
        output.line(format!("identity: {}", identity_text(identity)))?;
    }
    if let Some(standby) = &examined.standby {
        output.line(format!("identity: {}", standby_text(standby)))?;
    }
    if let Ok(log) = &examined.log {
        output.line(format!("log: {}", log_text(log)))?;
    }
    if let Ok(database) = &examined.database {
        output.line(format!("database: {}", database_text(database)))?;
    }
    let problems = examined.problems();
    for problem in &problems {
        output.line_in(Tone::Bad, &format!("problem: {problem}"))?;
    }
    if problems.is_empty() {
        output.line_in(Tone::Good, "nothing is wrong here")?;
    }
    Ok(())
}

fn identity_text(identity: &Identity) -> String {
    format!("node {} of cluster {}", identity.node_id, hex::encode(identity.cluster_id))
}

fn standby_text(standby: &Standby) -> String {
    match standby.reached {
        Some((timeline, record)) => {
            format!("a standby, at record {} of timeline {timeline}", grouped(record))
        }
        None => "a standby that has loaded no base".to_owned(),
    }
}

fn log_text(log: &Log) -> String {
    let entries = if log.first_index > log.last_index {
        format!("no entries, cut after {}", grouped(log.last_index))
    } else {
        format!("entries {} to {}", grouped(log.first_index), grouped(log.last_index))
    };
    let torn = if log.torn_bytes > 0 {
        format!(
            "; a crash interrupted a write of {}, which the next start cuts off",
            counted(log.torn_bytes, "byte")
        )
    } else {
        String::new()
    };
    format!("{entries} in {}, all checksums right{torn}", counted(log.segments as u64, "segment"))
}

fn database_text(database: &Database) -> String {
    format!(
        "{}, entry {} applied, last event id {}, as of {}, {}, digest {}",
        database.engine,
        grouped(database.applied_index),
        grouped(database.last_event_id),
        moment(database.clock_ms),
        counted(database.digest.rows, "row"),
        hex::encode(database.digest.hash),
    )
}

fn as_json(examined: &Examination) -> Value {
    let identity = examined.identity.as_ref().ok().map(|identity| {
        json!({
            "node_id": identity.node_id, "cluster_id": hex::encode(identity.cluster_id),
            "store_id": hex::encode(identity.store_id),
        })
    });
    let log = examined.log.as_ref().ok().map(|log| {
        json!({
            "segments": log.segments, "first_index": log.first_index, "last_index": log.last_index,
            "torn_bytes": log.torn_bytes,
        })
    });
    let database = examined.database.as_ref().ok().map(|database| {
        json!({
            "dir": database.dir.display().to_string(), "engine": database.engine,
            "applied_index": database.applied_index, "last_event_id": database.last_event_id,
            "clock_ms": database.clock_ms, "rows": database.digest.rows, "digest": hex::encode(database.digest.hash),
        })
    });
    let problems: Vec<String> = examined.problems().iter().map(ToString::to_string).collect();
    let standby = examined.standby.as_ref().map(|standby| {
        let (timeline, record) = standby.reached.unzip();
        json!({"timeline": timeline, "record": record})
    });
    json!({ "identity": identity, "standby": standby, "log": log, "database": database, "problems": problems })
}
