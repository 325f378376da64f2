//! Links listed increments to a chain. Two leaders may have uploaded the same seals, so increments can overlap. Pure.

use std::time::Duration;

use reckon_base::limits;

use crate::increments::Listed;

/// Increments that continue a backup, each after the one before.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Chain {
    pub increments: Vec<Listed>,
    /// The next increment is missing, and there are later ones.
    pub is_broken: bool,
    /// The indexes at which two writers meet. Only the heads show whether they have one history.
    pub(crate) joints: Vec<usize>,
}

impl Chain {
    /// The increments that cover a long time without a point, each after its predecessor. `None`: that is the backup.
    pub fn gaps(
        &self,
        backup_seal: u64,
        backup_event_us: u64,
    ) -> impl Iterator<Item = (Option<&Listed>, &Listed)> {
        let earlier = std::iter::once(None).chain(self.increments.iter().map(Some));
        earlier.zip(&self.increments).filter(move |(earlier, later)| {
            let seals = later.seal - earlier.map_or(backup_seal, |it| it.seal);
            let from_us = earlier.map_or(backup_event_us, |it| it.last_event_us);
            let time = Duration::from_micros(later.last_event_us.saturating_sub(from_us));
            // The store was idle before a single seal. And it seals only if it has changed.
            seals > limits::INCREMENT_GAP_SEALS || (seals > 1 && time > limits::INCREMENT_GAP_TIME)
        })
    }

    /// The chain from `seal` up to the first increment that is not wanted. `listed` is in the order of its seals.
    pub(crate) fn link(
        mut seal: u64,
        listed: Vec<Listed>,
        is_wanted: impl Fn(&Listed) -> bool,
    ) -> Self {
        let (mut chain, mut is_joint) = (Self::default(), true);
        for increment in listed {
            if increment.seal <= seal {
                is_joint = true;
                continue;
            }
            chain.is_broken = increment.first_seal > seal;
            if chain.is_broken {
                continue;
            }
            if !is_wanted(&increment) {
                break;
            }
            if std::mem::take(&mut is_joint) || increment.first_seal < seal {
                chain.joints.push(chain.increments.len());
            }
            seal = increment.seal;
            chain.increments.push(increment);
        }
        chain
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Links increments with these first and last seals to seal 10. The point is seal 19.
    #[track_caller]
    fn check(seals: &[(u64, u64)], expected: &[u64], is_broken: bool) -> Chain {
        let listed = seals.iter().map(|(first, seal)| {
            Listed::parse(format!("000001-{seal:010}-{first}-7-8-ab"), 1).unwrap()
        });
        let chain = Chain::link(10, listed.collect(), |increment| increment.seal < 20);
        let found: Vec<_> = chain.increments.iter().map(|increment| increment.seal).collect();
        assert_eq!((found.as_slice(), chain.is_broken), (expected, is_broken));
        chain
    }

    #[test]
    fn overlapping_increments_form_one_chain() {
        check(&[(8, 11), (10, 11), (11, 12), (10, 14), (12, 14)], &[11, 12, 14], false);
        check(&[(10, 11), (12, 13), (11, 15)], &[11, 15], false);
        let seals = [(10, 11), (11, 12), (11, 12), (12, 13), (13, 14), (13, 15)];
        assert_eq!(check(&seals, &[11, 12, 13, 14, 15], false).joints, [0, 2, 4]);
    }

    #[test]
    fn increment_with_many_seals_is_a_gap() {
        let chain = check(&[(0, 13), (13, 19)], &[13, 19], false);
        assert!(chain.gaps(0, 8).eq([(None, &chain.increments[0])]));
        assert_eq!(chain.gaps(1, 8).count(), 0);
    }

    #[test]
    fn few_seals_spanning_minutes_are_a_gap() {
        let mut chain = check(&[(10, 12)], &[12], false);
        chain.increments[0].last_event_us = 70_000_000;
        let gaps = |seal, last_event_us| chain.gaps(seal, last_event_us).count();
        assert_eq!([gaps(10, 0), gaps(11, 0), gaps(10, 20_000_000)], [1, 0, 0]);
    }

    #[test]
    fn gap_matters_only_before_the_point() {
        check(&[(10, 11), (12, 13), (13, 14)], &[11], true);
        check(&[(10, 11), (19, 20)], &[11], true);
        check(&[(10, 11), (11, 20), (21, 22)], &[11], false);
    }
}
