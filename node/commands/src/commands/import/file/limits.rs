//! The limits of reading a file. Those of lines are in `input::lines`, and those of events in `reckon_import`.

/// The lines with text that show the format of a file that does not begin with JSON.
pub const HEAD_LINES: usize = 2;
/// With `--from-line`, JSON may follow up to this many other lines.
pub const HEAD_LINES_MAX: usize = 64;
/// The problems that a dry run describes one by one.
pub const DESCRIBED_FAULTS_MAX: usize = 5;
/// The characters of a value or a name that a message shows.
pub const SHOWN_CHARS_MAX: usize = 64;
/// The names of columns that a message lists.
pub const SHOWN_NAMES_MAX: usize = 30;
/// The columns of a table: those of Excel. Each takes memory, also if it is empty.
pub const COLUMNS_MAX: usize = 16_384;
/// The first pass over a file ends if it begins with this many invalid records. It is then probably the wrong file.
pub const LEADING_FAULTS_MAX: usize = 1_000;
