//! The processes of one cluster: their addresses and flags, and how they start and stop.

mod readiness;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    net::{IpAddr, Ipv4Addr},
    path::PathBuf,
    process::{ExitStatus, Stdio},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::{
    process::{Child, Command},
    time::timeout,
};

use crate::{error::ProcessError, ports::ReservedPort};

/// What the processes have in common.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The `tidemark` binary.
    pub program: PathBuf,
    /// Where data directories and logs go; one subdirectory per node.
    pub directory: PathBuf,
    /// The number of nodes; their ids start at 1.
    pub nodes: u64,
    /// More arguments for `tidemark server`, for example `--engine sqlite`.
    pub arguments: Vec<String>,
}

/// Where a node runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// Where the others and clients reach it.
    pub address: IpAddr,
    /// A command and its arguments that start the server on this host; the server's command line is appended. The
    /// launcher must `exec` the server, so that signals reach it. Empty: the server starts directly.
    pub launcher: Vec<String>,
}

impl Default for Host {
    fn default() -> Self {
        Self { address: Ipv4Addr::LOCALHOST.into(), launcher: Vec::new() }
    }
}

struct NodeProcess {
    /// The node joins later and is not an initial member.
    joins: bool,
    /// Overrides the cluster's binary for this node.
    program: Option<PathBuf>,
    host: Host,
    client_port: ReservedPort,
    peer_port: ReservedPort,
    metrics_port: Option<ReservedPort>,
    /// They replace the cluster's flags of the same names.
    flags: Vec<String>,
    variables: Vec<(String, String)>,
    child: Option<Child>,
}

impl NodeProcess {
    fn new(joins: bool) -> Result<Self, ProcessError> {
        Ok(Self {
            joins,
            program: None,
            host: Host::default(),
            client_port: reserve_port()?,
            peer_port: reserve_port()?,
            metrics_port: None,
            flags: Vec::new(),
            variables: Vec::new(),
            child: None,
        })
    }

    fn peer_address(&self) -> String {
        format!("{}:{}", self.host.address, self.peer_port)
    }
}

/// The processes of one cluster.
pub struct Cluster {
    options: ClusterOptions,
    nodes: BTreeMap<u64, NodeProcess>,
    /// The value of `--initial-members`. It stays the same at every start, even after a founder has left.
    initial_members: Option<String>,
    last_id: u64,
    joins_at_peer_addresses: bool,
    serves_metrics: bool,
    /// Counts the starts of nodes, if they alternate their threads.
    turn: Option<u64>,
}

impl Cluster {
    /// Chooses ports and prepares the directory; starts nothing.
    pub fn new(options: ClusterOptions) -> Result<Self, ProcessError> {
        fs::create_dir_all(&options.directory)
            .map_err(|source| ProcessError::Prepare { path: options.directory.clone(), source })?;
        let nodes = (1..=options.nodes)
            .map(|id| Ok((id, NodeProcess::new(false)?)))
            .collect::<Result<_, ProcessError>>()?;
        Ok(Self {
            nodes,
            initial_members: None,
            last_id: options.nodes,
            joins_at_peer_addresses: false,
            serves_metrics: false,
            turn: None,
            options,
        })
    }

    /// Adds a node that joins the others when it starts, and returns its id: the cluster assigns ids in order.
    pub fn add(&mut self, host: Host) -> Result<u64, ProcessError> {
        let metrics_port = self.serves_metrics.then(reserve_port).transpose()?;
        let node = NodeProcess { host, metrics_port, ..NodeProcess::new(true)? };
        self.last_id += 1;
        self.nodes.insert(self.last_id, node);
        Ok(self.last_id)
    }

    /// New nodes join at an address for members, as they must where those have certificates or enforce access.
    pub fn join_at_peer_addresses(&mut self) {
        self.joins_at_peer_addresses = true;
    }

    /// Gives every node an [address for metrics and probes](Self::metrics_address), from its next start on.
    pub fn serve_metrics(&mut self) -> Result<(), ProcessError> {
        self.serves_metrics = true;
        for node in self.nodes.values_mut().filter(|node| node.metrics_port.is_none()) {
            node.metrics_port = Some(reserve_port()?);
        }
        Ok(())
    }

