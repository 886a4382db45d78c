//! Reads the scenarios.

use std::{fs, path::Path};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Error, unusable, vectors};

pub(super) struct Scenario {
    pub(super) name: String,
    pub(super) proves: String,
    /// It has a timeout that must not end, so no other scenario may keep the drivers busy.
    pub(super) is_alone: bool,
    /// With those that prepare the boundary and the client.
    pub(super) steps: Vec<Step>,
}

pub(super) struct Step {
    /// Its place in the file, from 1; 0 for a preparation.
    pub(super) number: usize,
    pub(super) json: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    proves: String,
    #[serde(default)]
    alone: bool,
    steps: Vec<Value>,
}

impl Step {
    pub(super) fn is_fault(&self) -> bool {
        self.json["fault"].is_string()
    }
}

impl Scenario {
    /// All scenarios by name, or `only` these.
    pub(super) fn load(repository: &Path, only: &[String]) -> Result<Vec<Self>, Error> {
        let folder = repository.join("clients/conformance/scenarios");
        let mut names = only.to_vec();
        if only.is_empty() {
            let advice = |error| {
                unusable(folder.display(), format!("{error}; name the working copy with --repository"))
            };
            let files = fs::read_dir(&folder).map_err(advice)?.flatten();
            names.extend(
                files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".json")?.to_owned())),
            );
            names.sort();
        }
        names
            .into_iter()
            .map(|name| Self::new(repository, read(&folder.join(format!("{name}.json")))?, name))
            .collect()
    }

    fn new(repository: &Path, file: File, name: String) -> Result<Self, Error> {
        let mut first = vec![
            json!({"admin": "create_boundary"}),
            json!({"do": "connect", "addresses": "$addresses", "as": "client"}),
        ];
        if file.steps.iter().any(|step| step["fault"].is_string()) {
            // A fault of the leader must hit the client.
            first.push(json!({"admin": "leader", "as": "leader"}));
            first.push(json!({"do": "node", "until": true, "expect": {"address": "$leader.address"}}));
        }
        let mut steps = Vec::from_iter(first.into_iter().map(|json| Step { number: 0, json }));
        for (number, json) in (1..).zip(file.steps) {
            steps.extend(vectors::expand(repository, json)?.into_iter().map(|json| Step { number, json }));
        }
        Ok(Self { name, proves: file.proves, is_alone: file.alone, steps })
    }

    pub(super) fn has_faults(&self) -> bool {
        self.steps.iter().any(Step::is_fault)
    }
}

pub(super) fn read<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, Error> {
    let text = fs::read_to_string(path).map_err(|error| unusable(path.display(), error))?;
    serde_json::from_str(&text).map_err(|error| unusable(path.display(), error))
}
