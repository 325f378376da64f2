//! Restores the log's state from its files: replays intact frames, cuts a torn end, and refuses damage.
//!
//! An invalid frame is *damaged* if the log proves that it was durable, and otherwise *torn*. The proof is the receipt,
//! a later file, which is created only after earlier files are synced, or a later frame whose stamp says so.
//! The torn part is overwritten with zeroes before the log continues, so that no later frame can join up with bytes
//! behind it. An intact frame that only a newer version can read is neither: the log is refused and stays unchanged.
//!
//! Data without proof that it is durable may exist only in the page cache (see [`super`]), so it is written again.

use std::sync::Arc;
use std::{fmt, io};

use crate::files::{Disk, FileNumber};
use crate::frame::{
    ALIGNMENT, CONTINUED, FILE_HEADER_BYTES, FORMAT_VERSION, FRAME_HEADER_BYTES, FileHeader,
    FrameHeader, HeaderError, Kind, read_vote,
};
use crate::index::Location;
use crate::receipt::{Receipt, ReceiptFile, Slot};
use crate::state::{OpenFile, State};
use crate::writer::{MARK_BYTES, Tail, create_file};
use crate::{FILE_BYTES_MIN, OpenError, Options, entry};

/// The most bytes of a file that are read at once.
const WINDOW_BYTES: u64 = 1 << 20;

/// Recovers the log of `disk` into the empty `state`, or creates a new log. When it returns, the recovered log is
/// durable.
pub fn recover(
    disk: &dyn Disk,
    options: &Options,
    state: &mut State,
) -> Result<(Tail, ReceiptFile), OpenError> {
    let files = open_files(disk, options.must_exist)?;
    if files.is_empty() && options.must_exist {
        return Err(OpenError::Missing);
    }
    let file =
        ReceiptFile(disk.open_receipt().map_err(OpenError::io("opening the receipt of the log"))?);
    let receipts = file.read().map_err(OpenError::io("reading the receipt of the log"))?;
    let tail = recover_files(disk, files, options, &receipts, state)?;
    let owner = options.owner.or(receipts.first().map(|it| it.owner)).unwrap_or_default();
    state.receipt = Receipt::new(owner, &tail, state.committed);
    let written = Slot::ALL.into_iter().try_for_each(|slot| file.write(slot, &state.receipt));
    // A full disk must not prevent the first start with a receipt. But an old receipt may no longer be true.
    if let Err(error) = written.and_then(|()| file.sync())
        && (error.kind() != io::ErrorKind::StorageFull || !receipts.is_empty())
    {
        return Err(OpenError::io("writing the receipt of the log")(error));
    }
    Ok((tail, file))
}

fn recover_files(
    disk: &dyn Disk,
    files: Vec<(OpenFile, FileHeader)>,
    options: &Options,
    receipts: &[Receipt],
    state: &mut State,
) -> Result<Tail, OpenError> {
    let Some((oldest, _)) = files.first().cloned() else {
        return create_log(disk, options.file_bytes.max(FILE_BYTES_MIN), state);
    };
    for receipt in receipts {
        let is_replaced = files
            .iter()
            .any(|(file, _)| file.number == receipt.file && file.nonce != receipt.nonce);
        if is_replaced || options.owner.is_some_and(|owner| owner != receipt.owner) {
            return Err(OpenError::Foreign);
        }
    }
    let mut replay = Replay { state, tail: None, previous: None, durable_bytes: 0 };
    for (file, header) in files {
        replay.recover_file(file, &header)?;
    }
    let (durable_bytes, previous) = (replay.durable_bytes, replay.previous.take());
    let tail = replay.finish()?;
    if oldest.number > 1 && tail.purged.is_none() {
        return Err(damaged(&oldest.name, 0, "the files before this one are missing"));
    }
    if header_behind(&tail)?.is_some_and(|mark| mark.sequence == CONTINUED) {
        return Err(damaged(&disk.name(tail.file.number + 1), 0, "the file is missing or empty"));
    }
    for receipt in receipts {
        if receipt.sequence >= tail.next_sequence && !options.is_copy {
            let what = format!(
                "frame {} is missing or invalid, but the receipt proves that it was durable",
                tail.next_sequence
            );
            return Err(damaged(&tail.file.name, tail.offset, what));
        }
        let committed =
            receipt.committed.filter(|mark| state.index.log_id(mark.index) == Some(*mark));
        state.committed = state.committed.max(committed);
    }
    cut_torn_end(&tail)?;
    rewrite_unproven(&tail, durable_bytes)?;
    tail.file.file.sync_data().map_err(OpenError::io(format!("syncing {}", tail.file.name)))?;
    disk.sync().map_err(OpenError::io("syncing the folder of the log"))?;
    // A crash or an earlier release may have left out the mark.
    if let Some(previous) = previous
        && header_behind(&previous)?.is_none()
    {
        previous
            .mark_continued()
            .map_err(OpenError::io(format!("marking {}", previous.file.name)))?;
    }
    Ok(tail)
}

