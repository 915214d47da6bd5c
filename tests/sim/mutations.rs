//! The simulator's own test: it must find each known mistake within a bounded number of seeds.

#[cfg(debug_assertions)]
use gatewayd_broker::mutation::{self, Mutation};

use crate::mistakes::Mistake;
use crate::trace::show;
use crate::try_run;

/// Seeds within which a mistake must be found.
const SEEDS_MAX: u64 = 1_000;

/// All those seeds, from `likely` on and then around. A test names the seed that is known to find its
/// mistake, which saves the search; one that no longer does costs only time.
pub(crate) fn seeds_from(likely: u64) -> impl Iterator<Item = u64> {
    (likely..=SEEDS_MAX).chain(1..likely)
}

/// Runs seeds until one fails.
fn find(what: &str, mistake: Option<Mistake>, likely: u64) {
    for seed in seeds_from(likely) {
        if let Err(found) = try_run(seed, mistake, false) {
            show(format_args!("{what} was found by seed {seed}: {found}"));
            return;
        }
    }
    panic!("{what} was not found by {SEEDS_MAX} seeds");
}

#[test]
fn acknowledging_before_the_batch_is_written_is_found() {
    find("acknowledging early", Some(Mistake::ReportEarly), 1);
}

#[test]
fn ignoring_that_a_write_failed_is_found() {
    find("ignoring a failed write", Some(Mistake::IgnoreWriteErrors), 114);
}

#[test]
fn reporting_readings_before_they_are_stored_is_found() {
    find("reporting readings early", Some(Mistake::FlushEarly), 3);
}

#[cfg(debug_assertions)]
macro_rules! mutations {
    ($($name:ident => $mutation:ident by $likely:literal)*) => {$(
        #[test]
        fn $name() {
            mutation::inject(Some(Mutation::$mutation));
            find(stringify!($mutation), None, $likely);
            mutation::inject(None);
        }
    )*};
}

#[cfg(debug_assertions)]
mutations! {
    completing_a_release_before_it_is_kept_is_found => CompleteBeforeKept by 59
    forgetting_an_owed_release_is_found => ForgetOwedRelease by 1
    releasing_before_the_receipt_is_kept_is_found => ReleaseBeforeKept by 24
    delivering_once_before_the_identifier_is_kept_is_found => DeliverBeforeKept by 6
    dropping_the_newest_is_found => DropNewest by 144
    recovering_beyond_the_bounds_is_found => RecoverBeyondBounds by 38
    settling_by_content_is_found => SettleByContent by 1
    a_reply_that_overtakes_is_found => ReplyOvertakes by 1
    granting_before_the_subscription_is_kept_is_found => SubscribeBeforeKept by 37
    forgetting_the_mark_of_an_empty_queue_is_found => ForgetEmptyMarks by 27
    forgetting_what_may_have_been_sent_is_found => ForgetSentMarks by 36
    forgetting_that_a_value_was_replaced_is_found => ForgetReplacedValues by 6
    forgetting_a_chunk_is_found => ForgetChunk by 56
    adopting_a_chunk_unseen_is_found => AdoptUnseen by 56
    requeueing_behind_what_waits_is_found => RequeueBehind by 45
    ignoring_credit_is_found => IgnoreCredit by 2
    link_credit_that_comes_back_by_settling_is_found => CreditBySettling by 18
    confirming_before_the_message_is_kept_is_found => ConfirmBeforeKept by 37
    forgetting_queues_in_the_gate_is_found => ForgetQueuesInGate by 45
    forgetting_that_a_message_came_back_is_found => ForgetReturned by 18
    delivering_to_two_consumers_is_found => DeliverTwice by 15
    keeping_what_has_expired_is_found => KeepExpired by 151
    forgetting_that_messages_were_purged_is_found => ForgetPurge by 172
    telling_of_an_empty_queue_though_rows_wait_is_found => EmptyWithRows by 222
}
