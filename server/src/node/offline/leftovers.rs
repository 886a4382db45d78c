//! Removes unencrypted files if their command is killed.

use std::{
    os::unix::process::CommandExt,
    path::PathBuf,
    process::{Child, Command, Stdio},
};

/// Its input ends when this process does, however that happens. The paths are arguments, so no shell reads them.
const SCRIPT: &str = r#"trap '' HUP INT TERM; read -r _; exec rm -rf -- "$@""#;

/// A process that removes some paths if this one ends without dropping it: by SIGKILL, a lack of memory, or a closed terminal.
pub struct Leftovers(Option<Child>);

impl Leftovers {
    /// The caller must own the `paths`, and removes or keeps them itself before it drops this. They are removed in their order.
    /// On a system without a shell nothing watches them.
    pub fn watch(paths: impl IntoIterator<Item = PathBuf>) -> Self {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", SCRIPT, "tidemark-leftovers"]).args(paths);
        // Signals to the group of this process must not reach it.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Self(
            command
                .spawn()
                .inspect_err(|error| tracing::debug!(%error, "nothing watches temporary files"))
                .ok(),
        )
    }
}

impl Drop for Leftovers {
    fn drop(&mut self) {
        let Some(mut watcher) = self.0.take() else { return };
        if watcher.kill().is_ok() {
            let _ = watcher.wait();
        } else {
            // Closing its input would remove what is to stay.
            std::mem::forget(watcher);
        }
    }
}