fn create_log(disk: &dyn Disk, file_bytes: u64, state: &mut State) -> Result<Tail, OpenError> {
    let header = FileHeader {
        number: 1,
        nonce: disk.nonce(),
        first_sequence: 1,
        previous: None,
        purged: None,
        vote: None,
        committed: None,
    };
    let failed = OpenError::io(format!("creating {}", disk.name(1)));
    let file = create_file(disk, file_bytes, &header).map_err(failed)?;
    state.files.insert(1, file.clone());
    let offset = FILE_HEADER_BYTES;
    Ok(Tail { file, offset, next_sequence: 1, last: None, purged: None, vote: None })
}

/// Opens all files and reads their headers. Removes the newest file if its creation was interrupted.
fn open_files(disk: &dyn Disk, must_exist: bool) -> Result<Vec<(OpenFile, FileHeader)>, OpenError> {
    let numbers = disk.list().map_err(OpenError::io("listing the files of the log"))?;
    let mut files = Vec::with_capacity(numbers.len());
    for (position, &number) in numbers.iter().enumerate() {
        if position > 0 && numbers[position - 1] + 1 != number {
            return Err(damaged(&disk.name(number - 1), 0, "the file is missing"));
        }
        let mut file = open_file(disk, number)?;
        match read_file_header(&file)? {
            Ok(header) if header.number == number => {
                file.nonce = header.nonce;
                files.push((file, header));
            }
            Ok(header) => {
                let what =
                    format!("the name is wrong: the header is that of file {}", header.number);
                return Err(damaged(&file.name, 0, what));
            }
            Err(HeaderError::Version(found)) => {
                let (file, known) = (file.name.to_string(), FORMAT_VERSION);
                return Err(OpenError::Version { file, found, known });
            }
            Err(HeaderError::Unknown(what)) => {
                return Err(unknown(&file.name, 0, format!("the file {what}")));
            }
            Err(HeaderError::Damaged) => {
                // A file is used only after its header is durable, and frames are never all zeroes.
                let newest = position + 1 == numbers.len();
                let unused = last_written(&file, FILE_HEADER_BYTES)?.is_none();
                if !(newest && unused && (position > 0 || (number == 1 && !must_exist))) {
                    return Err(damaged(&file.name, 0, "the header does not match its checksum"));
                }
                let failed = || OpenError::io(format!("removing {}", file.name));
                disk.remove(number).map_err(failed())?;
                disk.sync().map_err(failed())?;
            }
        }
    }
    Ok(files)
}

/// Opens a file, without its nonce.
pub fn open_file(disk: &dyn Disk, number: FileNumber) -> Result<OpenFile, OpenError> {
    let name: Arc<str> = disk.name(number).into();
    let failed = || OpenError::io(format!("opening {name}"));
    let file = disk.open(number).map_err(failed())?;
    let bytes = file.bytes().map_err(failed())?;
    Ok(OpenFile { number, nonce: 0, bytes, name, file })
}

fn read_file_header(file: &OpenFile) -> Result<Result<FileHeader, HeaderError>, OpenError> {
    if file.bytes < FILE_HEADER_BYTES {
        return Ok(Err(HeaderError::Damaged));
    }
    Ok(FileHeader::read(&read(file, 0, FILE_HEADER_BYTES)?))
}

