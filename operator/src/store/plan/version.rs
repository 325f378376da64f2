//! Checks whether the version in `spec.image` may follow the versions that run. Versions must be adjacent, one minor
//! apart at most, so that nodes of both can work together while pods are replaced. A downgrade is refused if the older
//! version cannot read the storage format, or does not support the store's feature level (the replicated number that
//! enables new commands in the log).
//!
//! The version is the tag of the image. Only semantic versions are checked, with or without a leading `v`. Development
//! tags, shortened tags such as `1.2` and images without a tag are accepted.

use reckon_crds::MemberTls;
use semver::Version;

use super::verdict::{Outcome, Verdict, reason};
use super::{Action, ManagementMode, Observed, Plan};
use crate::store::security::FEATURE_LEVEL_OF_TLS;

/// The feature level of schemas, links, archives and encryption.
pub const FEATURE_LEVEL_OF_DATA: u32 = 5;

/// The feature level of the KurrentDB protocol, and of users with passwords.
pub const FEATURE_LEVEL_OF_KURRENTDB: u32 = 7;

/// The feature level of continuous backups.
pub const FEATURE_LEVEL_OF_INCREMENTS: u32 = 8;

/// The feature level of the versions that give the source of a restore its own variables.
pub const FEATURE_LEVEL_OF_RESTORE_VARIABLES: u32 = 9;

/// The feature level of updates of links, and of `skipFailed` and `acceptUncovered`.
pub const FEATURE_LEVEL_OF_LINK_UPDATES: u32 = 10;

/// The level of the first nodes that need `security.insecure` to start without security files.
pub const FEATURE_LEVEL_OF_CLOSED_NODES: u32 = 10;

/// What nodes support from a version on, until the next entry.
#[derive(Debug)]
struct Release {
    since: Version,
    /// The only storage format that they read.
    format: u32,
    /// The newest feature level that they support.
    level: u32,
}

/// The versions with a new storage format or feature level, oldest first.
static RELEASES: [Release; 8] = [
    Release { since: Version::new(0, 1, 0), format: 2, level: 1 },
    Release { since: Version::new(0, 2, 0), format: 2, level: 4 },
    Release { since: Version::new(0, 2, 1), format: 2, level: 5 },
    Release { since: Version::new(0, 2, 2), format: 2, level: 6 },
    Release { since: Version::new(0, 2, 3), format: 2, level: 7 },
    Release { since: Version::new(0, 2, 4), format: 2, level: 8 },
    Release { since: Version::new(0, 2, 5), format: 2, level: 9 },
    Release { since: Version::new(0, 3, 0), format: 2, level: 10 },
];

/// A running version and its storage format; the format is 0 if the node does not report it or does not answer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Running {
    version: Version,
    format_version: u32,
}

/// Blocks a refused version: removes everything from the plan that would start pods with it. Members and volumes are
/// still managed.
pub fn block_refused(observed: &Observed, plan: &mut Plan) {
    let Some(refusal) = refusal(observed) else { return };
    plan.shape = None;
    let applied = is_applied(observed);
    plan.actions.retain(|action| match action {
        Action::ReplaceSet { .. } => false,
        // The replacement pod would have the refused image.
        Action::RestartPod { .. } => !applied,
        _ => true,
    });
    let has_pods = observed.desired.mode == ManagementMode::Full
        && observed.set.as_ref().is_some_and(|set| set.replicas > 0);
    let leaderless = has_pods && plan.verdict.quorum == Some(false);
    if !leaderless && plan.verdict.outcome != Outcome::Stalled {
        let quorum = plan.verdict.quorum;
        plan.verdict = Verdict { quorum, ..Verdict::stalled(reason::VERSION_REFUSED, refusal) };
    }
}

/// Whether new pods get the image in the specification.
pub fn is_applied(observed: &Observed) -> bool {
    let applied = observed.set.as_ref().and_then(|set| set.image.as_deref());
    applied.is_some_and(|applied| is_same_image(applied, &observed.desired.image))
}

/// Whether a pod must get another image because the operator has a new default image.
pub fn follows_operator(observed: &Observed) -> bool {
    let other = |image: &String| {
        // An admission webhook may add the digest of a tag.
        let tagged = image.split_once('@').map_or(image.as_str(), |(tagged, _)| tagged);
        ![image, tagged].iter().any(|it| is_same_image(it, &observed.desired.image))
    };
    let mut images = observed.pods.iter().filter_map(|pod| pod.image.as_ref());
    observed.desired.image_of_operator && images.any(other)
}

