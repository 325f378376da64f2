//! Reads on a thread that must not wait for a disk or for apply. A change of threads costs more than a short read from memory.

use std::cell::Cell;
use std::io;

use parking_lot::{RwLock, RwLockReadGuard};

use crate::limits::{READ_IN_PLACE_BYTES_MAX, READ_IN_PLACE_LOCK_WAIT};

/// What the reads of a thread may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Allowance {
    Everything,
    /// They may load this many bytes that the system has in memory.
    FromMemory(usize),
    /// A read was refused.
    Exceeded,
}

thread_local! {
    static ALLOWANCE: Cell<Allowance> = const { Cell::new(Allowance::Everything) };
}

/// Runs a read. Returns `None` if it needed the disk, a busy lock, or too many blocks that were not in the cache.
pub fn without_waiting<T>(read: impl FnOnce() -> T) -> Option<T> {
    let _restore = Restore(ALLOWANCE.replace(Allowance::FromMemory(READ_IN_PLACE_BYTES_MAX)));
    let found = read();
    (ALLOWANCE.get() != Allowance::Exceeded).then_some(found)
}

/// Takes a lock for reading. `None`: this thread may not wait for it any longer.
pub(crate) fn read_lock<T>(lock: &RwLock<T>) -> Option<RwLockReadGuard<'_, T>> {
    if ALLOWANCE.get() == Allowance::Everything {
        return Some(super::blocking::read(lock));
    }
    let guard = lock.try_read_for(READ_IN_PLACE_LOCK_WAIT);
    if guard.is_none() {
        ALLOWANCE.set(Allowance::Exceeded);
    }
    guard
}

/// Fails if this thread may not wait for the disk.
pub(super) fn check_may_wait() -> io::Result<()> {
    check_may_load(usize::MAX)
}

/// Fails if this thread may not load that many more bytes.
pub(super) fn check_may_load(bytes: usize) -> io::Result<()> {
    match ALLOWANCE.get() {
        Allowance::Everything => {}
        Allowance::FromMemory(left) if bytes <= left => {
            ALLOWANCE.set(Allowance::FromMemory(left - bytes));
        }
        Allowance::FromMemory(_) | Allowance::Exceeded => {
            ALLOWANCE.set(Allowance::Exceeded);
            return Err(io::ErrorKind::WouldBlock.into());
        }
    }
    Ok(())
}

/// Restores the allowance, also after a panic.
struct Restore(Allowance);

impl Drop for Restore {
    fn drop(&mut self) {
        ALLOWANCE.set(self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_read_discards_the_result() {
        let half = READ_IN_PLACE_BYTES_MAX / 2;
        let load = |times| (0..times).filter(|_| check_may_load(half).is_ok()).count();
        assert_eq!(without_waiting(|| load(2)), Some(2));
        assert_eq!(without_waiting(|| load(3)), None);
        assert_eq!(without_waiting(|| check_may_wait().is_ok()), None);
        assert!(check_may_wait().is_ok());
    }

    #[test]
    fn busy_lock_discards_the_result() {
        let lock = RwLock::new(7);
        let read = || without_waiting(|| read_lock(&lock).map(|value| *value));
        assert_eq!(read(), Some(Some(7)));
        let _writer = lock.write();
        assert_eq!(read(), None);
    }
}