/// Replays the frames of all files in order.
struct Replay<'a> {
    state: &'a mut State,
    /// The end of the frames replayed so far.
    tail: Option<Tail>,
    /// The end of the file before that of `tail`.
    previous: Option<Tail>,
    /// The offset up to which the newest file is known to be durable.
    durable_bytes: u64,
}

impl Replay<'_> {
    fn recover_file(&mut self, file: OpenFile, header: &FileHeader) -> Result<(), OpenError> {
        let mut tail = Tail {
            file: file.clone(),
            offset: FILE_HEADER_BYTES,
            next_sequence: header.first_sequence,
            last: header.previous,
            purged: header.purged,
            vote: header.vote,
        };
        if let Some(before) = &self.tail {
            if before.next_sequence != header.first_sequence {
                let what = format!(
                    "frame {} does not match its checksum, but {} proves that all frames before {} were durable",
                    before.next_sequence, file.name, header.first_sequence
                );
                return Err(damaged(&before.file.name, before.offset, what));
            }
            // After a purge of all entries, the new file does not continue the one before it.
            let starts_over = header.purged.is_some() && header.previous == header.purged;
            if !starts_over && (before.last != header.previous || before.purged != header.purged) {
                return Err(damaged(&file.name, 0, "the file does not continue the one before it"));
            }
        }
        if let Some(purged) = header.purged {
            self.state.purge(purged);
        }
        self.state.committed = header.committed.or(self.state.committed);

        self.durable_bytes = 0;
        let mut window = Window::new(&file);
        let mut ends_with_mark = false;
        while let Some((frame, kind, body)) = next_frame(&mut window, &tail)? {
            if frame.durable + 1 == frame.sequence {
                // Everything before this frame is durable, including the file's header.
                self.durable_bytes = tail.offset;
            }
            self.recover_frame(&mut tail, &frame, kind, body)?;
            tail.offset += frame.frame_bytes();
            tail.next_sequence += 1;
            ends_with_mark = kind == Kind::Mark;
        }
        check_size(&tail, ends_with_mark)?;
        self.state.files.insert(file.number, file);
        self.previous = self.tail.replace(tail);
        Ok(())
    }

    fn recover_frame(
        &mut self,
        tail: &mut Tail,
        frame: &FrameHeader,
        kind: Kind,
        filled_body: &[u8],
    ) -> Result<(), OpenError> {
        let wrong = |what: &str| {
            damaged(&tail.file.name, tail.offset, format!("frame {}: {what}", frame.sequence))
        };
        let newer = |what: &dyn fmt::Display| {
            unknown(&tail.file.name, tail.offset, format!("frame {}: {what}", frame.sequence))
        };
        let body = &filled_body[..frame.body_bytes as usize];
        match (kind, frame.log_id) {
            (Kind::Entry, Some(log_id)) => {
                if tail.last.is_some_and(|last| last.index + 1 != log_id.index || last > log_id) {
                    return Err(wrong("the entry does not follow the one before it"));
                }
                entry::check(body).map_err(|error| newer(&error))?;
                let location = Location { file: tail.file.number, offset: tail.offset };
                self.state.index.push(log_id, u64::from(frame.body_bytes));
                self.state.index.locate(log_id, location);
                tail.last = Some(log_id);
            }
            (Kind::Vote, None) => {
                let vote = read_vote(body)
                    .ok_or_else(|| newer(&"the encoding of the vote is not supported"))?;
                tail.vote = Some(vote);
            }
            (Kind::Truncate | Kind::Purge | Kind::Mark, _) if !body.is_empty() => {
                return Err(newer(&"a body is not supported for this kind"));
            }
            (Kind::Truncate, after) => {
                self.state.truncate_after(after);
                tail.last = after;
            }
            (Kind::Purge, Some(upto)) => {
                if tail.last.is_none_or(|last| last.index <= upto.index) {
                    return Err(wrong("the purge mark is beyond the log"));
                }
                self.state.purge(upto);
                tail.purged = Some(upto);
            }
            (Kind::Mark, None) => {}
            _ => return Err(wrong("the log id does not fit the kind")),
        }
        self.state.committed = frame.committed.or(self.state.committed);
        Ok(())
    }

    fn finish(self) -> Result<Tail, OpenError> {
        let tail = self.tail.expect("there is at least one file");
        self.state.vote = tail.vote;
        // These entries were purged before the oldest file was created.
        if let Some(purged) = tail.purged {
            self.state.purge(purged);
            if !self.state.index.is_empty() && self.state.index.first() != purged.index + 1 {
                return Err(damaged(
                    &tail.file.name,
                    tail.offset,
                    format!(
                        "the log is purged up to {purged}, but the first entry is {}",
                        self.state.index.first()
                    ),
                ));
            }
        }
        if self.state.last_log_id() != tail.last {
            return Err(damaged(
                &tail.file.name,
                tail.offset,
                "the log does not end at the entry that its frames name",
            ));
        }
        Ok(tail)
    }
}

