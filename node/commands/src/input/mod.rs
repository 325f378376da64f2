//! Reads data from arguments, files and standard input.

pub mod lines;
pub mod records;

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;

use reckon_api::text;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::failure::Failure;

/// The file name that means standard input.
pub const STDIN: &str = "-";

/// The bytes that an argument stands for: its own text, the content of a file, or standard input.
pub fn content(argument: &str, may_be_stdin: bool) -> Result<Vec<u8>, Failure> {
    let of = |name: &str| {
        let name = name.to_owned();
        |source| Failure::Input { name, source }
    };
    if may_be_stdin && argument == STDIN {
        let bytes = text::read_bytes(io::stdin()).map_err(of("standard input"))?;
        crate::output::progress::record_interaction();
        return Ok(bytes);
    }
    match argument.strip_prefix('@') {
        Some(file) => text::read_file(file).map_err(of(file)),
        None => Ok(argument.as_bytes().to_vec()),
    }
}

/// What a pipe or file on standard input has for a command that does not read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnreadInput {
    None,
    Data,
    /// The pipe is empty, but its writer has not closed it.
    Undecided,
}

/// Waits briefly for the first byte or the end. Reads nothing, because the input may belong to a script.
pub fn find_unread_input() -> UnreadInput {
    const WAIT: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
    let stdin = io::stdin();
    let found = stdin.as_fd().try_clone_to_owned().and_then(|it| File::from(it).metadata());
    if !found.is_ok_and(|it| it.file_type().is_fifo() || it.is_file()) {
        return UnreadInput::None;
    }
    let ready = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&WAIT));
    match (ready, rustix::io::ioctl_fionread(&stdin)) {
        (_, Ok(1..)) => UnreadInput::Data,
        (Ok(1..), _) => UnreadInput::None,
        _ => UnreadInput::Undecided,
    }
}

/// Checks that the bytes are JSON and converts them to UTF-8. The store accepts any bytes, but invalid JSON on the
/// command line is usually a quoting mistake.
pub fn json(name: &str, bytes: &[u8]) -> Result<Vec<u8>, Failure> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let text =
        text::read(bytes).map_err(|source| Failure::Input { name: format!("--{name}"), source })?;
    match serde_json::from_str::<serde::de::IgnoredAny>(&text) {
        Ok(_) => Ok(text.into_bytes()),
        Err(error) => Err(Failure::Usage {
            message: format!("--{name} is not JSON: {error}"),
            hint: (name == "data")
                .then_some("for other data set its type, such as --content-type text/plain"),
        }),
    }
}
