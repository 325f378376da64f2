//! Tests of the log. Most use a disk that loses unsynced data.

mod alignment;
mod crash;
mod damage;
mod disk;
mod encoding;
mod failed_sync;
mod newer;
mod operation;
mod promises;
mod receipt;
mod suite;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use openraft::RaftLogReader as _;
use openraft::storage::{IOFlushed, RaftLogStorage as _};
use openraft::type_config::TypeConfigExt as _;
use openraft::type_config::alias::OneshotReceiverOf;

use self::disk::ForgetfulDisk;
use crate::entry::log_id;
use crate::types::{Entry, Group, LogId, Payload, TypeConfig, Vote};
use crate::{Driver, FILE_BYTES_MIN, LogStore, OpenError, Options};

/// Resolves when the callback of an `append` is completed.
type Flushed = OneshotReceiverOf<TypeConfig, io::Result<()>>;

/// The smallest files, and a cache without entries that can be read from files.
fn options() -> Options {
    Options { file_bytes: FILE_BYTES_MIN, cache_bytes: 0, ..Options::default() }
}

fn open(disk: &ForgetfulDisk) -> Result<(LogStore, Driver), OpenError> {
    LogStore::open_driven(Arc::new(disk.clone()), options())
}

/// An entry whose group is `bytes` times the same byte, which depends on its term and index.
fn group(term: u64, index: u64, bytes: usize) -> Entry {
    let byte = (term * 31 + index) as u8;
    Entry {
        log_id: log_id(term, index),
        payload: Payload::Normal(Group(Bytes::from(vec![byte; bytes]))),
    }
}

/// Polls `future`, and runs the writer whenever it is pending. Unconstrained: a task of tokio that has used up its
/// budget would see a ready future as pending.
fn drive<F: Future>(driver: &mut Driver, future: F) -> F::Output {
    let mut future = pin!(tokio::task::unconstrained(future));
    let mut context = Context::from_waker(Waker::noop());
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut context) {
            return output;
        }
        assert!(driver.step(), "the future waits, but no operation is queued");
    }
}

/// Returns the output of a future that must not need the writer.
fn now<F: Future>(future: F) -> F::Output {
    let mut future = pin!(tokio::task::unconstrained(future));
    match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the future waits for the writer"),
    }
}

/// Appends without waiting for the disk.
fn append(store: &LogStore, entries: Vec<Entry>) -> io::Result<Flushed> {
    let (sender, flushed) = TypeConfig::oneshot();
    now(store.clone().append(entries, IOFlushed::signal(sender)))?;
    Ok(flushed)
}

fn append_durably(store: &LogStore, driver: &mut Driver, entries: Vec<Entry>) {
    let flushed = append(store, entries).unwrap();
    drive(driver, flushed).unwrap().unwrap();
}

fn save_vote(store: &LogStore, driver: &mut Driver, vote: Vote) -> io::Result<()> {
    drive(driver, store.clone().save_vote(&vote))
}

fn entries(store: &LogStore) -> Vec<Entry> {
    now(async { store.clone().get_log_reader().await.try_get_log_entries(..).await }).unwrap()
}

fn log_ids(store: &LogStore) -> Vec<LogId> {
    entries(store).iter().map(|entry| entry.log_id).collect()
}

fn vote(store: &LogStore) -> Option<Vote> {
    now(async { store.clone().get_log_reader().await.read_vote().await }).unwrap()
}
