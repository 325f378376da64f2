//! The conversion of events to their current schema version, as options of the command line.

/// Whether events are converted, and what happens if that fails.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct UpcastArgs {
    /// Convert events to the current schema version of their type. If that fails, a read ends and a consumer parks the
    /// event.
    #[arg(long)]
    pub upcast: bool,
    /// Accept an event whose upcast fails, in its older version.
    #[arg(long, requires = "upcast")]
    pub accept_unconverted: bool,
}
