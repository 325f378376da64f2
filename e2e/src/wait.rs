//! Waits for conditions, with a time limit and an error that names the condition.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, Instant},
};

use anyhow::{Result, bail};

/// The pause after a check of a condition, as a multiple of the duration of this check. Without it, a check that starts
/// `kubectl` would use half of a processor.
const PAUSE_FACTOR: u32 = 9;
/// A long wait checks less often: it may end late by this fraction of its duration.
const LATENESS_DIVISOR: u32 = 30;
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Timeout of one HTTP probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Calls `check` until it returns a value. Fails after `limit`, with the last error of `check` in the message.
/// `condition` is the expected state as a clause, such as "all pods are deleted".
pub async fn wait_until<T, F>(
    condition: &str,
    limit: Duration,
    mut check: impl FnMut() -> F,
) -> Result<T>
where
    F: Future<Output = Result<Option<T>>>,
{
    let begun = Instant::now();
    let mut last_error;
    loop {
        let checked = Instant::now();
        match check().await {
            Ok(Some(value)) => return Ok(value),
            Ok(None) => last_error = None,
            Err(error) => last_error = Some(error),
        }
        if begun.elapsed() >= limit {
            let seconds = limit.as_secs();
            match last_error {
                Some(error) => {
                    bail!(
                        "timed out after {seconds} s waiting for: {condition}; last error: {error:#}"
                    )
                }
                None => bail!("timed out after {seconds} s waiting for: {condition}"),
            }
        }
        let pause = (checked.elapsed() * PAUSE_FACTOR).max(begun.elapsed() / LATENESS_DIVISOR);
        tokio::time::sleep(pause.clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
}

/// Whether `GET path` is answered with status 200. Returns false after any error.
#[must_use]
pub fn answers_ok(address: SocketAddr, path: &str) -> bool {
    fetch(address, path)
        .is_ok_and(|answer| answer.lines().next().is_some_and(|status| status.contains(" 200 ")))
}

/// Returns the whole answer to `GET path`, including its headers.
pub fn fetch(address: SocketAddr, path: &str) -> std::io::Result<String> {
    let mut connection = TcpStream::connect_timeout(&address, PROBE_TIMEOUT)?;
    connection.set_read_timeout(Some(PROBE_TIMEOUT))?;
    connection.set_write_timeout(Some(PROBE_TIMEOUT))?;
    write!(connection, "GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer)?;
    Ok(answer)
}