    /// `host:port` of a node's `/metrics`, `/livez` and `/readyz`. Nothing before [`serve_metrics`](Self::serve_metrics).
    pub fn metrics_address(&self, id: u64) -> Option<String> {
        let node = self.node(id);
        node.metrics_port.as_ref().map(|port| format!("{}:{port}", node.host.address))
    }

    /// From now on, each node that starts gets the other [arrangement of threads](crate::threads_in_turn) than the one before.
    pub fn alternate_threads(&mut self) {
        static CLUSTERS: AtomicU64 = AtomicU64::new(0);
        self.turn = Some(CLUSTERS.fetch_add(1, Ordering::Relaxed));
    }

    /// Records that the cluster has assigned all ids up to this one.
    pub fn skip_ids_to(&mut self, id: u64) {
        self.last_id = self.last_id.max(id);
    }

    /// Kills a node that is no longer a member, and forgets it.
    pub async fn remove(&mut self, id: u64) -> Result<(), ProcessError> {
        self.kill(id).await?;
        self.nodes.remove(&id);
        Ok(())
    }

    /// All nodes, running or not.
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// Lets nodes run elsewhere than on loopback. For nodes that were never started.
    pub fn set_host(&mut self, id: u64, host: Host) {
        self.node_mut(id).host = host;
    }

    /// The flags for a node's data directory, identity and engine; `tidemark restore` takes them too.
    pub fn data_flags(&mut self, id: u64) -> Vec<String> {
        let node = self.node(id);
        let mut flags = vec![format!("--data-dir={}", self.data_dir(id).display())];
        if node.joins {
            let listen = node.peer_address();
            let others = || self.nodes.iter().filter(move |(other, _)| **other != id);
            let running = others().find(|(_, other)| other.child.is_some());
            let (member, other) = running.or_else(|| others().next()).expect("a node joins others");
            let address = if self.joins_at_peer_addresses {
                other.peer_address()
            } else {
                self.client_address(*member)
            };
            flags.push(format!("--join={address}"));
            flags.push(format!("--peer-listen={listen}"));
        } else {
            let members = self.initial_members.get_or_insert_with(|| initial_members(&self.nodes));
            flags.extend([format!("--node-id={id}"), format!("--initial-members={members}")]);
        }
        flags.push(format!("--id-token={}", self.options.directory.display()));
        let own = &self.node(id).flags;
        let is_replaced = |common: &String| own.iter().any(|flag| flag_name(flag) == flag_name(common));
        flags.extend(self.options.arguments.iter().filter(|common| !is_replaced(common)).chain(own).cloned());
        flags
    }

    /// `host:port` at which the other members call a node.
    pub fn peer_address(&self, id: u64) -> String {
        self.node(id).peer_address()
    }

    /// Gives a node another `tidemark` binary than the others, from its next start on.
    pub fn set_program(&mut self, id: u64, program: PathBuf) {
        self.node_mut(id).program = Some(program);
    }

    /// Gives a node flags of its own, from its next start on. Each has the form `--name=value`, and replaces a flag of that
    /// form and name among the cluster's arguments.
    pub fn set_flags(&mut self, id: u64, flags: impl IntoIterator<Item = String>) {
        self.node_mut(id).flags = flags.into_iter().collect();
    }

    /// Gives a node environment variables beside those of this process, from its next start on.
    pub fn set_variables(&mut self, id: u64, variables: impl IntoIterator<Item = (String, String)>) {
        self.node_mut(id).variables = variables.into_iter().collect();
    }

