//! An operator's actions: emptying a queue, ending a client's connection, and listing denials.

use gatewayd_auth::{Acl, Denial};
use gatewayd_base::time::Now;
use gatewayd_broker::QueueKind;
use gatewayd_documents::{self as documents, AclLines};

use crate::{Gateway, Ticket};

impl Gateway {
    /// Drops the waiting messages of a queue or session; those in flight stay. Returns their number, and a
    /// ticket that is reported when the change is on flash. Returns `None` when there is no queue of that
    /// name.
    pub fn purge(&mut self, now: Now, name: &str, kind: Option<&str>) -> Option<(usize, Ticket)> {
        let index = self.broker.find_queue(name, kind_of(kind))?;
        let (count, gate) = self.broker.purge_queue(now, index);
        Some((count, self.answer_behind(now, gate)))
    }

    /// Ends the connections of a client identifier, or the connection of that number; returns how many.
    /// Sessions stay.
    pub fn kick(&mut self, now: Now, client: &str) -> usize {
        let number: Option<u64> = client.parse().ok();
        let joined = self.connections.iter().filter(|(_, endpoint)| endpoint.protocol.is_joined());
        let meant = |id: u64, identifier: &str| match number {
            Some(number) if number == id => true,
            _ => identifier == client,
        };
        let ids: Vec<_> = joined
            .filter(|(id, endpoint)| meant(id.0, endpoint.protocol.identity().client_identifier))
            .map(|(id, _)| id)
            .collect();
        for id in &ids {
            self.revoke(now, *id);
        }
        ids.len()
    }

    /// The remembered denials, the newest last.
    #[must_use]
    pub fn denials(&self) -> Vec<documents::Denial> {
        self.denials_where(|_| true)
    }

    /// The numbers of the lines of the ACL file that no request has matched since it was read; `None` without
    /// a file.
    #[must_use]
    pub fn acl_lines(&self) -> AclLines {
        let lines = self.acl.as_ref().map(Acl::lines);
        let unmet = lines
            .as_ref()
            .map(|lines| lines.iter().filter(|line| !line.met).map(|line| line.number).collect::<Vec<_>>());
        AclLines { lines: lines.map(|lines| lines.len()), unmet }
    }

    /// The remembered denials that `wanted` selects.
    pub(crate) fn denials_where(&self, wanted: impl Fn(&Denial) -> bool) -> Vec<documents::Denial> {
        let denials = self.tally.denials.remembered();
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

pub(super) fn kind_of(name: Option<&str>) -> Option<QueueKind> {
    QueueKind::ALL.into_iter().find(|kind| Some(kind.name()) == name)
}
