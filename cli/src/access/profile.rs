//! `tidemark profile`: saved connections, in `$XDG_CONFIG_HOME/tidemark/profiles.toml`.

use std::{
    collections::BTreeMap,
    fs,
    io::{ErrorKind, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf, absolute},
};

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::not_found;
use crate::{
    exit::{CliError, file_error},
    output::{Form, Output, Table, note, or_dash},
};

/// Saves connections to clusters under names.
#[derive(Subcommand, Debug)]
pub enum ProfileCommand {
    /// Saves a connection, or replaces the one of this name.
    Add {
        /// Letters, digits, - and _.
        name: String,
        #[command(flatten)]
        profile: Profile,
        /// Makes it the one that commands use.
        #[arg(long = "use")]
        is_used: bool,
    },
    /// Lists the profiles.
    List,
    /// Makes a profile the one that commands use.
    Use {
        /// Its name.
        name: String,
    },
    /// Forgets a profile and its session.
    #[command(visible_aliases = ["delete", "drop"])]
    Remove {
        /// Its name.
        name: String,
    },
}

/// One saved connection.
#[derive(Args, Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    /// Client addresses of nodes; with https:// before them they are encrypted.
    #[arg(long, required = true, value_delimiter = ',', value_name = "HOST:PORT,…")]
    #[serde(with = "with_commas")]
    pub url: Vec<String>,
    /// The authority that signed the certificates of the nodes.
    #[arg(long, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// A certificate that stands for a user.
    #[arg(long, value_name = "FILE", requires = "client_key")]
    pub client_certificate: Option<PathBuf>,
    /// The key of that certificate.
    #[arg(long, value_name = "FILE", requires = "client_certificate")]
    pub client_key: Option<PathBuf>,
    /// A file with a token. `tidemark login` sets it, too.
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
}

/// Addresses as `--url` has them.
mod with_commas {
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(addresses: &[String], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&addresses.join(","))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
        Ok(String::deserialize(deserializer)?.split(',').map(|address| address.trim().to_owned()).collect())
    }
}

impl Profile {
    /// Its own address that `given` means: the same one, or the same with a scheme.
    pub(super) fn address_like(&self, given: &str) -> Option<&String> {
        let given = given.trim_end_matches('/');
        self.url.iter().find(|own| {
            let own = own.trim_end_matches('/');
            own == given
                || own.split_once("://").is_some_and(|(_, bare)| bare == given)
                || given.strip_prefix("https://") == Some(own) && self.ca.is_some()
        })
    }
}

/// The content of the file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Profiles {
    pub(super) current: Option<String>,
    pub(super) profiles: BTreeMap<String, Profile>,
}

impl Profiles {
    /// None for a user who has no file, or whose home cannot be entered, as that of a service.
    pub(super) fn load() -> Result<Self, CliError> {
        let Some(path) =
            directory().ok().map(|directory| directory.join("profiles.toml")).filter(|path| path.exists())
        else {
            return Ok(Self::default());
        };
        let text = fs::read_to_string(&path).map_err(file_error("read", &path))?;
        toml::from_str(&text)
            .map_err(|error| file_error("read", &path)(std::io::Error::other(error.message().to_owned())))
    }

    pub(super) fn save(&self) -> Result<(), CliError> {
        let path = directory()?.join("profiles.toml");
        let text = toml::to_string(self)
            .map_err(|error| file_error("write", &path)(std::io::Error::other(error)))?;
        write_private(&path, &text)
    }

    pub(super) fn get(&self, name: &str) -> Result<&Profile, CliError> {
        self.profiles.get(name).ok_or_else(|| not_found("profile", name))
    }
}

fn directory() -> Result<PathBuf, CliError> {
    let configured = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let home = configured.or_else(|| Some(std::env::home_dir()?.join(".config")));
    Ok(home.ok_or(CliError::Usage("profiles need HOME or XDG_CONFIG_HOME"))?.join("tidemark"))
}

/// Where `tidemark login` keeps the session of a profile.
pub(super) fn session_file(name: &str) -> Result<PathBuf, CliError> {
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if name.is_empty() || !name.bytes().all(fits) {
        return Err(CliError::Usage("the name of a profile has letters, digits, - and _ only"));
    }
    Ok(directory()?.join(format!("{name}.token")))
}

/// Replaces a file, whole or not at all, by one that only its owner reads.
pub(super) fn write_private(path: &Path, text: &str) -> Result<(), CliError> {
    let part = path.with_extension(format!("{}.part", uuid::Uuid::new_v4().simple()));
    let write = || {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))?;
        let mut file = fs::File::options().write(true).create_new(true).mode(0o600).open(&part)?;
        file.write_all(text.as_bytes()).and_then(|()| file.sync_all())?;
        fs::rename(&part, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&part))).map_err(file_error("write", path))
}

/// Runs the command.
pub fn run(command: ProfileCommand, output: Output) -> Result<(), CliError> {
    let mut all = Profiles::load()?;
    let (name, done) = match command {
        ProfileCommand::List => return list(&all, output),
        ProfileCommand::Add { name, mut profile, is_used } => {
            session_file(&name)?;
            let Profile { ca, client_certificate, client_key, token_file, .. } = &mut profile;
            for path in [ca, client_certificate, client_key, token_file].into_iter().flatten() {
                // Not resolved: a link may be what is replaced when a secret is rotated.
                *path =
                    fs::metadata(&path).and_then(|_| absolute(&path)).map_err(file_error("read", path))?;
            }
            all.profiles.insert(name.clone(), profile);
            all.current = is_used.then(|| name.clone()).or(all.current);
            (
                name,
                if is_used {
                    "is saved and in use"
                } else {
                    "is saved; `tidemark profile use` or --profile chooses it"
                },
            )
        }
        ProfileCommand::Use { name } => {
            all.get(&name)?;
            all.current = Some(name.clone());
            (name, "is in use")
        }
        ProfileCommand::Remove { name } => {
            all.profiles.remove(&name).ok_or_else(|| not_found("profile", &name))?;
            all.current.take_if(|current| *current == name);
            let session = session_file(&name)?;
            match fs::remove_file(&session) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(file_error("remove", &session)(error));
                }
                _ => (name, "is removed"),
            }
        }
    };
    all.save()?;
    output.result(&json!({"profile": name, "current": all.current}), format!("profile {name} {done}"))
}

fn list(all: &Profiles, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(all);
    }
    if all.profiles.is_empty() {
        note("no profiles: tidemark profile add NAME --url HOST:PORT --use");
        return Ok(());
    }
    let mut table = Table::new(["name", "in use", "url", "credentials"]);
    for (name, profile) in &all.profiles {
        let credentials = profile.token_file.as_ref().or(profile.client_certificate.as_ref());
        let credentials = credentials.map(|path| path.display().to_string()).unwrap_or_default();
        let is_used = if all.current.as_ref() == Some(name) { "yes" } else { "" };
        table.row([name.clone(), is_used.to_owned(), profile.url.join(","), or_dash(credentials)]);
    }
    table.print(&output)
}