    /// Starts a node that is not running.
    pub fn start(&mut self, id: u64) -> Result<(), ProcessError> {
        let log_path = self.log_path(id);
        let open = || File::options().create(true).append(true).open(&log_path);
        let log = open().map_err(|source| ProcessError::Prepare { path: log_path.clone(), source })?;
        let data_flags = self.data_flags(id);
        let launcher = &self.node(id).host.launcher;
        let server = self.node(id).program.as_ref().unwrap_or(&self.options.program).clone();
        let program = launcher.first().map_or_else(|| server.clone(), PathBuf::from);
        let mut command = Command::new(&program);
        if !launcher.is_empty() {
            command.args(&launcher[1..]).arg(&server);
        }
        command
            .arg("server")
            .args(["--listen", &self.client_address(id)])
            .arg("--stop-with-stdin")
            .args(self.metrics_address(id).map(|address| format!("--metrics-listen={address}")))
            .args(data_flags)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true);
        // Ports, engine and the like come from the arguments; a variable of the parent's shell must not change them.
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("TIDEMARK_") {
                command.env_remove(&name);
            }
        }
        self.turn = self.turn.map(|turn| turn + 1);
        if let Some((raft, runtime)) = self.turn.map(crate::threads_in_turn) {
            command.env("TIDEMARK_SERVER_RAFT_THREADS", raft.to_string());
            command.env("TIDEMARK_SERVER_RUNTIME_THREADS", runtime.to_string());
        }
        command.envs(self.node(id).variables.iter().map(|(name, value)| (name, value)));
        let child = command.spawn().map_err(|source| ProcessError::Spawn { program, source })?;
        self.node_mut(id).child = Some(child);
        Ok(())
    }

    /// Starts all nodes and waits until they have a leader, at most for `patience`.
    pub async fn start_all(&mut self, patience: Duration) -> Result<u64, ProcessError> {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        ids.iter().try_for_each(|id| self.start(*id))?;
        for id in ids {
            self.wait_ready(id, patience).await?;
        }
        self.wait_leader(patience).await
    }

    /// Kills a node with SIGKILL and waits until it is gone. Nothing happens when it is not running.
    pub async fn kill(&mut self, id: u64) -> Result<(), ProcessError> {
        self.send_kill(id)?;
        let Some(mut child) = self.node_mut(id).child.take() else { return Ok(()) };
        child.wait().await.map(drop).map_err(|source| ProcessError::Stop { id, source })
    }

    /// Sends SIGKILL to a node, and does not wait.
    fn send_kill(&mut self, id: u64) -> Result<(), ProcessError> {
        // One that has ended by itself cannot be killed any more.
        if self.ended(id)?.is_some() {
            return Ok(());
        }
        let killed = self.node_mut(id).child.as_mut().map_or(Ok(()), Child::start_kill);
        killed.map_err(|source| ProcessError::Stop { id, source })
    }

    /// Sends SIGKILL to all nodes, without waiting for any: they end at the same moment.
    pub fn send_kill_all(&mut self) -> Result<(), ProcessError> {
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        ids.iter().try_for_each(|id| self.send_kill(*id))
    }

    /// Asks a node to stop by closing its standard input, and waits until it has, at most for `patience`; then it is
    /// killed. Nothing happens when it is not running.
    pub async fn stop(&mut self, id: u64, patience: Duration) -> Result<Option<ExitStatus>, ProcessError> {
        let Some(mut child) = self.node_mut(id).child.take() else { return Ok(None) };
        drop(child.stdin.take());
        let failed = |source| ProcessError::Stop { id, source };
        match timeout(patience, child.wait()).await {
            Ok(status) => status.map(Some).map_err(failed),
            Err(_elapsed) => {
                child.kill().await.map_err(failed)?;
                child.wait().await.map(Some).map_err(failed)
            }
        }
    }

    /// Kills all nodes at once and waits until they are gone. Dropping the cluster does the same without waiting.
    pub async fn kill_all(&mut self) -> Result<(), ProcessError> {
        self.send_kill_all()?;
        let ids: Vec<u64> = self.nodes.keys().copied().collect();
        for id in ids {
            self.kill(id).await?;
        }
        Ok(())
    }

    /// Ids of the nodes that were started and not stopped by us.
    pub fn running(&self) -> Vec<u64> {
        self.nodes.iter().filter(|(_, node)| node.child.is_some()).map(|(id, _)| *id).collect()
    }

    /// The process id of a running node.
    pub fn pid(&self, id: u64) -> Option<u32> {
        self.nodes.get(&id)?.child.as_ref()?.id()
    }

    /// Where clients reach a node, running or not.
    pub fn client_address(&self, id: u64) -> String {
        let node = self.node(id);
        format!("{}:{}", node.host.address, node.client_port)
    }

    /// The client addresses of all nodes.
    pub fn client_addresses(&self) -> Vec<String> {
        self.nodes.keys().map(|id| self.client_address(*id)).collect()
    }

    /// The data directory of a node. The node creates it if it is missing.
    pub fn data_dir(&self, id: u64) -> PathBuf {
        self.options.directory.join(format!("node-{id}"))
    }

    /// The file that has what a node wrote to standard error, over all its starts.
    pub fn log_path(&self, id: u64) -> PathBuf {
        self.options.directory.join(format!("node-{id}.log"))
    }

    /// The exit status of a node that ended by itself.
    pub fn ended(&mut self, id: u64) -> Result<Option<ExitStatus>, ProcessError> {
        match &mut self.node_mut(id).child {
            Some(child) => child.try_wait().map_err(|source| ProcessError::Stop { id, source }),
            None => Ok(None),
        }
    }

    #[track_caller]
    fn node(&self, id: u64) -> &NodeProcess {
        self.nodes.get(&id).expect("callers name nodes of this cluster")
    }

    #[track_caller]
    fn node_mut(&mut self, id: u64) -> &mut NodeProcess {
        self.nodes.get_mut(&id).expect("callers name nodes of this cluster")
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").field("options", &self.options).field("running", &self.running()).finish()
    }
}

