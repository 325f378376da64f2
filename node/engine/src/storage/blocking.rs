//! Lets a thread with other duties, such as heartbeats, pass these on before it waits for the disk or for the engine.

use std::cell::Cell;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::limits::HAND_OVER_LOCK_WAIT;

/// Calls its argument once, while another thread has the duties of this one.
pub type HandOver = fn(&mut dyn FnMut());

thread_local! {
    static HAND_OVER: Cell<HandOver> = const { Cell::new(|wait| wait()) };
}

/// Sets how the current thread passes on its duties. By default it has none.
pub fn set_hand_over(hand_over: HandOver) {
    HAND_OVER.set(hand_over);
}

/// Takes a lock for reading.
pub fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.try_read_for(HAND_OVER_LOCK_WAIT).unwrap_or_else(|| run(|| lock.read()))
}

/// Takes a lock for writing.
pub fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.try_write_for(HAND_OVER_LOCK_WAIT).unwrap_or_else(|| run(|| lock.write()))
}

/// Runs work that may wait for long.
pub(super) fn run<T>(mut work: impl FnMut() -> T) -> T {
    let mut result = None;
    HAND_OVER.get()(&mut || result = Some(work()));
    result.expect("a hand-over calls its argument")
}
