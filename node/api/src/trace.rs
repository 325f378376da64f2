//! The trace context of a call: the header `traceparent` of W3C Trace Context.

use std::fmt;
use std::str::FromStr;

use http::HeaderValue;

/// The name of the header.
pub const TRACE_HEADER: &str = "traceparent";

tokio::task_local! {
    static CURRENT: Option<TraceParent>;
}

/// A span in a trace. Neither id consists of zeros.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceParent {
    pub trace_id: [u8; 16],
    pub span_id: [u8; 8],
    pub flags: u8,
}

/// A text is not a trace context.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "is not a W3C trace context such as 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
)]
pub struct InvalidTraceParent;

impl TraceParent {
    /// The size of the binary form.
    pub const BYTES: usize = 25;

    /// The context in a header. An invalid one counts as absent, as the standard demands.
    pub fn of_header(value: &[u8]) -> Option<Self> {
        str::from_utf8(value).ok()?.parse().ok()
    }

    pub fn to_header(self) -> HeaderValue {
        HeaderValue::try_from(self.to_string()).expect("digits and dashes are a valid value")
    }

    pub fn from_bytes(bytes: [u8; Self::BYTES]) -> Self {
        let mut context = Self { trace_id: [0; 16], span_id: [0; 8], flags: bytes[24] };
        context.trace_id.copy_from_slice(&bytes[..16]);
        context.span_id.copy_from_slice(&bytes[16..24]);
        context
    }

    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [self.flags; Self::BYTES];
        bytes[..16].copy_from_slice(&self.trace_id);
        bytes[16..24].copy_from_slice(&self.span_id);
        bytes
    }

    /// Runs `work` so that the calls of a [`Client`](crate::Client) in it have this context. Tasks that it spawns do
    /// not inherit it.
    pub fn scope<F: Future>(context: Option<Self>, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(context, work)
    }

    /// The context of the surrounding [`Self::scope`].
    pub fn current() -> Option<Self> {
        CURRENT.try_with(|context| *context).ok().flatten()
    }
}

impl FromStr for TraceParent {
    type Err = InvalidTraceParent;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut parts = text.split('-');
        let mut number = |digits: usize| {
            let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
            let part = parts.next().filter(|it| it.len() == digits && it.bytes().all(is_digit));
            part.and_then(|it| u128::from_str_radix(it, 16).ok()).ok_or(InvalidTraceParent)
        };
        let (version, trace_id, span_id, flags) =
            (number(2)?, number(32)?, number(16)?, number(2)?);
        // Later versions may add parts.
        let is_too_long = version == 0 && parts.next().is_some();
        if version == 0xff || trace_id == 0 || span_id == 0 || is_too_long {
            return Err(InvalidTraceParent);
        }
        let span_id = (span_id as u64).to_be_bytes();
        Ok(Self { trace_id: trace_id.to_be_bytes(), span_id, flags: flags as u8 })
    }
}

impl fmt::Display for TraceParent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace, span) = (u128::from_be_bytes(self.trace_id), u64::from_be_bytes(self.span_id));
        write!(f, "00-{trace:032x}-{span:016x}-{:02x}", self.flags)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-0af7651916cd43dd8448eb211c80319c-00ad6b7169203331-01";

    #[test]
    fn text_and_bytes_keep_the_context() {
        let context: TraceParent = VALID.parse().unwrap();
        assert_eq!(TraceParent::from_bytes(context.to_bytes()).to_string(), VALID);
        assert_eq!(format!("01{}-more", &VALID[2..]).parse(), Ok(context));
    }

    #[test]
    fn invalid_contexts_are_refused() {
        for text in [
            String::new(),
            VALID.to_uppercase(),
            format!("{VALID}-more"),
            format!("ff{}", &VALID[2..]),
            VALID.replace("00ad6b7169203331", "0000000000000000"),
            VALID.replace("0af7651916cd43dd8448eb211c80319c", &"0".repeat(32)),
            VALID.replace("-01", "-+1"),
            VALID[..54].to_owned(),
        ] {
            assert_eq!(text.parse::<TraceParent>(), Err(InvalidTraceParent), "{text}");
        }
    }
}
