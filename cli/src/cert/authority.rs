//! The files of a certificate authority.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use tidemark_server::certificate_authority::Authority;

use super::files::{CERTIFICATE_MODE, Certificate, KEY_MODE, read_certificates, replace, write_new};
use crate::{
    exit::{CliError, file_error},
    output::warn,
};

pub const NODES: &str = "ca";
pub const CLIENTS: &str = "clients-ca";

/// A CA outlives its first certificates by this much, so that later ones fit too.
const MARGIN: Duration = Duration::from_secs(3_650 * 86_400);

pub struct Ca {
    pub authority: Authority,
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// All certificates in its file: several during a rotation.
    pub trusted: Vec<Certificate>,
}

fn paths(dir: &Path, name: &str) -> [PathBuf; 2] {
    ["pem", "key"].map(|ending| dir.join(name).with_extension(ending))
}

impl Ca {
    pub fn open(dir: &Path, name: &str) -> Result<Self, CliError> {
        let [certificate, key] = paths(dir, name);
        let pem = fs::read_to_string(&key).map_err(file_error("read", &key))?;
        let authority = Authority::from_key(&pem).map_err(CliError::Certificate)?;
        Ok(Self { authority, trusted: read_certificates(&certificate)?, certificate, key })
    }

    /// The CA of an earlier run or a new one, and as much of `lifetime` as it has left.
    pub fn for_issuing(dir: &Path, name: &str, lifetime: Duration) -> Result<(Self, Duration), CliError> {
        let [certificate, key] = paths(dir, name);
        if !key.exists() {
            let authority = Authority::new().map_err(CliError::Certificate)?;
            // Write the certificate first: if one exists, its key is kept elsewhere, and a new key must not appear beside it.
            write_new(
                &certificate,
                &authority.certificate(lifetime + MARGIN).map_err(CliError::Certificate)?,
                CERTIFICATE_MODE,
            )?;
            write_new(&key, &authority.key(), KEY_MODE)?;
        }
        let ca = Self::open(dir, name)?;
        let left = ca.own().map_or(lifetime, |own| own.time_left.saturating_sub(Duration::from_secs(60)));
        if left.is_zero() {
            return Err(CliError::Refused(format!(
                "{} has expired: run tidemark cert renew",
                certificate.display()
            )));
        }
        if left < lifetime {
            warn(format!(
                "the certificate expires with its CA, in {} days: `tidemark cert renew` extends both",
                left.as_secs() / 86_400
            ));
        }
        Ok((ca, left.min(lifetime)))
    }

    /// The certificate of its key.
    pub fn own(&self) -> Result<&Certificate, CliError> {
        self.trusted.iter().find(|one| one.issuer == self.authority.name()).ok_or_else(|| {
            CliError::Refused(format!(
                "{} has no CA that tidemark cert made with {}",
                self.certificate.display(),
                self.key.display()
            ))
        })
    }

    /// Writes a certificate of its key that outlives `lifetime`, and keeps those of other keys.
    pub fn sign_itself(&self, lifetime: Duration) -> Result<(), CliError> {
        let mut text = self.authority.certificate(lifetime + MARGIN).map_err(CliError::Certificate)?;
        text.extend(
            self.trusted.iter().filter(|one| one.issuer != self.authority.name()).map(|one| &*one.pem),
        );
        replace(&self.certificate, &text)
    }
}