fn reserve_port() -> Result<ReservedPort, ProcessError> {
    ReservedPort::new().map_err(|_| ProcessError::NoPort)
}

fn flag_name(flag: &str) -> &str {
    flag.split_once('=').map_or(flag, |(name, _value)| name)
}

fn initial_members(nodes: &BTreeMap<u64, NodeProcess>) -> String {
    let founders = nodes.iter().filter(|(_, node)| !node.joins);
    founders.map(|(id, node)| format!("{id}={}", node.peer_address())).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_and_addresses_do_not_share_ports() {
        let directory = tempfile::tempdir().unwrap();
        let options = ClusterOptions {
            program: "tidemark".into(),
            directory: directory.path().join("cluster"),
            nodes: 3,
            arguments: Vec::new(),
        };
        let cluster = Cluster::new(options).unwrap();
        let members = initial_members(&cluster.nodes);
        let mut ports: Vec<&str> =
            members.split(',').map(|member| member.rsplit_once(':').unwrap().1).collect();
        let clients = cluster.client_addresses();
        ports.extend(clients.iter().map(|address| address.rsplit_once(':').unwrap().1));
        ports.sort_unstable();
        ports.dedup();
        assert_eq!((ports.len(), cluster.running()), (6, vec![]));
    }

    #[test]
    fn a_node_that_joins_is_no_initial_member() {
        let directory = tempfile::tempdir().unwrap();
        let options = ClusterOptions {
            program: "tidemark".into(),
            directory: directory.path().to_owned(),
            nodes: 3,
            arguments: Vec::new(),
        };
        let mut cluster = Cluster::new(options).unwrap();
        let members = initial_members(&cluster.nodes);
        assert_eq!(cluster.add(Host::default()).unwrap(), 4);
        assert_eq!(initial_members(&cluster.nodes), members);
        let mut has = |id, flag: &str| cluster.data_flags(id).iter().any(|given| given.starts_with(flag));
        assert!(has(3, "--node-id=3") && !has(3, "--join="));
        assert!(has(4, "--join=") && has(4, "--peer-listen=") && !has(4, "--node-id="));
    }

    #[test]
    fn a_flag_of_one_node_replaces_that_of_the_cluster() {
        let directory = tempfile::tempdir().unwrap();
        let options = ClusterOptions {
            program: "tidemark".into(),
            directory: directory.path().to_owned(),
            nodes: 2,
            arguments: vec!["--raft-heartbeat-ms=50".to_owned(), "--insecure".to_owned()],
        };
        let mut cluster = Cluster::new(options).unwrap();
        cluster.set_flags(1, ["--raft-heartbeat-ms=70".to_owned()]);
        assert_eq!(cluster.data_flags(1)[4..], ["--insecure", "--raft-heartbeat-ms=70"]);
        assert_eq!(cluster.data_flags(2)[4..], ["--raft-heartbeat-ms=50", "--insecure"]);
    }

    #[tokio::test]
    async fn a_program_that_ends_at_once_is_reported_with_its_log() {
        let directory = tempfile::tempdir().unwrap();
        // A shell takes `server` for a script, finds none, and says so.
        let program = PathBuf::from("/bin/sh");
        let options = ClusterOptions {
            program,
            directory: directory.path().to_owned(),
            nodes: 1,
            arguments: Vec::new(),
        };
        let mut cluster = Cluster::new(options).unwrap();
        cluster.start(1).unwrap();
        let error = cluster.wait_ready(1, Duration::from_secs(60)).await.unwrap_err();
        assert!(
            matches!(&error, ProcessError::Ended { id: 1, log, .. } if log.contains("server")),
            "{error}"
        );
    }
}
