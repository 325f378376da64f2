//! A table: an immutable file of keys and values in ascending order of keys.
//!
//! ```text
//! blocks: entries, index, filter … | footer
//! ```
//!
//! There are no gaps between blocks. An index is a tree of blocks. Its entries are the first key of a lower
//! block and the address of that block. Index blocks are written as they fill, so a writer holds one block
//! per level for a file of any size, and a reader holds only the blocks in the cache. A second tree is the
//! index of the filter pages. The footer has the addresses of both roots. It is checked when the file is
//! first used.

mod digest_check;
mod file;
mod footer;
mod index;
mod piece;
mod reader;
mod resident;
mod saved_checksums;
mod scan;
mod writer;

pub use digest_check::{DigestCheck, DigestChecks};
pub(super) use file::check_received_run;
pub(super) use footer::{Kind, PROPERTIES_BYTES};
pub(super) use piece::Piece;
pub(super) use reader::{Seek, TableReader};
pub(super) use saved_checksums::retain_saved_checksums;
pub(super) use scan::Scan;
pub use writer::Summary;
pub(super) use writer::TableWriter;
