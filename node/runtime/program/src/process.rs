//! The name of this process, its secrets, and the signals that end it.

use std::io;

use tokio::signal::unix::{SignalKind, signal};

/// The consumer's name in the store's status: the name of the pod or machine if it is known, otherwise the process id.
pub fn consumer_name() -> String {
    std::env::var("HOSTNAME").unwrap_or_else(|_| format!("reckon-{}", std::process::id()))
}

/// Hides the secrets in a text that may quote the arguments and variables of the process.
pub fn hide_secrets(text: &str) -> String {
    let given = std::env::args_os().chain(std::env::vars_os().map(|(_, value)| value));
    reckon_security::secrets::hide_given(text, given.map(|it| it.to_string_lossy().into_owned()))
}

/// Completes when the process receives SIGINT (Ctrl-C) or SIGTERM (from Kubernetes). From this call on, the signals do
/// not end the process by themselves, so that it can complete work in progress.
pub fn termination_signal() -> io::Result<impl Future<Output = ()>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}
