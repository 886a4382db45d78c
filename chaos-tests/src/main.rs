//! The `chaos` command.

use std::process::ExitCode;

/// As in the `tidemark` program: the load that is measured comes from here.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    tidemark_chaos_tests::cli::main()
}
