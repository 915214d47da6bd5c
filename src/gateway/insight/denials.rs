//! The denials in the list of refusals, and the lines of the ACL file that have had no effect.

use gatewayd_auth::{Acl, Denial, Unlisted};
use gatewayd_documents::{self as documents, AclLines};

use super::View;

impl View<'_> {
    /// The remembered denials, the newest last.
    #[must_use]
    pub fn denials(&self) -> Vec<documents::Denial> {
        self.denials_where(|_| true)
    }

    /// The numbers of the lines of the ACL file that no request has matched since it was read; `None` without
    /// a file.
    #[must_use]
    pub fn acl_lines(&self) -> AclLines {
        let lines = self.acl.map(Acl::lines);
        let unmet = lines
            .as_ref()
            .map(|lines| lines.iter().filter(|line| !line.met).map(|line| line.number).collect::<Vec<_>>());
        AclLines { lines: lines.map(|lines| lines.len()), unmet }
    }

    /// The denials in the list, and then those that are on their way to it.
    pub(super) fn all_denials(&self) -> Vec<Denial> {
        let mut denials: Vec<_> = self.insight.client_errors.denials().collect();
        Unlisted(&self.insight.denials)
            .for_each(|denial, count| denials.push(Denial { count, ..denial.clone() }));
        denials
    }

    /// The remembered denials that `wanted` selects.
    pub(super) fn denials_where(&self, wanted: impl Fn(&Denial) -> bool) -> Vec<documents::Denial> {
        let denials = self.all_denials();
        let shown = denials.iter().filter(|denial| wanted(denial)).map(|denial| documents::Denial {
            denied: denial.denied.name().to_string(),
            user_name: denial.user_name.as_deref().map(str::to_owned),
            client_identifier: denial.client_identifier.to_string(),
            what: denial.what.to_string(),
            count: denial.count,
            last_at_ms: denial.last_at.0,
        });
        shown.collect()
    }
}
