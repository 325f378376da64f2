//! Marks the metadata into which an upcast has copied values of encrypted data. An erasure covers it like the data.

/// The content type of such metadata. Read models have stored this text, so it must not change.
pub const CONTENT_TYPE: &str = "application/json; source=data";
