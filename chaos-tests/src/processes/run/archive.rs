//! `chaos run --archive`: the nodes write an archive to a directory, which must replay to the digests of its bases.

use std::path::Path;

use tidemark_client::{Client, v1};

use crate::processes::{
    Error,
    servers::{PATIENCE, Servers, say},
};

/// Creates a key and a directory in `scratch`, and returns the flags that name them.
pub(in crate::processes) async fn prepare(servers: &Servers, scratch: &Path) -> Result<Vec<String>, Error> {
    let [url, key] = ["archive", "archive.key"].map(|name| scratch.join(name).display().to_string());
    let failed =
        |error: std::io::Error| Error::Command { command: format!("mkdir {url}"), said: error.to_string() };
    std::fs::create_dir(&url).map_err(failed)?;
    servers.command(&["archive", "key", "--to", &key].map(str::to_owned)).await?;
    Ok(vec![format!("--archive-url={url}"), format!("--archive-key-file={key}")])
}

pub(in crate::processes) async fn start(client: &Client) -> Result<(), Error> {
    client
        .start_archive(v1::StartArchiveRequest {
            keep_ms: 120_000,
            base_every_ms: 10_000,
            ..Default::default()
        })
        .await?;
    Ok(())
}

pub(in crate::processes) async fn verify(
    servers: &Servers,
    client: &Client,
    flags: &[String],
) -> Result<(), Error> {
    client.flush_archive(PATIENCE).await?;
    let command = ["archive", "verify", "--replay"].map(str::to_owned);
    say(servers.command(&[&command[..], flags].concat()).await?.trim());
    Ok(())
}
