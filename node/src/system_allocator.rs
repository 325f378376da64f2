//! Replaces `allocator.rs` in a build without jemalloc. The system's allocator decides alone when it returns memory.

pub const fn start_background_threads() {}

pub const fn release() {}
