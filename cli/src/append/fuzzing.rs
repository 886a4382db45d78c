//! Lets `make fuzz` reach the readers of files.

use crate::{
    append::{Input, Source},
    transfer::import::read_lines,
};

fn with_file(bytes: &[u8], read: impl FnOnce(Source)) {
    let path = std::env::temp_dir().join(format!("tidemark-fuzz-{}", std::process::id()));
    std::fs::write(&path, bytes).expect("the temporary directory is writable");
    read(Source::File(path.clone()));
    let _ = std::fs::remove_file(path);
}

fn assert_names_line(source: &Source, error: &impl ToString) {
    let error = error.to_string();
    let line = error.split_once(&format!("{}:", source.label())).map(|(_, rest)| rest);
    // A file whose first bytes cannot be decompressed has no lines.
    let is_unopened = source.open_text(encoding_rs::UTF_8).is_err();
    assert!(is_unopened || line.is_some_and(|line| line.starts_with(char::is_numeric)), "{error}");
}

/// Reads the input of `tidemark append`. Lines ascend, and damage has a line.
pub fn events(bytes: &[u8], is_csv: bool) {
    with_file(bytes, |source| {
        let input =
            Input { csv: is_csv.then(Default::default), utc: vec!["at".into()], ..Input::json(source) };
        let (mut line, mut times) = (1, super::input::Times::new(&input.utc));
        let read = input.read(&mut |record| {
            assert!(std::mem::replace(&mut line, record.line) <= record.line);
            let _ = record.event.and_then(|event| times.convert(event));
            true
        });
        read.unwrap_or_else(|error| assert_names_line(&input.source, &error));
    });
}

/// Reads the input of `tidemark import`.
pub fn export(bytes: &[u8]) {
    with_file(bytes, |source| {
        read_lines(&source, |_| true).unwrap_or_else(|error| assert_names_line(&source, &error))
    });
}
