//! `tidemark access`: shows and sets whether callers are refused.

use std::time::{Duration, SystemTime};

use clap::{Subcommand, ValueEnum};
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{AccessMode, AuditLevel, ListRefusalsResponse, NodeAccess, Refusal};

use crate::{
    arguments::time::timestamp,
    exit::CliError,
    output::{Form, Output, Table, Tone, counted, duration_ms, grouped, or_dash, warn},
};

/// What clients call by themselves, several times for each call of a program.
const DISCOVERY: [&str; 3] = ["Cluster.GetClusterInfo", "EventStore.GetServerInfo", "EventStore.Ping"];

/// `enforce` asks first if somebody would have been refused within this time.
const RECENT: Duration = Duration::from_secs(3_600);

/// Secures a cluster step by step: open, reported, enforced
///
/// See docs/operations/security.md.
#[derive(Subcommand, Debug)]
pub enum AccessCommand {
    /// Shows the mode, what each node encrypts, and who was or would have been refused in the last 24 hours.
    Status,
    /// Lets everybody through, and lists those who lack credentials or permissions.
    Report,
    /// Refuses those who lack credentials or permissions.
    Enforce {
        /// Also if somebody would have been refused within the last hour, or that is not known.
        #[arg(long)]
        yes: bool,
    },
    /// Lets everybody through. A node that can be reached from outside goes on to enforce unless it has `insecure`.
    Open,
    /// Sets what the audit records.
    Audit {
        #[arg(value_enum)]
        level: Level,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Level {
    /// Changes of boundaries, users, roles and tokens.
    Catalog,
    /// Also all other changes, refusals and failed logins.
    Changes,
    /// Also who used which permission, by the minute.
    Use,
}

pub(super) fn name(mode: AccessMode) -> String {
    mode.as_str_name().trim_start_matches("ACCESS_MODE_").to_lowercase()
}

fn level_name(level: AuditLevel) -> String {
    level.as_str_name().trim_start_matches("AUDIT_LEVEL_").to_lowercase()
}

pub(super) fn explained(mode: AccessMode) -> String {
    let meaning = match mode {
        AccessMode::Open | AccessMode::Unspecified => "nobody is refused",
        AccessMode::Reported => "nobody is refused yet",
        AccessMode::Enforced => "callers need credentials and permissions",
    };
    format!("{}: {meaning}", name(mode))
}

/// Runs the command.
pub async fn run(client: &Client, command: AccessCommand, output: Output) -> Result<(), CliError> {
    let (mode, audit) = match command {
        AccessCommand::Status => return status(client, output).await,
        AccessCommand::Report => (AccessMode::Reported, AuditLevel::Unspecified),
        AccessCommand::Open => (AccessMode::Open, AuditLevel::Unspecified),
        AccessCommand::Enforce { yes } => {
            if !yes {
                check_nobody_is_locked_out(client)
                    .await
                    .map_err(|error| error.advise("nothing was changed; --yes enforces anyway"))?;
            }
            (AccessMode::Enforced, AuditLevel::Unspecified)
        }
        AccessCommand::Audit { level: Level::Catalog } => (AccessMode::Unspecified, AuditLevel::Catalog),
        AccessCommand::Audit { level: Level::Changes } => (AccessMode::Unspecified, AuditLevel::Changes),
        AccessCommand::Audit { level: Level::Use } => (AccessMode::Unspecified, AuditLevel::Use),
    };
    let now = client.set_access(mode, audit).await?;
    let (audit, json) =
        (level_name(now.audit()), json!({"mode": name(now.mode()), "audit": level_name(now.audit())}));
    output.result(&json, format!("access is {}; the level of audit is {audit}", explained(now.mode())))?;
    let nodes = client.get_access().await?.nodes;
    for node in nodes.iter().filter(|node| mode == AccessMode::Enforced && node.members_in_clear) {
        warn(format!(
            "node {} takes members without certificates, and a member gets all data: set peer_tls",
            node.node_id
        ));
    }
    Ok(())
}

async fn check_nobody_is_locked_out(client: &Client) -> Result<(), CliError> {
    let ListRefusalsResponse { refusals, unanswered } = client.list_refusals().await?;
    let mut recent: Vec<_> =
        refusals.iter().filter(|refusal| refusal.let_through && age(refusal) < RECENT).collect();
    if recent.iter().any(|refusal| !DISCOVERY.contains(&&*refusal.rpc)) {
        recent.retain(|refusal| !DISCOVERY.contains(&&*refusal.rpc));
    }
    match (recent.first(), unanswered.first()) {
        (Some(Refusal { caller, host, rpc, .. }), _) => Err(CliError::Refused(format!(
            "{} would have been refused, the latest {rpc} by {caller} from {host}, within the last hour: see `tidemark access status`",
            counted(recent.iter().map(|refusal| refusal.count).sum(), "call")
        ))),
        (None, Some(node)) => Err(CliError::Refused(format!(
            "node {} does not say whom it would refuse: {}",
            node.node_id, node.problem
        ))),
        (None, None) => Ok(()),
    }
}

async fn status(client: &Client, output: Output) -> Result<(), CliError> {
    let (access, ListRefusalsResponse { refusals, unanswered }) =
        tokio::try_join!(client.get_access(), client.list_refusals())?;
    for node in &unanswered {
        warn(format!("node {} does not respond: {}", node.node_id, node.problem));
    }
    if output.form() == Form::Json {
        return output.json(&json!({
            "mode": name(access.mode()), "audit": level_name(access.audit()),
            "nodes": access.nodes.iter().map(node_json).collect::<Vec<_>>(),
            "refusals": refusals.iter().map(refusal_json).collect::<Vec<_>>(),
            "unanswered": unanswered.iter().map(|node| node.node_id).collect::<Vec<_>>(),
        }));
    }
    let by_themselves =
        access.mode() != AccessMode::Enforced && access.nodes.iter().any(|node| node.enforces);
    output.line(format!(
        "mode   {}{}",
        explained(access.mode()),
        if by_themselves { ", except by the nodes that enforce" } else { "" }
    ))?;
    output.line(format!("audit  {}\n", level_name(access.audit())))?;
    let mut table = Table::new(["node", "enforces", "clients", "members"]);
    for node in &access.nodes {
        let (clients, members) = (
            transport(node.clients_encrypted, node.clients_in_clear),
            transport(node.members_encrypted, node.members_in_clear),
        );
        table.row(
            [&*node.node_id.to_string(), if node.enforces { "yes" } else { "no" }, clients, members]
                .map(str::to_owned),
        );
    }
    table.print(&output)?;
    output.line("")?;
    if refusals.is_empty() {
        return match access.mode() {
            AccessMode::Open if !by_themselves => {
                output.line("`tidemark access report` lists who would be refused")
            }
            _ => output.line_in(Tone::Good, "in the last 24 hours nobody was refused or would have been"),
        };
    }
    let mut table =
        Table::new(["last", "times", "node", "from", "caller", "call", "boundary", "why", "refused"])
            .numeric([1, 2]);
    for refusal in refusals {
        let last = format!("{} ago", duration_ms(age(&refusal).as_millis() as u64));
        let Refusal { count, node_id, host, caller, rpc, boundary, why, let_through, .. } = refusal;
        let refused = if let_through { "not yet" } else { "yes" }.to_owned();
        table.row([
            last,
            grouped(count),
            node_id.to_string(),
            host,
            caller,
            rpc,
            or_dash(boundary),
            why,
            refused,
        ]);
    }
    table.print(&output)
}

fn transport(is_encrypted: bool, is_in_clear: bool) -> &'static str {
    match (is_encrypted, is_in_clear) {
        (true, true) => "TLS and plain text",
        (true, false) => "TLS",
        (false, true) => "plain text",
        (false, false) => "-",
    }
}

fn age(refusal: &Refusal) -> Duration {
    let at = SystemTime::try_from(refusal.last_at.unwrap_or_default()).ok();
    at.and_then(|at| at.elapsed().ok()).unwrap_or_default()
}

fn node_json(node: &NodeAccess) -> Value {
    json!({
        "node_id": node.node_id, "enforces": node.enforces, "clients_encrypted": node.clients_encrypted,
        "clients_in_clear": node.clients_in_clear, "members_encrypted": node.members_encrypted, "members_in_clear": node.members_in_clear,
    })
}

fn refusal_json(refusal: &Refusal) -> Value {
    json!({
        "node_id": refusal.node_id, "rpc": refusal.rpc, "boundary": refusal.boundary, "caller": refusal.caller, "host": refusal.host,
        "why": refusal.why, "count": refusal.count, "last_at": refusal.last_at.as_ref().map(timestamp), "let_through": refusal.let_through,
    })
}
