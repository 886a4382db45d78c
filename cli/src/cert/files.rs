//! Reads and writes the files of certificates and keys.

use std::{
    fs::{self, File},
    io::Write,
    os::unix::fs::{MetadataExt, OpenOptionsExt, chown},
    path::Path,
    time::{Duration, SystemTime},
};

use tidemark_raft::network::tls::ClientCertificate;
use x509_parser::pem::parse_x509_pem;

use crate::{
    backup::PartFile,
    exit::{CliError, file_error},
};

/// Only the owner reads keys.
pub const KEY_MODE: u32 = 0o600;
pub const CERTIFICATE_MODE: u32 = 0o644;

pub struct Certificate {
    pub pem: String,
    /// The common name first.
    pub names: Vec<String>,
    pub issuer: String,
    pub is_ca: bool,
    pub is_for_node: bool,
    pub time_left: Duration,
}

impl Certificate {
    fn parse(text: &str) -> Option<Self> {
        let (_, pem) = parse_x509_pem(text.trim().as_bytes()).ok()?;
        let parsed = pem.parse_x509().ok()?;
        let ClientCertificate { mut names, expires_at_ms } = ClientCertificate::parse(&pem.contents)?;
        names.dedup();
        Some(Self {
            pem: format!("{}\n", text.trim()),
            names,
            issuer: parsed.issuer().iter_common_name().filter_map(|name| name.as_str().ok()).collect(),
            is_ca: parsed.is_ca(),
            is_for_node: parsed.subject_alternative_name().ok()?.is_some(),
            time_left: Duration::from_millis(expires_at_ms)
                .saturating_sub(SystemTime::UNIX_EPOCH.elapsed().ok()?),
        })
    }
}

pub fn read_certificates(path: &Path) -> Result<Vec<Certificate>, CliError> {
    let text = fs::read_to_string(path).map_err(file_error("read", path))?;
    Ok(text.split_inclusive("-----END CERTIFICATE-----").filter_map(Certificate::parse).collect())
}

pub fn write_new(path: &Path, text: &str, mode: u32) -> Result<(), CliError> {
    let file = File::options().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written.map_err(file_error("write", path))
}

/// Atomically, and with the same owner and mode: a running node may read the file.
pub fn replace(path: &Path, text: &str) -> Result<(), CliError> {
    let mut file = PartFile::create(path)?;
    file.write(text.as_bytes())?;
    if let Ok(old) = fs::metadata(path) {
        chown(file.path(), Some(old.uid()), Some(old.gid()))
            .and_then(|()| fs::set_permissions(file.path(), old.permissions()))
            .map_err(file_error("keep the owner of", path))?;
    }
    file.finish()
}
