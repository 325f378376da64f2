//! Limits the steps, the time and the stack of a validation.
//!
//! The library `jsonschema` has no budget, and its accesses to the data cannot fail. So each access charges the meter
//! of its thread, and an exhausted meter unwinds to [`Budget::spend`]. This runs no panic hook.
//! A build that cannot unwind, such as that of `cargo tour`, finishes the work before it reports the limit.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use reckon_base::limits::{VALIDATION_STACK_BYTES_MAX, VALIDATION_STEPS_MAX, VALIDATION_TIME_MAX};
use tokio::time::Instant;

const BYTES_PER_STEP: usize = 8;
const CHARGES_PER_CLOCK_READ: usize = 256;

/// The work that validations may still do.
#[derive(Debug)]
pub(super) struct Budget {
    steps: usize,
    charges: usize,
    until: Instant,
}

/// The most work that one schema can do after an access to the data, without another access.
#[derive(Debug, Clone, Copy)]
pub(super) struct Prices {
    /// Steps for a field or an item: the subschemas that may apply to it.
    pub value: usize,
    /// How often a regular expression may visit each byte of a string.
    pub string: usize,
    /// The same for the name of a field.
    pub name: usize,
    /// Steps for an error, which copies its path and a part of the schema.
    pub error: usize,
}

/// The limit that ended a validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Exhausted {
    #[error("the validation needs more than {} steps (validation_steps_max)", VALIDATION_STEPS_MAX)]
    Steps,
    #[error("the validation needs more than {:?} (validation_time_max)", VALIDATION_TIME_MAX)]
    Time,
    #[error("the data is nested too deeply for this schema (validation_stack_bytes_max)")]
    Stack,
}

struct Meter {
    steps: Cell<usize>,
    charges: Cell<usize>,
    /// `None`: no validation runs on this thread.
    until: Cell<Option<Instant>>,
    stack_start: Cell<usize>,
    prices: Cell<Prices>,
    /// The limit that the work has passed, in a build that cannot unwind.
    passed: Cell<Option<Exhausted>>,
}

thread_local! {
    static METER: Meter = const {
        Meter {
            steps: Cell::new(0),
            charges: Cell::new(0),
            until: Cell::new(None),
            stack_start: Cell::new(0),
            prices: Cell::new(Prices { value: 0, string: 0, name: 0, error: 0 }),
            passed: Cell::new(None),
        }
    };
}

impl Budget {
    pub fn new(steps: usize, time: Duration) -> Self {
        Self { steps, charges: 0, until: Instant::now() + time }
    }

    pub const fn is_spent(&self) -> bool {
        self.steps == 0
    }

    /// Runs `work`, and subtracts what it charges. The budget is spent after an error.
    pub fn spend<T>(&mut self, prices: Prices, work: impl FnOnce() -> T) -> Result<T, Exhausted> {
        METER.with(|meter| {
            meter.steps.set(self.steps);
            meter.charges.set(self.charges);
            meter.until.set(Some(self.until));
            meter.stack_start.set(stack_address());
            meter.prices.set(prices);
            let result = catch_unwind(AssertUnwindSafe(work));
            meter.until.set(None);
            let result = meter.passed.take().map_or(result, |limit| Err(Box::new(limit)));
            self.steps = if result.is_ok() { meter.steps.get() } else { 0 };
            self.charges = meter.charges.get();
            result.map_err(|payload| match payload.downcast::<Exhausted>() {
                Ok(exhausted) => *exhausted,
                Err(panic) => resume_unwind(panic),
            })
        })
    }
}

/// Charges the steps that `cost` returns. Unwinds if the budget is exhausted.
#[inline]
pub(super) fn charge(cost: impl FnOnce(Prices) -> usize) {
    METER.with(|meter| {
        let Some(until) = meter.until.get() else { return };
        let Some(left) = meter.steps.get().checked_sub(cost(meter.prices.get())) else {
            return stop(meter, Exhausted::Steps);
        };
        meter.steps.set(left);
        if meter.stack_start.get().abs_diff(stack_address()) > VALIDATION_STACK_BYTES_MAX {
            return stop(meter, Exhausted::Stack);
        }
        let charges = meter.charges.get() + 1;
        meter.charges.set(charges);
        if charges.is_multiple_of(CHARGES_PER_CLOCK_READ) && Instant::now() > until {
            stop(meter, Exhausted::Time);
        }
    });
}

/// The steps for `passes` over a text.
pub(super) const fn text_steps(bytes: usize, passes: usize) -> usize {
    1 + bytes.saturating_mul(passes) / BYTES_PER_STEP
}

#[cold]
fn stop(meter: &Meter, exhausted: Exhausted) {
    if cfg!(panic = "unwind") {
        resume_unwind(Box::new(exhausted));
    }
    meter.passed.set(Some(exhausted));
    meter.until.set(None);
}

#[inline]
fn stack_address() -> usize {
    let marker = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&marker)).addr()
}
