//! `tidemark cert renew` and `tidemark cert rotate`.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::json;
use tidemark_server::certificate_authority::Authority;

use super::{
    authority::{CLIENTS, Ca, NODES},
    files::{Certificate, read_certificates, replace},
};
use crate::{
    exit::{CliError, file_error},
    output::Output,
};

/// The certificates of nodes and clients in `dir` that `tidemark cert` has issued.
fn issued(dir: &Path) -> Result<BTreeMap<PathBuf, Certificate>, CliError> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).map_err(file_error("read", dir))? {
        let path = entry.map_err(file_error("read", dir))?.path();
        if path.extension().is_some_and(|ending| ending == "pem")
            && let Some(first) = read_certificates(&path)?.into_iter().next()
            && !first.is_ca
            && first.issuer.starts_with(Authority::NAME_PREFIX)
        {
            found.insert(path, first);
        }
    }
    Ok(found)
}

pub fn renew(dir: &Path, names: &[String], lifetime: Duration, output: Output) -> Result<(), CliError> {
    let mut chosen = issued(dir)?;
    let named: Vec<_> =
        names.iter().map(|name| dir.join(format!("{}.pem", name.trim_end_matches(".pem")))).collect();
    let missing = named.iter().map(PathBuf::as_path).find(|path| !chosen.contains_key(*path));
    if let Some(path) = missing.or(chosen.is_empty().then_some(dir)) {
        return Err(CliError::Refused(format!(
            "{} has no certificate of tidemark cert: check the name and --dir",
            path.display()
        )));
    }
    chosen.retain(|path, _| named.is_empty() || named.contains(path));
    let ca_of = |old: &Certificate| Ca::open(dir, if old.is_for_node { NODES } else { CLIENTS });
    // All or nothing, as far as that can be known.
    chosen.values().try_for_each(|old| ca_of(old)?.own().map(drop))?;
    let mut replaced = Vec::new();
    for (path, old) in chosen {
        let ca = ca_of(&old)?;
        if ca.own()?.time_left <= lifetime {
            ca.sign_itself(lifetime)?;
            replaced.push(ca.certificate);
        }
        let new = if old.is_for_node {
            ca.authority.issue(&old.names, lifetime)
        } else {
            ca.authority.issue_for_client(&old.names.concat(), lifetime)
        };
        let (new, key) = (new.map_err(CliError::Certificate)?, path.with_extension("key"));
        replace(&key, &new.key)?;
        replace(&path, &new.certificate)?;
        replaced.extend([path, key]);
    }
    report(&replaced, "copy each file to where it is used; nodes reload them within seconds", output)
}

pub fn rotate(old: Ca, lifetime: Duration, output: Output) -> Result<(), CliError> {
    old.own()?;
    if old.trusted.len() > 1 {
        return Err(CliError::Refused(format!(
            "{} has several CAs: end that rotation with --finish first",
            old.certificate.display()
        )));
    }
    let new = Ca { authority: Authority::new().map_err(CliError::Certificate)?, ..old };
    // In this order the key always has its certificate.
    new.sign_itself(lifetime)?;
    replace(&new.key, &new.authority.key())?;
    report(
        &[new.certificate],
        "it has the new and the old CA: copy it to where it is used, then run tidemark cert renew",
        output,
    )
}

pub fn finish_rotation(dir: &Path, ca: &Ca, output: Output) -> Result<(), CliError> {
    let own = ca.own()?;
    let is_outdated =
        |one: &Certificate| one.issuer != own.issuer && ca.trusted.iter().any(|old| old.issuer == one.issuer);
    if let Some((path, _)) = issued(dir)?.iter().find(|(_, one)| is_outdated(one)) {
        return Err(CliError::Refused(format!(
            "{} is signed by the old CA: run tidemark cert renew first",
            path.display()
        )));
    }
    replace(&ca.certificate, &own.pem)?;
    report(
        std::slice::from_ref(&ca.certificate),
        "it has only the new CA: copy it once the renewed certificates are in use everywhere",
        output,
    )
}

fn report(replaced: &[PathBuf], next: &str, output: Output) -> Result<(), CliError> {
    let lines: String = replaced.iter().map(|path| format!("replaced {}\n", path.display())).collect();
    output.result(&json!({"replaced": replaced}), lines + next)
}
