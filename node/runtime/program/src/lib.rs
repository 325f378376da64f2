//! What the programs `reckon` and `reckon-connect` share.

pub mod credentials;
pub mod endpoint;
pub mod logging;
pub mod probe;
pub mod process;
