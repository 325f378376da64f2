//! The erasures that the reader of a subscription owes.

use super::encrypted::erase;
use super::*;
use crate::engine::small_state::SmallState;

#[test]
fn erasure_is_owed_until_it_is_confirmed() {
    let mut tested = Tested::encrypting();
    tested.command(Command::RaiseLevel(FeatureLevel::READERS));
    let id = tested.created("read", "a").id;
    tested.created("consumed", "b");
    let confirm = |revision, epoch_us| {
        let target = SubscriptionTarget { name: "read".to_owned(), id };
        let applied = AppliedErasures { revision, epoch_us };
        Command::Subscription(SubscriptionCommand::ConfirmErasures { target, applied })
    };
    assert_eq!(level_needed(&confirm(0, 0).encode()), FeatureLevel::READERS);
    let first = tested.reader.keys().revision();
    for (now_us, command, owed_since_us) in [
        (2_000, confirm(first, 0), None),
        (3_000, Command::Key(erase("user-1", 1)), Some(3_000)),
        (4_000, Command::Key(erase("user-2", 2)), Some(3_000)),
        (5_000, confirm(first, 2_000), Some(3_000)),
        (6_000, confirm(first + 1, 3_500), Some(3_500)),
        (7_000, confirm(first + 2, 4_000), None),
        // The database of the reader is restored.
        (8_000, confirm(first, 2_000), Some(8_000)),
    ] {
        tested.group(now_us, &[command]);
        assert_eq!(tested.reader.erasure_owed_since_us("read"), owed_since_us, "at {now_us}");
        assert_eq!(tested.reader.erasure_owed_since_us("consumed"), None);
        let decoded = SmallState::decode(&tested.shared.read().state.encode()).unwrap();
        assert_eq!(decoded.subscriptions, tested.reader.subscriptions());
    }
    let before_restore = ReaderErasures::Confirmed { erased_keys: 1 };
    assert_eq!(before_restore.owed_since_us(&tested.reader.keys()), Some(0));
}
