//! Waits for Ctrl-C, SIGTERM or the end of standard input, and ignores SIGHUP.

use std::io::Read;

use tokio::signal::unix::{SignalKind, signal};

/// Waits for a request to stop. Where signals cannot be watched this never happens, and the default action ends the
/// process.
pub async fn interrupted() {
    let (Ok(mut interrupt), Ok(mut terminate)) =
        (signal(SignalKind::interrupt()), signal(SignalKind::terminate()))
    else {
        return std::future::pending().await;
    };
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
}

/// Keeps SIGHUP from ending the process: tools send it to make a server read its files again, or when a terminal closes.
pub fn ignore_hangups() {
    let Ok(mut hangups) = signal(SignalKind::hangup()) else { return };
    tokio::spawn(async move {
        while hangups.recv().await.is_some() {
            tracing::info!(
                "SIGHUP is ignored: certificates are read again when they change, and settings at a restart"
            );
        }
    });
}

/// Waits until standard input closes; what arrives on it is not looked at.
pub async fn stdin_closed() {
    let (closed, wait) = tokio::sync::oneshot::channel();
    // A thread of its own: the runtime would wait at its end for a read that never returns.
    std::thread::spawn(move || {
        let mut buffer = [0; 256];
        let mut stdin = std::io::stdin().lock();
        while matches!(stdin.read(&mut buffer), Ok(1..)) {}
        let _ = closed.send(());
    });
    // If the thread is gone, treat the input as closed.
    let _ = wait.await;
}
