//! Lets the caller of a seal or a merge pause it between two blocks. The engine has no clock to decide that.

use std::cell::RefCell;

/// Returns when the work may continue. True: the work is paced, so it should also write back in steps.
pub type Pause = Box<dyn FnMut() -> bool>;

thread_local! {
    static PAUSE: RefCell<Option<Pause>> = const { RefCell::new(None) };
}

/// Sets how the current thread pauses while it writes sealed files. By default it never does.
pub fn set_for_thread(pause: Pause) {
    PAUSE.set(Some(pause));
}

/// Offers a pause. Returns whether the work is paced.
pub(super) fn offer() -> bool {
    PAUSE.with_borrow_mut(|pause| pause.as_mut().is_some_and(|pause| pause()))
}
