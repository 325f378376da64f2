//! Counts the steps of an evaluation while it runs. The CEL library has no such counter. Therefore compiling inserts
//! calls that charge steps before each expensive operation: see [`super::weave`].

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use cel::ExecutionError;
use cel::common::types::{CelBytes, CelList, CelMap, CelString, Type};
use cel::common::value::{StaticVal, Val};

/// Bytes of text that one step processes.
const BYTES_PER_STEP: usize = 64;

static METER: Type = Type::new_unspecified_type("@meter");

/// The steps that an evaluation has left. It is a value of the expression language, because functions receive it as
/// an argument. Clones share the counter.
#[derive(Debug, Clone)]
pub(super) struct Meter {
    /// Below zero if the evaluation needed more steps than it had.
    steps_left: Arc<AtomicI64>,
}

impl Meter {
    pub fn new(steps_max: u64) -> Self {
        let steps = i64::try_from(steps_max).unwrap_or(i64::MAX);
        Self { steps_left: Arc::new(AtomicI64::new(steps)) }
    }

    /// Charges steps before an operation, and returns an error if there are too few. After the first error every call
    /// returns one, because conditions over lists ignore errors and would continue otherwise.
    pub fn charge(&self, steps: u64) -> Result<(), ExecutionError> {
        let left = self.left();
        if left >= 0 {
            let left = left.saturating_sub(i64::try_from(steps).unwrap_or(i64::MAX));
            // An evaluation runs on one thread.
            self.steps_left.store(left, Ordering::Relaxed);
        }
        if self.exhausted() {
            Err(ExecutionError::function_error("", "over budget"))
        } else {
            Ok(())
        }
    }

    /// Charges for one pass over a value, which is what comparing, copying and dropping it cost.
    pub fn charge_for(&self, value: &dyn Val) -> Result<(), ExecutionError> {
        let most = self.unused().saturating_add(1);
        let mut steps = 0;
        count_steps(value, most, &mut steps);
        self.charge(steps)
    }

    /// Whether the evaluation needed more steps than it had. Its result is invalid then.
    pub fn exhausted(&self) -> bool {
        self.left() < 0
    }

    /// The steps that are not charged yet.
    pub fn unused(&self) -> u64 {
        u64::try_from(self.left()).unwrap_or(0)
    }

    fn left(&self) -> i64 {
        self.steps_left.load(Ordering::Relaxed)
    }
}

/// Adds the steps of one pass over a value to `steps`. Stops when they exceed `most`. Recurses as deep as values
/// nest: as deep as JSON may, plus the nesting of one expression.
fn count_steps(value: &dyn Val, most: u64, steps: &mut u64) {
    *steps += 1;
    if *steps > most {
        return;
    }
    if let Some(text) = value.downcast_ref::<CelString>() {
        *steps += text_steps(text.inner().len());
    } else if let Some(bytes) = value.downcast_ref::<CelBytes>() {
        *steps += text_steps(bytes.inner().len());
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        for element in list.inner() {
            count_steps(element.as_ref(), most, steps);
            if *steps > most {
                return;
            }
        }
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        for (key, value) in map.inner() {
            count_steps(key.inner(), most, steps);
            count_steps(value.as_ref(), most, steps);
            if *steps > most {
                return;
            }
        }
    }
}

/// Steps to process this many bytes.
pub(super) const fn text_steps(bytes: usize) -> u64 {
    (bytes / BYTES_PER_STEP) as u64
}

impl Val for Meter {
    fn get_type(&self) -> &Type {
        &METER
    }

    fn cel_type() -> &'static Type {
        &METER
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v>
    where
        Self: 'v,
    {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl StaticVal for Meter {}