/// Whether two images are equal. The registry is ignored: an admission webhook may set a mirror.
pub fn is_same_image(image: &str, other: &str) -> bool {
    image.rsplit('/').next() == other.rsplit('/').next()
}

/// Whether the version in the tag of an image lacks a feature level. It refuses the settings and grants of this level.
pub fn image_lacks_level(image: &str, level: u32) -> bool {
    image_tag(image).and_then(parse).is_some_and(|it| level_of(&it) < level)
}

/// Whether the tag of an image is a version with a feature level.
pub fn image_has_level(image: &str, level: u32) -> bool {
    image_tag(image).and_then(parse).is_some_and(|it| level_of(&it) >= level)
}

/// Whether a version that lacks a feature level runs, or is about to start.
pub fn has_nodes_below(observed: &Observed, level: u32) -> bool {
    let is_old = |it: &Running| level_of(&it.version) < level;
    observed.feature_level() < Some(level)
        && (image_lacks_level(&observed.desired.image, level)
            || running_versions(observed).iter().any(is_old))
}

/// A warning for a version that may meet data of a newer feature level; `None` if it supports the newest level.
pub fn feature_level_warning(version: &str) -> Option<String> {
    let version = parse(version)?;
    let known = level_of(&version);
    (known < RELEASES.last()?.level).then(|| {
        format!(
            "Version {version} supports feature level {known}: data of a store with a higher \
             level needs a newer version."
        )
    })
}

/// The same warning for the version in `spec.image`.
pub fn feature_level_warning_of_image(observed: &Observed) -> Option<String> {
    image_tag(&observed.desired.image).and_then(feature_level_warning)
}

/// Why the image in `spec.image` must not follow the running versions; `None` if it may.
fn refusal(observed: &Observed) -> Option<String> {
    let wanted = parse(image_tag(&observed.desired.image)?)?;
    let (running, level) = (running_versions(observed), observed.feature_level().unwrap_or(0));
    let why = if is_applied(observed) {
        // The image was checked before it was applied, but the feature level may have been raised manually since.
        level_refusal(&running, level, &wanted)
    } else {
        // Pods that have not answered yet may never have run their version, so the last reported one counts too.
        let versions: Vec<Running> = running.into_iter().chain(last_reported(observed)).collect();
        reason_to_refuse(&versions, level, &wanted).or_else(|| tls_refusal(observed, &wanted))
    }?;
    let applied = observed.set.as_ref().and_then(|set| set.image.as_deref());
    let current = applied.map_or_default(|image| format!(" (the current image is {image})"));
    Some(format!(
        "{why} The objects stay unchanged until spec.image names an allowed version{current}."
    ))
}

/// Why a version cannot run a store whose members use TLS. A new store uses it at any feature level.
fn tls_refusal(observed: &Observed, wanted: &Version) -> Option<String> {
    let uses_tls = observed.status.cluster_id.is_some()
        && observed.status.security.as_ref()?.members != MemberTls::Accept;
    (uses_tls && level_of(wanted) < FEATURE_LEVEL_OF_TLS)
        .then(|| format!("Version {wanted} cannot run this store: it does not support TLS."))
}

/// The versions of the pods; without pods, the version in the status.
fn running_versions(observed: &Observed) -> Vec<Running> {
    let pods = observed.pods.iter();
    let mut running: Vec<Running> = pods
        .filter_map(|pod| match &pod.node {
            Some(node) => {
                let format_version = node.format_version;
                Some(Running { version: parse(&node.version)?, format_version })
            }
            // A pod that cannot start does not count, nor does a pod of a store that does not exist yet. Otherwise a
            // wrong image could never be corrected.
            None if pod.start_problem.is_some() || observed.status.cluster_id.is_none() => None,
            None => {
                let version = parse(image_tag(pod.image.as_deref()?)?)?;
                Some(Running { version, format_version: 0 })
            }
        })
        .collect();
    if running.is_empty() {
        running.extend(last_reported(observed));
    }
    running
}

