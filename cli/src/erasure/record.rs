//! The file of `--record`: one line of JSON for each erasure. Its id includes its time.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use serde::{Deserialize, Serialize};
use tidemark_proto::{
    query_text::parse_query,
    v1::{EraseRequest, EventTypeSchema, Query},
};

use crate::{
    arguments::query::query_text,
    backup::directory_of,
    exit::{CliError, file_error},
};

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line {
    id: String,
    boundary: String,
    query: String,
    fields: Vec<String>,
    all_except: Vec<String>,
    release: Vec<String>,
    reference: String,
    /// Event types, each with a schema that has renames. A backup may be older than these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    schemas: Vec<(String, String)>,
}

/// Returns when the request is on stable storage. A file with other content is refused.
pub(super) fn append(path: &Path, request: &EraseRequest) -> Result<(), CliError> {
    let EraseRequest { id, boundary, query, fields, all_except, release, reference, schemas, .. } =
        request.clone();
    let line = Line {
        id,
        boundary,
        query: query_text(&query.unwrap_or_default()),
        fields,
        all_except,
        release,
        reference,
        schemas: schemas.into_iter().map(|known| (known.event_type, known.schema)).collect(),
    };
    // A query that is multiplied out can be longer than any that a replay accepts.
    if let Err(error) = parse_query(&line.query) {
        return Err(CliError::Refused(format!(
            "nothing was erased, because a replay could not read this query from the record ({error}): erase in several parts"
        )));
    }
    let line = serde_json::to_string(&line).expect("strings are JSON");

    let mut file = File::options()
        .read(true)
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
        .map_err(file_error("write", path))?;
    let text = file.lock().and_then(|()| io::read_to_string(&file)).map_err(file_error("read", path))?;
    parse(path, &text)?;
    if !text.contains(&line) {
        let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
        let written = file.write_all(format!("{separator}{line}\n").as_bytes());
        // Half a line would make the file unreadable.
        written.inspect_err(|_| _ = file.set_len(text.len() as u64)).map_err(file_error("write", path))?;
    }
    file.sync_all()
        .and_then(|()| File::open(directory_of(path))?.sync_all())
        .map_err(file_error("sync", path))
}

/// The recorded requests in their order. They release all names, and are not confirmed.
pub fn read(path: &Path) -> Result<Vec<EraseRequest>, CliError> {
    let requests = parse(path, &fs::read_to_string(path).map_err(file_error("read", path))?)?;
    if requests.is_empty() {
        return Err(CliError::Refused(format!(
            "{} has no erasures: name the file that --record has written",
            path.display()
        )));
    }
    Ok(requests)
}

fn parse(path: &Path, text: &str) -> Result<Vec<EraseRequest>, CliError> {
    let lines = serde_json::Deserializer::from_str(text.trim_start_matches('\u{feff}')).into_iter::<Line>();
    let requests = lines.map(|line| {
        let Line { id, boundary, query, fields, all_except, release, reference, schemas } =
            line.map_err(|error| {
                CliError::Refused(format!(
                    "{} is not a record of erasures: {error}; repair that line, or name another file",
                    path.display()
                ))
            })?;
        let query = Some(Query { text: query, ..Default::default() });
        Ok(EraseRequest {
            id,
            boundary,
            query,
            fields,
            all_except,
            release,
            reference,
            schemas: schemas
                .into_iter()
                .map(|(event_type, schema)| EventTypeSchema { event_type, schema, ..Default::default() })
                .collect(),
            confirm: false,
            release_all: true,
            only_given_schemas: true,
            skip_copies: false,
        })
    });
    requests.collect()
}
