//! The `tidemark` command.

use std::process::ExitCode;

/// Many small objects live briefly on one thread and end on another, which glibc's allocator is slow at.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// `git archive` replaces this by the commit (`.gitattributes`).
const ARCHIVED_COMMIT: &str = "$Format:%h$";

/// With a build script instead of this macro, each commit would also recompile the library and all that depends on it.
const CHECKED_OUT_COMMIT: &str =
    git_version::git_version!(args = ["--always", "--exclude=*", "--dirty=-modified"], fallback = "unknown");

fn main() -> ExitCode {
    let commit = match option_env!("SOURCE_COMMIT") {
        Some(given) if !given.is_empty() => given,
        _ if ARCHIVED_COMMIT.starts_with('$') => CHECKED_OUT_COMMIT,
        // An archive may be unpacked inside another repository.
        _ => ARCHIVED_COMMIT,
    };
    tidemark_cli::main_with_commit(commit)
}
