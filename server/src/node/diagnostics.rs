//! Gathers this node's part of `tidemark debug bundle`.

use std::{fs, path::Path, sync::Weak, time::Duration};

use tidemark_proto::v1::GetDiagnosticsResponse;
use tokio::time::timeout;

use super::resources::platform;
use crate::{
    api::Diagnostics,
    config::{Config, KEYS},
    metrics::Metrics,
    telemetry::stderr,
};

/// The metrics read the database, and the rest is needed most when that hangs.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// A URL may have credentials in any of its parts.
const SECRET_KEYS: [&str; 3] = ["cluster.id_token", "nats.url", "oidc.keys"];

pub(super) fn of(config: &Config, metrics: Weak<Metrics>) -> Diagnostics {
    let configuration = without_secrets(config);
    Box::new(move || {
        let (configuration, metrics) = (configuration.clone(), metrics.upgrade());
        Box::pin(async move {
            let text = async { timeout(METRICS_TIMEOUT, metrics?.text()).await.ok()?.ok() };
            let metrics = text.await.unwrap_or_else(|| "# The database was not read in time.\n".to_owned());
            GetDiagnosticsResponse { configuration, metrics, log: stderr::recent_lines(), threads: threads() }
        })
    })
}

fn without_secrets(config: &Config) -> String {
    let lines = KEYS.iter().filter_map(|key| {
        let value = (key.get)(config)?;
        Some(format!(
            "{} = {}\n",
            key.path,
            if SECRET_KEYS.contains(&key.path) { "(redacted)".into() } else { value }
        ))
    });
    lines.collect()
}

fn threads() -> String {
    let Some(proc) = platform::proc() else { return String::new() };
    fs::read_dir(proc.join("self/task"))
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|task| thread(&task.path()))
        .collect()
}

/// The fields are those of proc_pid_stat(5). Only a privileged process may read its kernel stacks.
fn thread(task: &Path) -> Option<String> {
    let read = |file| fs::read_to_string(task.join(file)).unwrap_or_default();
    let stat = read("stat");
    let (id_and_name, fields) = stat.rsplit_once(") ")?;
    let field = |number: usize| fields.split(' ').nth(number - 3);
    let (state, user, system) = (field(3)?, field(14)?, field(15)?);
    Some(format!(
        "{id_and_name}) state={state} user_ticks={user} system_ticks={system} wchan={}\n{}",
        read("wchan"),
        read("stack")
    ))
}
