//! Why a member accepts no more entries, or a store no more appends.

/// Why no more entries are accepted at the moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Full {
    /// The overlay would exceed its memory limit until a part of it is sealed.
    #[error(
        "unsealed events would take {unsealed_bytes} bytes of memory, the maximum is {maximum}"
    )]
    Memory { unsealed_bytes: u64, maximum: u64 },
    /// This member's disk has too little free space.
    #[error("the disk has {available} bytes of free space, and {reserve} bytes are reserved")]
    Disk { available: u64, reserve: u64 },
    /// Too few voters have free space to commit an append.
    #[error("{full} of {voters} voters have no free space for appends")]
    Followers { full: usize, voters: usize },
    /// The memory usage of this node is close to its limit.
    #[error("{used} of {total} bytes of memory are in use")]
    Pressure { used: u64, total: u64 },
    /// The memory usage of too many voters is close to their limits.
    #[error("the memory of {full} of {voters} voters is almost full")]
    PressedVoters { full: usize, voters: usize },
    /// Appends are slowed down because memory is short, and too many are waiting.
    #[error(
        "memory is short, and appends of {waiting_bytes} bytes would be waiting, the maximum is {maximum}"
    )]
    Slowed { waiting_bytes: u64, maximum: u64 },
}

impl Full {
    /// The cause without numbers, which differ between two calls.
    pub const fn cause(self) -> &'static str {
        match self {
            Self::Memory { .. } => "its memory for unsealed events is full",
            Self::Disk { .. } => "its disk is full",
            Self::Followers { .. } => "too many followers have no free space",
            Self::Pressure { .. } | Self::Slowed { .. } => "its memory is almost full",
            Self::PressedVoters { .. } => "the memory of too many voters is almost full",
        }
    }
}
