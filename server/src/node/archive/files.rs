//! Reads the files with secrets. They are small, and are read for each request, so a change takes effect at once.

use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
};

use async_trait::async_trait;
use tidemark_raft::archive::{Error, KeySource, Keys};

use super::{invalid, refused};

const BYTES_MAX: u64 = 1 << 20;

pub(super) struct KeyFile(pub(super) PathBuf);

#[async_trait]
impl KeySource for KeyFile {
    async fn keys(&self) -> Result<Keys, Error> {
        let text = read("archive.key_file", &self.0).await.map_err(refused)?;
        Keys::parse(&text)
            .map_err(|why| refused(format!("cannot use archive.key_file {}: {why}", self.0.display())))
    }
}

/// The text of the file that the setting `key` names.
pub(super) async fn read(key: &str, path: &Path) -> io::Result<String> {
    let file = path.to_owned();
    let text =
        tokio::task::spawn_blocking(move || io::read_to_string(File::open(file)?.take(BYTES_MAX))).await?;
    let text = text.map_err(|error| invalid(format!("cannot read {key} {}: {error}", path.display())))?;
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n"))
}