/// The header, the kind and the body of a frame.
type Frame<'w> = (FrameHeader, Kind, &'w [u8]);

/// Returns the next frame, if an intact one with the next sequence follows. An intact header of a newer version is an
/// error even if its body is invalid: to cut that frame could lose durable data.
fn next_frame<'w>(window: &'w mut Window<'_>, tail: &Tail) -> Result<Option<Frame<'w>>, OpenError> {
    let Some(bytes) = window.get(tail.offset, FRAME_HEADER_BYTES as u64)? else { return Ok(None) };
    let frame = FrameHeader::read(bytes, tail.file.nonce);
    let Some(frame) = frame.filter(|frame| frame.sequence == tail.next_sequence) else {
        return Ok(None);
    };
    let kind = frame.kind.map_err(|what| {
        unknown(&tail.file.name, tail.offset, format!("frame {} {what}", frame.sequence))
    })?;
    let body_offset = tail.offset + FRAME_HEADER_BYTES as u64;
    let body = window.get(body_offset, frame.filled_bytes())?;
    Ok(body.filter(|body| frame.matches(body)).map(|body| (frame, kind, body)))
}

/// The intact header behind the last replayed frame, if there is one.
fn header_behind(tail: &Tail) -> Result<Option<FrameHeader>, OpenError> {
    let length = (FRAME_HEADER_BYTES as u64).min(tail.file.bytes - tail.offset);
    Ok(FrameHeader::read(&read(&tail.file, tail.offset, length)?, tail.file.nonce))
}

/// Refuses a file that ends within its frames. No crash causes that: the size of a file is durable before its first
/// frame, and each frame except a mark leaves space for a mark.
fn check_size(tail: &Tail, ends_with_mark: bool) -> Result<(), OpenError> {
    let bytes = tail.file.bytes;
    let needed = tail.offset + header_behind(tail)?.map_or(MARK_BYTES, |it| it.frame_bytes());
    let needed = needed.max(FILE_BYTES_MIN);
    let may_be_full = ends_with_mark && bytes >= FILE_BYTES_MIN;
    if bytes >= needed || (may_be_full && last_written(&tail.file, tail.offset)?.is_none()) {
        return Ok(());
    }
    let what = format!("the file is cut short: it has {bytes} bytes, must have at least {needed}");
    Err(damaged(&tail.file.name, tail.offset, what))
}

