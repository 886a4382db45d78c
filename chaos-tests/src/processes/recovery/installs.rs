//! A node is killed at many points of the install of a snapshot: it has the old state or the new one, and catches up.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;
use tidemark_client::{Client, SaveRequest, v1::MemberInfo};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{Args, Error, SMALL_LOG, STORED, compare, event, store, until_member};
use crate::processes::{
    servers::{PATIENCE, client_of_all, follower, say},
    writers::filling::fill,
};

/// Between two looks at the files of the node: some of these moments are short.
const LOOK: Duration = Duration::from_millis(1);

/// Events saved between two checks whether the log is purged.
const SOME: u64 = 20_000;

/// When the node is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Moment {
    /// The new database has this part of the old one's size, in percent.
    Receiving(u64),
    /// The new database is complete, and the pointer still names the old one.
    Received,
    /// The pointer names the new one.
    Switched,
    /// The node goes on with it.
    Installed,
}

const MOMENTS: [Moment; 10] = [
    Moment::Receiving(1),
    Moment::Receiving(15),
    Moment::Receiving(30),
    Moment::Receiving(45),
    Moment::Receiving(60),
    Moment::Receiving(75),
    Moment::Receiving(90),
    Moment::Received,
    Moment::Switched,
    Moment::Installed,
];

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &SMALL_LOG, &[STORED]).await?;
    let client = client_of_all(&cluster).await?;
    store(&client, args.events).await?;
    let node = follower(&cluster).await?;
    let mut problems = Vec::new();
    for moment in MOMENTS {
        let before = stop_until_purged(args, &mut cluster, &client, node).await?;
        let files = Files::of(&cluster, node)?;
        cluster.start(node)?;
        let seen = files.until(moment).await?;
        cluster.kill(node).await?;
        let after = examine(args, &cluster, node).await;
        let found = match &after {
            Ok(after) if after.database == before.database => "the old state",
            Ok(after) if after.applied > before.logged => "the new state",
            Ok(after) if after.applied > before.applied => "the old state and what its log held",
            Ok(after) => {
                let (had, has) = (&before.database, &after.database);
                problems.push(format!("installs: killed at {seen}, it had {had} and has {has}"));
                "another state"
            }
            Err(error) => {
                problems.push(format!("installs: killed at {seen}: {error}"));
                "damage"
            }
        };
        let began = Instant::now();
        cluster.start(node)?;
        cluster.wait_ready(node, PATIENCE).await?;
        // Entries are large here, and a digest that is asked for while a snapshot arrives is never made by its receiver.
        let has_all = |member: &MemberInfo| member.reachable && member.lag_entries == 0;
        until_member(&client, node, "catches up", has_all).await?;
        let took = began.elapsed().as_secs_f64();
        say(&format!("installs: killed at {seen}: it had {found} and caught up in {took:.1} s"));
        problems.extend(compare("installs", &client).await?);
    }
    cluster.kill_all().await?;
    Ok(problems)
}

/// Stops the node until the others have purged their logs past its last entry. Returns its state.
async fn stop_until_purged(
    args: &Args,
    cluster: &mut Cluster,
    client: &Client,
    node: u64,
) -> Result<State, Error> {
    cluster.stop(node, PATIENCE).await?;
    let state = examine(args, cluster, node).await?;
    let logged = state.logged;
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let info = client.cluster_info().await?;
        let others = info.members.iter().filter(|member| member.node_id != node);
        if others.clone().all(|member| member.first_log_index > logged + 1) {
            return Ok(state);
        }
        let save = |numbers: std::ops::Range<u64>| {
            SaveRequest::new(STORED).events(numbers.map(|number| event(number, 3)))
        };
        fill(client, SOME, save).await?;
    }
    Err(Error::Late { what: format!("a purge of the log past entry {logged}"), patience: PATIENCE })
}

/// What `tidemark doctor` says of a node that does not run.
struct State {
    database: Value,
    /// The last entry that is in the database.
    applied: u64,
    /// The last entry of the log, which the database may yet lack.
    logged: u64,
}

async fn examine(args: &Args, cluster: &Cluster, node: u64) -> Result<State, Error> {
    let directory = cluster.data_dir(node).display().to_string();
    let said = args.servers.command(&["doctor".to_owned(), directory, "--json".to_owned()]).await?;
    let mut examined: Value = serde_json::from_str(&said).unwrap_or_default();
    let index = |value: &Value| value.as_u64().unwrap_or(0);
    let (applied, logged) =
        (index(&examined["database"]["applied_index"]), index(&examined["log"]["last_index"]));
    Ok(State { database: examined["database"].take(), applied, logged: logged.max(applied) })
}

/// The files of a node that will get a snapshot.
struct Files {
    databases: PathBuf,
    /// What the pointer says.
    old: String,
    /// Where the snapshot goes. The database before the old one may still be there, until the node starts.
    new: PathBuf,
    old_bytes: u64,
    log: PathBuf,
    /// Of the log, so far.
    log_bytes: u64,
}

impl Files {
    fn of(cluster: &Cluster, node: u64) -> Result<Self, Error> {
        let (databases, log) = (cluster.data_dir(node).join("kv"), cluster.log_path(node));
        let old = pointer(&databases);
        let old_bytes = size(&databases.join(&old));
        let number = old.trim_start_matches("db-").parse::<u64>().unwrap_or_default();
        let new = databases.join(format!("db-{}", number + 1));
        let log_bytes = size(&log);
        Ok(Self { databases, old, new, old_bytes, log, log_bytes })
    }

    /// Waits until it is time, or too late, and gives what there is to see then.
    async fn until(&self, moment: Moment) -> Result<String, Error> {
        let began = Instant::now();
        while began.elapsed() < PATIENCE {
            let received = 100 * size(&self.new) / self.old_bytes.max(1);
            let is_switched = pointer(&self.databases) != self.old;
            let is_time = match moment {
                Moment::Receiving(percent) => is_switched || received >= percent,
                Moment::Received => is_switched || self.says("received a snapshot"),
                Moment::Switched => is_switched,
                Moment::Installed => self.says("installed a snapshot"),
            };
            if is_time {
                let pointed = if is_switched { "new" } else { "old" };
                return Ok(format!(
                    "{moment:?} ({received} % there, the pointer names the {pointed} database)"
                ));
            }
            sleep(LOOK).await;
        }
        Err(Error::Late { what: format!("{moment:?} of a snapshot"), patience: PATIENCE })
    }

    /// Whether the node has logged this since its start.
    fn says(&self, words: &str) -> bool {
        let log = fs::read(&self.log).unwrap_or_default();
        let new = log.get(self.log_bytes as usize..).unwrap_or_default();
        String::from_utf8_lossy(new).contains(words)
    }
}

/// The name of the database in use.
fn pointer(databases: &Path) -> String {
    fs::read_to_string(databases.join("CURRENT")).unwrap_or_default().trim_end().to_owned()
}

/// Of a file, or of everything in a directory; what is removed meanwhile has none.
fn size(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.len()),
    }
}
