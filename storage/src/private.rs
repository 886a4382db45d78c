//! Keeps stored data from the other accounts of the machine.

use std::{fs::DirBuilder, io, os::unix::fs::DirBuilderExt, path::Path};

/// Creates `path` and its missing parents for their owner only, which also protects the files that an engine creates there.
///
/// # Errors
///
/// As [`std::fs::create_dir_all`].
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}
