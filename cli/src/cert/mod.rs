//! `tidemark cert`: creates a certificate authority and certificates for the nodes of a cluster and for its clients.

mod authority;
pub mod files;
mod renew;

use std::{
    io::ErrorKind,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{Args, Subcommand};
use serde_json::json;

use self::{
    authority::{CLIENTS, Ca, NODES},
    files::{CERTIFICATE_MODE, KEY_MODE, write_new},
};
use crate::{
    exit::{CliError, file_error},
    output::{Form, Output},
};

/// Creates TLS certificates for nodes, or for clients
///
/// The first run creates a certificate authority (ca.pem and ca.key); later runs reuse it. Each node needs ca.pem and
/// its own certificate and key. ca.key can sign certificates for new members, so keep it off the servers. Only renew
/// and rotate overwrite files. A node's certificate serves both for other nodes (peer_tls) and for clients (tls).
///
/// With --client another authority signs (clients-ca.pem and clients-ca.key), so that no client can pose as a node.
#[derive(Args, Debug)]
#[command(subcommand_negates_reqs = true, disable_help_subcommand = true)]
pub struct CertArgs {
    #[command(subcommand)]
    command: Option<CertCommand>,
    /// One argument per node: the host names and IP addresses at which other nodes reach it, separated by commas. The
    /// node's files are named after the first. A name may be a wildcard, such as *.example.org.
    #[arg(required_unless_present = "client", conflicts_with = "client", value_name = "HOST,…")]
    nodes: Vec<String>,
    /// Creates a certificate for a client of this name instead.
    #[arg(long, value_name = "NAME")]
    client: Option<String>,
    /// The directory for the files.
    #[arg(long, global = true, default_value = "certificates", value_name = "DIR")]
    dir: PathBuf,
    /// How long the certificates are valid.
    #[arg(long, global = true, default_value_t = 3650, value_parser = clap::value_parser!(u16).range(1..), value_name = "DAYS")]
    days: u16,
}

#[derive(Debug, Subcommand)]
enum CertCommand {
    /// Replaces certificates and their keys by new ones for the same names.
    Renew {
        /// File names without .pem, such as db1 or client-ben [default: all].
        names: Vec<String>,
    },
    /// Creates a new CA, and keeps the old one trusted until --finish.
    Rotate {
        /// Removes the old CA, once all certificates are renewed.
        #[arg(long)]
        finish: bool,
        /// Rotates the CA of clients instead of that of nodes.
        #[arg(long)]
        clients: bool,
    },
}

/// The files of one node.
struct Files {
    hosts: Vec<String>,
    certificate: PathBuf,
    key: PathBuf,
}

impl Files {
    fn of(dir: &Path, node: &str) -> Result<Self, CliError> {
        let hosts: Vec<String> = node.split(',').map(|host| host.trim().to_owned()).collect();
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        let is_name = |host: &str| !host.is_empty() && !host.starts_with('.') && host.bytes().all(fits);
        if !hosts
            .iter()
            .all(|host| is_name(host.strip_prefix("*.").unwrap_or(host)) || host.parse::<IpAddr>().is_ok())
        {
            return Err(CliError::Usage(
                "give each node as host names and IP addresses, without ports, for example db1,10.0.0.1",
            ));
        }
        let name = &hosts[0].replace('*', "wildcard");
        if [NODES, CLIENTS].contains(&&**name) {
            return Err(CliError::Usage(
                "ca is the name of the authority: put another name of the node first",
            ));
        }
        let (certificate, key) = (dir.join(format!("{name}.pem")), dir.join(format!("{name}.key")));
        Ok(Self { hosts, certificate, key })
    }
}

/// Runs the command.
pub fn run(args: &CertArgs, output: Output) -> Result<(), CliError> {
    let lifetime = Duration::from_secs(u64::from(args.days) * 86_400);
    match &args.command {
        Some(CertCommand::Renew { names }) => return renew::renew(&args.dir, names, lifetime, output),
        Some(CertCommand::Rotate { finish, clients }) => {
            let ca = Ca::open(&args.dir, if *clients { CLIENTS } else { NODES })?;
            return if *finish {
                renew::finish_rotation(&args.dir, &ca, output)
            } else {
                renew::rotate(ca, lifetime, output)
            };
        }
        None => {}
    }
    if let Some(name) = &args.client {
        return for_client(&args.dir, name, lifetime, output);
    }
    let nodes = args.nodes.iter().map(|node| Files::of(&args.dir, node));
    let nodes: Vec<Files> = nodes.collect::<Result<_, _>>()?;
    // All or nothing, as far as that can be known.
    for path in nodes.iter().flat_map(|node| [&node.certificate, &node.key]) {
        if path.exists() {
            return Err(file_error("write", path)(ErrorKind::AlreadyExists.into()));
        }
    }
    std::fs::create_dir_all(&args.dir).map_err(file_error("create", &args.dir))?;
    let (Ca { authority, certificate: ca, key: ca_key, .. }, lifetime) =
        Ca::for_issuing(&args.dir, NODES, lifetime)?;
    for node in &nodes {
        let issued = authority.issue(&node.hosts, lifetime).map_err(CliError::Certificate)?;
        write_new(&node.key, &issued.key, KEY_MODE)?;
        write_new(&node.certificate, &issued.certificate, CERTIFICATE_MODE)?;
    }
    match output.form() {
        Form::Json => output.json(&json!({
            "ca": ca, "ca_key": ca_key,
            "nodes": nodes.iter().map(|node| json!({
                "hosts": node.hosts, "certificate": node.certificate, "key": node.key,
            })).collect::<Vec<_>>(),
        })),
        Form::Human => {
            for node in &nodes {
                output.line(format!(
                    "{}: tidemark server --peer-tls-ca {} --peer-tls-certificate {} --peer-tls-key {} …",
                    node.hosts.join(", "),
                    ca.display(),
                    node.certificate.display(),
                    node.key.display()
                ))?;
            }
            output
                .line("for clients, give each node its two files also as --tls-certificate and --tls-key")?;
            output.line(format!(
                "{} can sign certificates for new members: keep it away from the servers",
                ca_key.display()
            ))
        }
    }
}

fn for_client(dir: &Path, name: &str, lifetime: Duration, output: Output) -> Result<(), CliError> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
    if name.is_empty() || !name.bytes().all(fits) {
        return Err(CliError::Usage("the name of a client has letters, digits and _ . @ - only"));
    }
    let [certificate, key] = ["pem", "key"].map(|ending| dir.join(format!("client-{name}.{ending}")));
    if let Some(path) = [&certificate, &key].into_iter().find(|path| path.exists()) {
        return Err(file_error("write", path)(ErrorKind::AlreadyExists.into()));
    }
    std::fs::create_dir_all(dir).map_err(file_error("create", dir))?;
    let (Ca { authority, certificate: ca, key: ca_key, .. }, lifetime) =
        Ca::for_issuing(dir, CLIENTS, lifetime)?;
    let issued = authority.issue_for_client(name, lifetime).map_err(CliError::Certificate)?;
    write_new(&key, &issued.key, KEY_MODE)?;
    write_new(&certificate, &issued.certificate, CERTIFICATE_MODE)?;
    let identity = format!("certificate:{name}");
    let steps = format!(
        "nodes:   tidemark server --tls-client-ca {} …\nuser:    tidemark user change {name} --identity {identity}\n\
         client:  tidemark whoami --client-certificate {} --client-key {}",
        ca.display(),
        certificate.display(),
        key.display()
    );
    output.result(
        &json!({"ca": ca, "ca_key": ca_key, "certificate": certificate, "key": key, "identity": identity}),
        steps,
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn make(dir: &Path, nodes: &[&str]) -> Result<(), CliError> {
        let nodes = nodes.iter().map(|node| (*node).to_owned()).collect();
        run(
            &CertArgs { command: None, nodes, client: None, dir: dir.to_owned(), days: 2 },
            Output::new(Form::Json),
        )
    }

    #[test]
    fn keys_are_readable_by_their_owner_only() {
        let dir = tempfile::tempdir().unwrap();
        make(dir.path(), &["db1,10.0.0.1", "::1"]).unwrap();
        for (name, mode) in [("ca.pem", 0o644), ("ca.key", 0o600), ("db1.key", 0o600), ("::1.key", 0o600)] {
            let found = std::fs::metadata(dir.path().join(name)).unwrap().permissions().mode() & 0o777;
            assert_eq!(found & !mode, 0, "{name} has mode {found:o}");
        }
    }

    #[test]
    fn nothing_is_overwritten_and_the_authority_is_used_again() {
        let dir = tempfile::tempdir().unwrap();
        let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();
        make(dir.path(), &["db1"]).unwrap();
        let (ca, key) = (read("ca.pem"), read("db1.key"));
        assert!(make(dir.path(), &["db2", "db1"]).unwrap_err().to_string().contains("db1.pem"));
        assert!(!dir.path().join("db2.pem").exists(), "a part of it was done");
        make(dir.path(), &["db2"]).unwrap();
        assert_eq!((read("ca.pem"), read("db1.key")), (ca, key));
    }

    #[test]
    fn an_authority_whose_key_is_elsewhere_is_not_replaced() {
        let dir = tempfile::tempdir().unwrap();
        make(dir.path(), &["db1"]).unwrap();
        std::fs::remove_file(dir.path().join("ca.key")).unwrap();
        assert!(make(dir.path(), &["db2"]).unwrap_err().to_string().contains("ca.pem"));
    }

    #[test]
    fn names_that_are_no_hosts_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        for node in ["", "../x", "db1:7401", "ca", "db 1", "db1,,db2"] {
            assert!(matches!(make(dir.path(), &[node]), Err(CliError::Usage(_))), "{node:?}");
        }
    }
}
