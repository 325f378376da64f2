//! Decides when a standby closes its source, and when it founds its store: with the last state of the closed source, or
//! with an approved loss. Pure.
//!
//! The standby closes the source only if it can take over at once, or if its loss is approved.

#[cfg(test)]
mod tests;

use std::time::Duration;

/// The state of one requested promotion.
#[derive(Debug, Clone)]
pub(super) struct PromotionJudge {
    phase: Phase,
    /// The time without progress after which a loss is offered.
    quiet_time: Duration,
    /// The time that a source needs to find an approved promotion, and to close.
    closing_time: Duration,
    /// The time of the last progress, since the request.
    advanced_at: Duration,
    point_id: String,
    fetched_bytes: Option<u64>,
}

/// What the standby knows at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Observation<'a> {
    /// The time since the request.
    pub elapsed: Duration,
    /// The point of the volume.
    pub point_id: &'a str,
    /// Names the loss of everything after that point.
    pub loss_nonce: &'a str,
    pub approved_nonce: &'a str,
    /// The generation of the promotion by which the source is closed in that point.
    pub closed_generation: Option<u64>,
    /// `None`: the last download has failed. A download that fails again and again is no progress.
    pub fetched_bytes: Option<u64>,
    /// Whether a poll since the request has reached the newest point of the location.
    pub is_current: bool,
    /// Whether a poll since the request has ended, also with an error.
    pub has_polled: bool,
    /// Whether this node has written a promotion to the location, perhaps before a restart.
    pub has_announced: bool,
}

/// What the standby does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Wait,
    /// It shows the nonce of its point, and waits.
    OfferLoss,
    /// It writes its promotion to the location, and passes the result to [`PromotionJudge::conclude`].
    Announce {
        is_first: bool,
    },
    Found {
        is_lossless: bool,
    },
}

/// The result of [`Action::Announce`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Announcement {
    Written {
        generation: u64,
    },
    /// The source is not closed, but an approval may replace that: the location may be lost together with the source.
    Postponed,
    /// Not even an approval permits the promotion, for example because another node was promoted.
    Refused,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The location is not known to have the promotion.
    CatchingUp,
    /// The location has it, so the source closes if it can upload its last state.
    AwaitingLastIncrement { generation: u64 },
    /// The loss is approved, but the location has not accepted that yet. The standby repeats it until this time.
    /// A restart loses the generation.
    RepeatingApproval { generation: Option<u64>, until: Duration },
    /// The location has it with an approved loss, so the source closes in any case. It may serve until this time.
    ClosingSource { generation: u64, until: Duration },
}

impl Phase {
    const fn generation(self) -> Option<u64> {
        match self {
            Self::CatchingUp => None,
            Self::RepeatingApproval { generation, .. } => generation,
            Self::AwaitingLastIncrement { generation } | Self::ClosingSource { generation, .. } => {
                Some(generation)
            }
        }
    }
}

impl Observation<'_> {
    pub fn is_approved(&self) -> bool {
        self.approved_nonce == self.loss_nonce
    }

    /// Whether an announcement in this generation may lead to the founding, so that the source must not serve again.
    pub fn is_final_in(&self, generation: u64) -> bool {
        self.is_approved() || self.closed_generation == Some(generation)
    }
}

impl PromotionJudge {
    pub const fn new(quiet_time: Duration, closing_time: Duration) -> Self {
        Self {
            phase: Phase::CatchingUp,
            quiet_time,
            closing_time,
            advanced_at: Duration::ZERO,
            point_id: String::new(),
            fetched_bytes: None,
        }
    }

    /// Never founds the store. A take-over may have opened the source again, so an announcement directly precedes that.
    pub fn step(&mut self, seen: &Observation<'_>) -> Action {
        self.note_progress(seen);
        let is_due = match self.phase {
            Phase::CatchingUp => {
                seen.is_approved() || (seen.is_current && seen.fetched_bytes.is_some())
            }
            Phase::AwaitingLastIncrement { .. } | Phase::RepeatingApproval { .. } => {
                self.has_last_state(seen) || seen.is_approved()
            }
            Phase::ClosingSource { until, .. } => {
                self.has_last_state(seen)
                    || (seen.is_approved() && self.is_quiet(seen) && seen.elapsed >= until)
            }
        };
        if is_due {
            Action::Announce { is_first: self.phase.generation().is_none() }
        } else if self.is_quiet(seen) {
            Action::OfferLoss
        } else {
            Action::Wait
        }
    }

    /// `seen` has the point and the approval that led to the announcement, and the time of its end.
    pub fn conclude(&mut self, seen: &Observation<'_>, announcement: Announcement) -> Action {
        let has_waited = match announcement {
            Announcement::Written { generation } => {
                if self.phase.generation() != Some(generation) {
                    self.phase = Phase::AwaitingLastIncrement { generation };
                    self.advanced_at = seen.elapsed;
                }
                if self.has_last_state(seen) {
                    return Action::Found { is_lossless: true };
                }
                if seen.is_approved() && !matches!(self.phase, Phase::ClosingSource { .. }) {
                    self.phase = Phase::ClosingSource {
                        generation,
                        until: seen.elapsed + self.closing_time,
                    };
                    return Action::Wait;
                }
                self.is_quiet(seen)
            }
            Announcement::Postponed => {
                let generation = self.phase.generation();
                match self.phase {
                    // A source that cannot upload serves until the location has the approval.
                    Phase::CatchingUp | Phase::AwaitingLastIncrement { .. }
                        if seen.is_approved() && (seen.has_announced || generation.is_some()) =>
                    {
                        let until = seen.elapsed + self.quiet_time;
                        self.phase = Phase::RepeatingApproval { generation, until };
                        return Action::Wait;
                    }
                    Phase::RepeatingApproval { until, .. } if seen.elapsed < until => {
                        return Action::Wait;
                    }
                    _ => self.phase = Phase::CatchingUp,
                }
                // An approval follows an offer. If that request has lapsed, one more poll for new points suffices.
                self.is_quiet(seen) || (seen.is_approved() && seen.has_polled)
            }
            Announcement::Refused => {
                self.phase = Phase::CatchingUp;
                return Action::Wait;
            }
        };
        if !has_waited {
            Action::Wait
        } else if seen.is_approved() {
            Action::Found { is_lossless: false }
        } else {
            Action::OfferLoss
        }
    }

    fn note_progress(&mut self, seen: &Observation<'_>) {
        let has_fetched =
            seen.fetched_bytes.zip(self.fetched_bytes).is_some_and(|(now, last)| now != last);
        if has_fetched || seen.point_id != self.point_id {
            self.advanced_at = seen.elapsed;
        }
        seen.point_id.clone_into(&mut self.point_id);
        self.fetched_bytes = seen.fetched_bytes;
    }

    fn is_quiet(&self, seen: &Observation<'_>) -> bool {
        seen.elapsed >= self.advanced_at + self.quiet_time
    }

    fn has_last_state(&self, seen: &Observation<'_>) -> bool {
        seen.closed_generation.is_some_and(|generation| self.phase.generation() == Some(generation))
    }
}
