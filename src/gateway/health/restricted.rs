//! What an alarm says while the access rules let a user read it from whom they hide some topic.

use gatewayd_auth::Acl;
use gatewayd_documents::Problem;

use crate::terms::ProblemKind;

/// The bodies of one message about an alarm.
///
/// If a restricted user may read the alarm's topic, the published and retained body says only what the status tells
/// that user. So no way of reading a topic has to know about problems. Uplinks still get the whole text, because an
/// admin has chosen their recipients.
#[derive(Debug)]
pub(super) struct Bodies {
    pub published: Vec<u8>,
    /// `None` if the published body is whole.
    pub for_uplinks: Option<Vec<u8>>,
}

impl Bodies {
    pub fn new(acl: Option<&Acl>, topic: &str, whole: Vec<u8>, redacted: Vec<u8>) -> Self {
        if whole != redacted && has_restricted_reader(acl, topic) {
            Self { published: redacted, for_uplinks: Some(whole) }
        } else {
            Self { published: whole, for_uplinks: None }
        }
    }
}

pub(super) fn has_restricted_reader(acl: Option<&Acl>, topic: &str) -> bool {
    acl.is_some_and(|acl| acl.has_restricted_reader(topic))
}

/// The problem as the status shows it to a restricted user.
pub(super) fn redacted(mut problem: Problem) -> Problem {
    match ProblemKind::named(&problem.name) {
        Some(kind) => kind.redact(&mut problem),
        // Another version has raised the alarm, and its text may name anything.
        None => ProblemKind::WITHHELD.clone_into(&mut problem.what),
    }
    problem
}
