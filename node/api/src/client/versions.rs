//! Notices that a removal has overtaken the read of one stream. The store does not report that: the versions of the
//! events have a gap, or end early.

use crate::v1::{self, read_from};

/// The versions that the read of a stream must return.
#[derive(Debug, Clone, Copy)]
pub(super) struct VersionCheck {
    /// The readable versions when the read began, both inclusive.
    first: i64,
    last: i64,
    /// 1 or -1.
    step: i64,
    /// The version of the next event. `None`: a time decides where the read begins, and it has had no event.
    next: Option<i64>,
    /// The header does not say at which version such a read must end.
    ends_by_time: bool,
    /// Whether the current call has returned an event.
    has_advanced: bool,
}

/// What the end of a call means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Complete,
    Overtaken,
    /// The time or a removal has ended the call. The header of a further call tells which.
    Unconfirmed,
}

impl VersionCheck {
    pub fn new(request: &v1::ReadRequest, header: &v1::ReadHeader) -> Self {
        let last = header.last_version;
        let first = if header.first_version < 0 { last + 1 } else { header.first_version };
        let is_backward = request.direction() == v1::Direction::Backward;
        let start = match request.from.and_then(|from| from.kind) {
            _ if request.since_us.is_some() || request.until_us.is_some() => None,
            Some(read_from::Kind::TimeUs(_)) => None,
            Some(read_from::Kind::At(version)) => Some(version.try_into().unwrap_or(i64::MAX)),
            Some(read_from::Kind::Start(_)) => Some(first),
            Some(read_from::Kind::End(_)) => Some(last + 1),
            None => Some(if is_backward { last } else { first }),
        };
        let end_us = if is_backward { request.since_us } else { request.until_us };
        Self {
            first,
            last,
            step: if is_backward { -1 } else { 1 },
            next: start.map(|start| if is_backward { start.min(last) } else { start.max(first) }),
            ends_by_time: end_us.is_some(),
            has_advanced: false,
        }
    }

    /// Continues after some events. Returns whether a version is missing before or between them.
    pub fn pass(&mut self, events: &[v1::Event]) -> bool {
        let mut has_gap = false;
        for version in events.iter().map(|event| event.version.cast_signed()) {
            has_gap |= self.next.is_some_and(|next| next != version);
            self.next = Some(version + self.step);
            self.has_advanced = true;
        }
        has_gap
    }

    /// Begins a further call. Returns whether its header reports a removal since the first call.
    pub fn reopen(&mut self, removed: Option<v1::RemovedEvents>) -> bool {
        self.has_advanced = false;
        removed.is_some_and(|removed| removed.first_version.cast_signed() > self.first)
    }

    /// Judges a call that has ended before the limit of the read.
    pub fn end(self) -> End {
        let has_rest = self.next.is_some_and(|next| (self.first..=self.last).contains(&next));
        if !has_rest {
            End::Complete
        } else if !self.ends_by_time {
            End::Overtaken
        } else if self.has_advanced {
            End::Unconfirmed
        } else {
            End::Complete
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the versions 2 to 5, and gets these.
    fn judge(request: &v1::ReadRequest, versions: &[u64]) -> (bool, End) {
        let header = v1::ReadHeader { first_version: 2, last_version: 5, ..Default::default() };
        let event = |version: &u64| v1::Event { version: *version, ..Default::default() };
        let mut check = VersionCheck::new(request, &header);
        (check.pass(&versions.iter().map(event).collect::<Vec<_>>()), check.end())
    }

    #[test]
    fn gaps_and_early_ends_are_noticed() {
        let forward = v1::ReadRequest::default();
        let backward =
            v1::ReadRequest { direction: v1::Direction::Backward.into(), ..forward.clone() };
        let until = v1::ReadRequest { until_us: Some(9), ..forward.clone() };
        let since = v1::ReadRequest { since_us: Some(9), ..forward.clone() };
        let from = Some(v1::ReadFrom { kind: Some(read_from::Kind::At(9)) });
        let beyond = v1::ReadRequest { from, ..forward.clone() };
        for (request, versions, expected) in [
            (&forward, &[2, 3, 4, 5][..], (false, End::Complete)),
            (&forward, &[4, 5], (true, End::Complete)),
            (&forward, &[2, 5], (true, End::Complete)),
            (&forward, &[2, 3], (false, End::Overtaken)),
            (&forward, &[], (false, End::Overtaken)),
            (&backward, &[5, 4, 3, 2], (false, End::Complete)),
            (&backward, &[5, 4], (false, End::Overtaken)),
            (&until, &[2, 3], (false, End::Unconfirmed)),
            (&until, &[2, 3, 4, 5], (false, End::Complete)),
            (&until, &[], (false, End::Complete)),
            (&since, &[4, 5], (false, End::Complete)),
            (&since, &[4], (false, End::Overtaken)),
            (&beyond, &[], (false, End::Complete)),
        ] {
            assert_eq!(judge(request, versions), expected, "{request:?} {versions:?}");
        }
    }
}
