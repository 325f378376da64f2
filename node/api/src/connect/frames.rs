//! Finds the borders of HTTP/2 frames in one direction of a connection (RFC 9113, section 4.1).

/// The bytes that a client sends before its first frame.
pub const PREFACE_BYTES: usize = 24;
/// The index of the type in a frame.
pub const TYPE_INDEX: usize = 3;

const HEADER_BYTES: usize = 9;
/// `HEADERS`, `PUSH_PROMISE` and `CONTINUATION`.
const FIELD_BLOCK_TYPES: [u8; 3] = [1, 5, 9];
const END_HEADERS: u8 = 4;

/// A position in a sequence of frames.
#[derive(Debug, Default)]
pub struct FrameCursor {
    header: [u8; HEADER_BYTES],
    header_bytes: usize,
    payload_bytes_left: usize,
    /// False before the first frame, and within a field block.
    allows_any_type: bool,
}

impl FrameCursor {
    pub fn after_preface(bytes: usize) -> Self {
        Self { payload_bytes_left: bytes, ..Self::default() }
    }

    /// Whether a frame of any type may begin here.
    pub const fn is_at_border(&self) -> bool {
        self.allows_any_type && self.header_bytes == 0 && self.payload_bytes_left == 0
    }

    /// Passes all these bytes.
    pub fn advance(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            bytes = &bytes[self.step(bytes)..];
        }
    }

    /// Passes the bytes that belong to the current header or payload, and returns their number.
    pub fn step(&mut self, bytes: &[u8]) -> usize {
        if self.payload_bytes_left > 0 {
            let count = bytes.len().min(self.payload_bytes_left);
            self.payload_bytes_left -= count;
            return count;
        }
        let count = bytes.len().min(HEADER_BYTES - self.header_bytes);
        self.header[self.header_bytes..][..count].copy_from_slice(&bytes[..count]);
        self.header_bytes += count;
        if self.header_bytes == HEADER_BYTES {
            let [high, middle, low, kind, flags, ..] = self.header;
            self.header_bytes = 0;
            self.payload_bytes_left = u32::from_be_bytes([0, high, middle, low]) as usize;
            self.allows_any_type = !FIELD_BLOCK_TYPES.contains(&kind) || flags & END_HEADERS != 0;
        }
        count
    }
}
