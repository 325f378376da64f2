//! The export of spans and logs by OTLP, and the log level at run time. `docs/telemetry.md` describes them for users.
//!
//! The state belongs to the process. No function here lets a request wait for a collector: spans and logs go to bounded
//! queues, and are dropped when these are full.

mod destination;
mod export;
pub mod log_level;
mod log_record;
mod span;
mod transport;
mod variables;

pub use destination::{Otlp, Protocol};
pub use export::{Identity, LogExport, configure, finish};
pub use log_record::Hide;
pub use span::{Span, SpanKind};