/// The version for the status: the oldest one that a node may have run last.
pub fn oldest_version(observed: &Observed) -> Option<String> {
    let reported = observed.pods.iter().filter_map(|pod| Some(&pod.node.as_ref()?.version));
    let mut versions: Vec<_> = reported.filter(|version| !version.is_empty()).collect();
    if versions.is_empty() || versions.len() < observed.pods.len() {
        versions.extend(&observed.status.version);
    }
    versions.into_iter().min_by_key(|version| parse(version)).cloned()
}

/// The last result of [`oldest_version`].
fn last_reported(observed: &Observed) -> Option<Running> {
    let version = parse(observed.status.version.as_deref()?)?;
    Some(Running { version, format_version: 0 })
}

/// Why a version must not follow the running versions of a store with this feature level.
fn reason_to_refuse(running: &[Running], level: u32, wanted: &Version) -> Option<String> {
    let oldest = running.iter().map(|one| &one.version).min()?;
    let newest = running.iter().max_by_key(|one| &one.version)?;
    for version in [oldest, &newest.version] {
        if !is_adjacent(version, wanted) {
            return Some(format!(
                "Version {wanted} must not follow version {version}: change one minor version at \
                 a time."
            ));
        }
    }
    let format = running.iter().map(|one| one.format_version).max()?;
    if *wanted < newest.version && format_of(wanted) < format {
        return Some(format!(
            "Version {wanted} cannot read the data of version {}: it supports storage format {}, \
             but the volumes have format {format}.",
            newest.version,
            format_of(wanted)
        ));
    }
    level_refusal(running, level, wanted)
}

/// Why a version cannot run a store of this feature level.
fn level_refusal(running: &[Running], level: u32, wanted: &Version) -> Option<String> {
    let newest = running.iter().map(|one| &one.version).max()?;
    let known = level_of(wanted);
    (wanted < newest && known < level).then(|| {
        format!(
            "Version {wanted} cannot run this store: it supports feature level {known}, but the \
             store has level {level}, which version {newest} supports."
        )
    })
}

/// Whether two versions are at most one minor apart. The first minor of a major may follow any minor of the previous
/// major.
fn is_adjacent(one: &Version, other: &Version) -> bool {
    let (low, high) = if one <= other { (one, other) } else { (other, one) };
    match high.major - low.major {
        0 => high.minor - low.minor <= 1,
        1 => high.minor == 0,
        _ => false,
    }
}

/// The storage format of a version; 0 before the first release.
fn format_of(version: &Version) -> u32 {
    release_of(version).map_or(0, |release| release.format)
}

/// The newest feature level that a version supports; 0 before the first release.
pub(super) fn level_of(version: &Version) -> u32 {
    release_of(version).map_or(0, |release| release.level)
}

/// The release entry of a version. A pre-release counts as its release.
fn release_of(version: &Version) -> Option<&'static Release> {
    let version = Version::new(version.major, version.minor, version.patch);
    RELEASES.iter().rev().find(|release| release.since <= version)
}

/// The tag of an image: `1.2.3` for `registry:5000/team/node:1.2.3@sha256:…`.
fn image_tag(image: &str) -> Option<&str> {
    let name = image.split('@').next()?;
    let last = name.rsplit('/').next()?;
    last.split_once(':').map(|(_, tag)| tag)
}

