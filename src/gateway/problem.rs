//! The parts from which the gateway and its services make problems for the operator.

use gatewayd_documents::{Problem, Remedy};

pub(crate) const FILL_WARNING: f64 = 0.8;

pub(crate) const CHECK_DISK: &str = "check the free space and the kernel log; writing resumes by itself";

pub(crate) fn warning(subject: &str, what: String, advice: &str) -> Problem {
    Problem {
        subject: subject.to_owned(),
        critical: false,
        what,
        advice: advice.to_owned(),
        remedies: Vec::new(),
    }
}

pub(crate) fn critical(subject: &str, what: String, advice: &str) -> Problem {
    Problem { critical: true, ..warning(subject, what, advice) }
}

pub(crate) fn with_remedies(problem: Problem, name: &str, actions: &[&str]) -> Problem {
    let remedies =
        actions.iter().map(|action| Remedy { action: (*action).to_owned(), name: name.to_owned() });
    Problem { remedies: remedies.collect(), ..problem }
}
