//! Single nodes beside the suite's cluster.

use std::{fs, path::PathBuf};

use serde_json::{Value, json};
use tidemark_local_cluster::{Cluster, Scratch};

use super::{Error, unusable};
use crate::processes::servers::Servers;

pub(super) struct Bystanders {
    /// Another cluster. It allows few streams on a connection.
    other: (Cluster, Scratch),
    /// It has TLS.
    secure: (Cluster, Scratch),
    servers: Servers,
}

impl Bystanders {
    pub(super) async fn start(servers: &Servers) -> Result<Self, Error> {
        let other = servers.start(1, &["--limits-connection-calls=8"], &[]).await?;
        let mut bystanders = Self { other, secure: servers.prepare(1, &[])?, servers: servers.clone() };
        let files = [("CERTIFICATE", "127.0.0.1.pem"), ("KEY", "127.0.0.1.key")].map(|(name, file)| {
            (format!("TIDEMARK_TLS_{name}"), bystanders.certificates().join(file).display().to_string())
        });
        bystanders.secure.0.set_variables(1, files);
        bystanders.renew().await.map(|()| bystanders)
    }

    pub(super) fn other_address(&self) -> String {
        self.other.0.client_address(1)
    }

    /// The values that scenarios can name.
    pub(super) fn names(&self) -> [(&'static str, Value); 2] {
        let secure =
            json!({"address": self.secure.0.client_address(1), "ca": self.certificates().join("ca.pem")});
        [("other", json!({"address": self.other_address()})), ("secure", secure)]
    }

    /// Starts the node with TLS anew, with the certificate of a new authority in the same files. Clients wait for it.
    pub(super) async fn renew(&mut self) -> Result<(), Error> {
        self.secure.0.kill_all().await?;
        let directory = self.certificates();
        if directory.exists() {
            fs::remove_dir_all(&directory).map_err(|error| unusable(directory.display(), error))?;
        }
        self.servers
            .command(&["cert".to_owned(), format!("--dir={}", directory.display()), "127.0.0.1".to_owned()])
            .await?;
        Ok(self.secure.0.start(1)?)
    }

    pub(super) async fn end(mut self) -> Result<(), Error> {
        self.other.0.kill_all().await?;
        Ok(self.secure.0.kill_all().await?)
    }

    fn certificates(&self) -> PathBuf {
        self.secure.1.path().join("certificates")
    }
}
