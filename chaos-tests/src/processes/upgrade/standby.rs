//! The archive of a cluster that is upgraded, and a standby that follows it.

use std::{fs, path::Path};

use tidemark_client::Client;
use tidemark_local_cluster::{Cluster, ClusterOptions};
use tokio::time::{Instant, sleep};

use super::{BOUNDARY, PATIENCE, PAUSE};
use crate::{
    history::History,
    processes::{
        Error,
        run::archive,
        servers::{Servers, client_of_all, say},
        verify::verify,
    },
};

pub(super) struct Standby {
    /// They name the archive.
    pub flags: Vec<String>,
    site: Cluster,
    servers: Servers,
}

impl Standby {
    /// Nothing if the program has no archive.
    pub(super) async fn prepare(program: &Path, engine: &str, scratch: &Path) -> Result<Option<Self>, Error> {
        let servers = Servers::new(engine, program.to_owned());
        if servers.command(&["archive", "--help"].map(str::to_owned)).await.is_err() {
            return Ok(None);
        }
        let flags = archive::prepare(&servers, scratch).await?;
        let mut site = Cluster::new(ClusterOptions {
            program: program.to_owned(),
            directory: scratch.join("standby"),
            nodes: 1,
            arguments: [&flags[..], &[format!("--engine={engine}")]].concat(),
        })?;
        site.set_variables(1, [("TIDEMARK_CLUSTER_STANDBY".to_owned(), "true".to_owned())]);
        Ok(Some(Self { flags, site, servers }))
    }

    /// Starts the archive, and waits until the standby has a state for the next program to continue.
    pub(super) async fn start(&mut self, primary: &Client) -> Result<(), Error> {
        archive::start(primary).await?;
        primary.flush_archive(PATIENCE).await?;
        self.site.start(1)?;
        let (pointer, give_up) = (self.site.data_dir(1).join("kv/CURRENT"), Instant::now() + PATIENCE);
        while !fs::read_to_string(&pointer).is_ok_and(|database| database.trim() != "db-1") {
            if Instant::now() >= give_up {
                return Err(self.failure());
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    pub(super) async fn replace(&mut self, program: &Path) -> Result<(), Error> {
        if self.site.ended(1)?.is_some() {
            return Err(self.failure());
        }
        self.site.stop(1, PATIENCE).await?;
        self.site.set_program(1, program.to_owned());
        self.servers = Servers::new(self.servers.engine(), program.to_owned());
        Ok(self.site.start(1)?)
    }

    /// Replays the archive, promotes the standby, and judges what it has. Nothing may be appended meanwhile.
    pub(super) async fn promote(
        mut self,
        primary: &Client,
        mut history: History,
    ) -> Result<Vec<String>, Error> {
        archive::verify(&self.servers, primary, &self.flags).await?;
        let command = ["archive", "promote", "--yes"].map(str::to_owned);
        say(self.servers.command(&[&command[..], &self.site.data_flags(1)].concat()).await?.trim());
        self.site.wait_ready(1, PATIENCE).await?;
        let client = client_of_all(&self.site).await?;
        client.flush_archive(PATIENCE).await?;
        let problems = verify(&client, &[(1, self.site.client_address(1))], BOUNDARY, &mut history).await?;
        self.site.kill_all().await?;
        Ok(problems.iter().map(|problem| format!("after the promotion: {problem}")).collect())
    }

    fn failure(&self) -> Error {
        let said = fs::read_to_string(self.site.log_path(1)).unwrap_or_default();
        Error::Command { command: "tidemark server --standby".to_owned(), said }
    }
}