fn parse(text: &str) -> Option<Version> {
    Version::parse(text.strip_prefix('v').unwrap_or(text)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks whether `wanted` may follow the running versions, each given with its storage format.
    #[track_caller]
    fn check(running: &[(&str, u32)], wanted: &str, refused: Option<&str>) {
        let running: Vec<Running> = running
            .iter()
            .map(|(version, format_version)| Running {
                version: parse(version).expect("a version"),
                format_version: *format_version,
            })
            .collect();
        let verdict = reason_to_refuse(&running, 1, &parse(wanted).expect("a version"));
        match (&verdict, refused) {
            (None, None) => {}
            (Some(message), Some(part)) if message.contains(part) => {}
            _ => panic!("{running:?} to {wanted}: expected {refused:?}, got {verdict:?}"),
        }
    }

    #[test]
    fn version_below_the_feature_level_is_refused() {
        let running = |version| vec![Running { version, format_version: 2 }];
        let (old, new) = (Version::new(0, 1, 0), Version::new(0, 2, 0));
        let refusal = reason_to_refuse(&running(new.clone()), 2, &old).expect("a refusal");
        for part in ["Version 0.1.0", "level 1", "version 0.2.0", "level 2"] {
            assert!(refusal.contains(part), "{part} is not in: {refusal}");
        }
        assert_eq!(
            reason_to_refuse(&running(new.clone()), 1, &old),
            None,
            "the level was not raised yet"
        );
        // This operator does not know the feature levels of later versions.
        assert_eq!(reason_to_refuse(&running(new), 4, &Version::new(0, 3, 0)), None);
    }

    #[test]
    fn versions_change_one_minor_at_a_time() {
        let step = Some("one minor version at a time");
        for (from, to, refused) in [
            ("1.2.3", "1.2.9", None),
            ("1.2.3", "1.3.0", None),
            ("1.2.3", "1.4.0", step),
            ("1.2.3", "2.0.5", None),
            ("1.2.3", "2.1.0", step),
            ("1.2.3", "3.0.0", step),
            ("1.2.3", "1.1.0", None),
            ("1.2.3", "1.0.0", step),
            ("2.0.0", "1.9.0", None),
            ("2.1.0", "1.9.0", step),
            ("0.1.0", "0.2.0-rc.1", None),
            ("0.1.0", "0.3.0-rc.1", step),
        ] {
            check(&[(from, 0)], to, refused);
        }
        // During an upgrade the next version must also be adjacent to the oldest pods.
        check(&[("1.1.0", 0), ("1.2.0", 0)], "1.3.0", step);
        check(&[("1.1.0", 0), ("1.2.0", 0)], "1.1.5", None);
        check(&[], "9.0.0", None);
    }

    #[test]
    fn downgrade_below_the_storage_format_is_refused() {
        let format = Some("cannot read");
        check(&[("0.2.0", 3)], "0.1.0", format);
        check(&[("0.2.0", 2)], "0.1.0", None);
        check(&[("0.1.0", 2)], "0.0.9", format);
        // A node that never answered may not have written anything: a version that does not start can be reverted.
        check(&[("0.1.0", 2), ("0.2.0", 0)], "0.1.0", None);
        // A newer patch of the old minor may not read the format either.
        check(&[("0.1.0", 2), ("0.2.0", 3)], "0.1.7", format);
        check(&[("0.2.0", 3)], "0.2.1", None);
    }

    #[test]
    fn only_semantic_versions_are_checked() {
        for (image, version) in [
            ("reckon.dev/node:1.2.3", Some("1.2.3")),
            ("reckon.dev/node:v1.2.3", Some("1.2.3")),
            ("registry:5000/team/node:1.2.3@sha256:00ff", Some("1.2.3")),
            ("registry:5000/team/node", None),
            ("node@sha256:00ff", None),
            ("node:latest", None),
            ("node:1.2", None),
        ] {
            let found = image_tag(image).and_then(parse).map(|version| version.to_string());
            assert_eq!(found.as_deref(), version, "{image}");
        }
    }

    #[test]
    fn newest_storage_format_matches_the_node() {
        let identity =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../node/engine/src/storage/identity.rs");
        let identity = std::fs::read_to_string(identity).expect("the node's source");
        let (_, rest) = identity.split_once("pub const FORMAT_VERSION: u32 = ").expect("a format");
        let (number, _) = rest.split_once(';').expect("the end of a statement");
        let newest = RELEASES.last().expect("a release");
        assert_eq!(
            number,
            newest.format.to_string(),
            "a new storage format needs an entry in RELEASES"
        );
        assert!(RELEASES.is_sorted_by_key(|release| &release.since));
    }

    #[test]
    fn newest_feature_level_matches_the_node() {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../node/engine/src/engine/level.rs");
        let source = std::fs::read_to_string(source).expect("the node's source");
        let constant = |name: &str, before: &str, after: &str| {
            let begin = format!("pub const {name}: Self = {before}");
            let (_, rest) = source.split_once(&begin).expect("a constant");
            rest.split_once(after).expect("the end of a statement").0.to_owned()
        };
        let number = constant(&constant("NEWEST", "Self::", ";"), "Self(", ")");
        let version = parse(env!("CARGO_PKG_VERSION")).expect("a version");
        assert_eq!(
            number,
            level_of(&version).to_string(),
            "a new feature level needs an entry in RELEASES"
        );
        let page = include_str!("../../../docs/upgrade.md");
        for Release { since, level, .. } in &RELEASES {
            let heading = format!("\n### {since}: level {level}\n");
            assert!(page.contains(&heading), "upgrade.md lacks {since}");
        }
    }
}