/// Checks the bytes behind the last intact frame: durable data there is damage, and other data is overwritten with
/// zeroes.
fn cut_torn_end(tail: &Tail) -> Result<(), OpenError> {
    let Some(end) = last_written(&tail.file, tail.offset)? else { return Ok(()) };
    let mut window = Window::new(&tail.file);
    let mut offset = tail.offset;
    while offset < end {
        if let Some(bytes) = window.get(offset, FRAME_HEADER_BYTES as u64)?
            && let Some(frame) = FrameHeader::read(bytes, tail.file.nonce)
            && frame.durable >= tail.next_sequence
        {
            return Err(damaged(
                &tail.file.name,
                tail.offset,
                format!(
                    "frame {} does not match its checksum, but frame {} at byte {offset} proves that it was durable",
                    tail.next_sequence, frame.sequence
                ),
            ));
        }
        offset += ALIGNMENT as u64;
    }
    tracing::warn!(
        file = %tail.file.name,
        offset = tail.offset,
        bytes = end - tail.offset,
        "the node stopped during a write: the incomplete end of the log is cut"
    );
    // If this sync fails, the page cache shows zeroes where the disk still has frames. So the last bytes, too few for a
    // frame, stay until the other zeroes are durable: they show the next start how far to write zeroes again.
    let last = end.saturating_sub(ALIGNMENT as u64).max(tail.offset);
    let failed = || OpenError::io(format!("cutting the end of {}", tail.file.name));
    let mut offset = tail.offset;
    while offset < last {
        let length = (last - offset).min(WINDOW_BYTES);
        tail.file.file.write_at(offset, &vec![0; length as usize]).map_err(failed())?;
        offset += length;
    }
    tail.file.file.sync_data().map_err(failed())?;
    tail.file.file.write_at(last, &vec![0; (end - last) as usize]).map_err(failed())
}

/// Rewrites data that may exist only in the page cache. The bytes stay the same, and the next sync writes them to disk.
fn rewrite_unproven(tail: &Tail, durable_bytes: u64) -> Result<(), OpenError> {
    #[cfg(feature = "planted-bugs")]
    if reckon_base::planted::has(reckon_base::planted::Planted::PageCacheTrusted) {
        return Ok(());
    }
    let mut offset = durable_bytes;
    while offset < tail.offset {
        let bytes = read(&tail.file, offset, (tail.offset - offset).min(WINDOW_BYTES))?;
        let failed = OpenError::io(format!("rewriting {} at byte {offset}", tail.file.name));
        tail.file.file.write_at(offset, &bytes).map_err(failed)?;
        offset += bytes.len() as u64;
    }
    Ok(())
}

/// Returns the end of the last bytes that are not zero, searching from `offset` on, rounded up; `None`: all are zero.
pub fn last_written(file: &OpenFile, mut offset: u64) -> Result<Option<u64>, OpenError> {
    let zeroes = vec![0; WINDOW_BYTES as usize];
    let mut end = None;
    while offset < file.bytes {
        let length = (file.bytes - offset).min(WINDOW_BYTES);
        let bytes = read(file, offset, length)?;
        if bytes != zeroes[..bytes.len()] {
            let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
            end = Some((offset + written.next_multiple_of(ALIGNMENT) as u64).min(file.bytes));
        }
        offset += length;
    }
    Ok(end)
}

/// A part of a file that is read into memory.
pub struct Window<'a> {
    file: &'a OpenFile,
    start: u64,
    bytes: Vec<u8>,
}

impl<'a> Window<'a> {
    pub const fn new(file: &'a OpenFile) -> Self {
        Self { file, start: 0, bytes: Vec::new() }
    }

    /// Returns `length` bytes at `offset`; `None`: the file ends before.
    pub fn get(&mut self, offset: u64, length: u64) -> Result<Option<&[u8]>, OpenError> {
        if offset + length > self.file.bytes {
            return Ok(None);
        }
        if offset < self.start || offset + length > self.start + self.bytes.len() as u64 {
            self.bytes =
                read(self.file, offset, length.max(WINDOW_BYTES.min(self.file.bytes - offset)))?;
            self.start = offset;
        }
        let start = (offset - self.start) as usize;
        Ok(Some(&self.bytes[start..start + length as usize]))
    }
}

fn read(file: &OpenFile, offset: u64, length: u64) -> Result<Vec<u8>, OpenError> {
    let mut bytes = vec![0; length as usize];
    let failed = OpenError::io(format!("reading {} at byte {offset}", file.name));
    file.file.read_at(offset, &mut bytes).map_err(failed)?;
    Ok(bytes)
}

pub fn unknown(file: &str, offset: u64, what: String) -> OpenError {
    OpenError::Unknown { file: file.to_owned(), offset, what }
}

fn damaged(file: &str, offset: u64, what: impl Into<String>) -> OpenError {
    OpenError::Damaged { file: file.to_owned(), offset, what: what.into() }
}
