//! The limits of schemas and of the validation of events.

use std::time::Duration;

/// Largest definition of one version, as stored. Every checkpoint contains all definitions.
pub const SCHEMA_BYTES_MAX: usize = 64 << 10;
/// Largest JSON Schema in a request, with its white space.
pub const SCHEMA_TEXT_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;
/// Most rules of one version. Each has the step limit of an expression.
pub const SCHEMA_RULES_MAX: usize = 16;
/// Most upcast steps that one version adds.
pub const SCHEMA_UPCASTS_MAX: usize = 32;
/// Deepest nesting of a JSON Schema, and longest chain of subschemas for one value. Both are walked recursively.
pub const SCHEMA_NESTING_MAX: usize = 32;
/// Most subschemas that apply to one value. References can multiply them exponentially.
pub const SCHEMA_BRANCHES_MAX: usize = 2_000;
/// Most different regular expressions in a JSON Schema.
pub const SCHEMA_PATTERNS_MAX: usize = 32;
/// Text of all different regular expressions in a JSON Schema. Classes are expanded before the next limit applies.
pub const SCHEMA_PATTERN_TEXT_BYTES_MAX: usize = 8 << 10;
/// Largest compiled regular expression.
pub const SCHEMA_PATTERN_BYTES_MAX: usize = 512 << 10;
/// Memory for the states that one regular expression builds while it matches.
pub const SCHEMA_PATTERN_CACHE_BYTES: usize = 64 << 10;
/// Estimated memory of one compiled version, or of the upcasts of one type. It must not displace the whole cache.
pub const SCHEMA_COMPILED_BYTES_MAX: usize = SCHEMA_CACHE_BYTES_MIN / 2;
/// Estimated memory that all compiled versions may use on every node. Compiled upcasts may use as much again.
pub const SCHEMA_CACHE_BYTES_MIN: usize = 16 << 20;
/// On a larger node, each of the two caches may use the memory limit divided by this number.
pub const SCHEMA_CACHE_MEMORY_DIVISOR: u64 = 16;

/// Steps for one event and its JSON Schema. A step is one access to a value, or 8 bytes of text.
pub const VALIDATION_STEPS_MAX: usize = 20_000_000;
/// Time for one event and its JSON Schema. It bounds work that steps underestimate, such as very long numbers.
pub const VALIDATION_TIME_MAX: Duration = Duration::from_secs(5);
/// Stack that a validation may use. Threads have 2 MiB.
pub const VALIDATION_STACK_BYTES_MAX: usize = 768 << 10;
/// Largest data that a thread of clients validates itself.
pub const VALIDATION_INLINE_BYTES_MAX: usize = 8 << 10;
/// Steps that a thread of clients spends on one append or chunk. Other threads validate the remaining events.
pub const VALIDATION_INLINE_STEPS_MAX: usize = 250_000;
/// After this time a thread turns to other requests before it validates further events.
pub const VALIDATION_TURN: Duration = Duration::from_millis(5);
/// Costly validations and compilations at once. Each may need 32 times the size of its event in memory.
pub const VALIDATIONS_MAX: usize = 2;
/// Longest path or message of a violation. Statuses are sent in headers.
pub const VIOLATION_BYTES_MAX: usize = 256;
/// Shortest time between two log lines about violations.
pub const VIOLATION_LOG_INTERVAL: Duration = Duration::from_secs(10);

const _: () = assert!(VALIDATION_INLINE_STEPS_MAX < VALIDATION_STEPS_MAX);
