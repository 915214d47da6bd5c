//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use gatewayd_base::message::Message;

use crate::{Acl, Denial, Denials, Denied, Identity, Rights, Shown};

impl Acl {
    /// Whether `client` may be given a message of `topic`.
    #[must_use]
    pub fn may_read(&self, client: Identity<'_>, topic: &str) -> bool {
        self.may_see(client, Shown::Topic(topic))
    }

    /// [`Acl::may_read`] for a message whose body is known.
    #[must_use]
    pub fn may_read_body(&self, client: Identity<'_>, topic: &str, body: &[u8]) -> bool {
        self.reads_body(client, topic, body)
    }

    /// Whether `client` may read a message under every topic with which it passed the shared exchange.
    #[must_use]
    pub fn may_receive(&self, client: Identity<'_>, message: &Message) -> bool {
        self.may_see(client, Shown::Consumed(message))
    }
}

impl Rights<'_> {
    /// Whether the client may publish to `topic`. The caller keeps clients out of `$SYS`.
    #[must_use]
    pub fn publish(&self, topic: &str) -> bool {
        let allowed = self.acl.is_none_or(|acl| acl.may_publish(self.client, topic));
        self.noted(allowed, Denied::Publish, topic)
    }

    /// Whether the client may have a message that has passed under these topics.
    #[must_use]
    pub fn receive<'t>(&self, mut topics: impl Iterator<Item = &'t str>) -> bool {
        topics.all(|topic| self.may_see(Shown::Topic(topic)))
    }

    /// Whether the client may have this message from a named queue.
    #[must_use]
    pub fn receive_message(&self, message: &Message) -> bool {
        self.may_see(Shown::Consumed(message))
    }
}

impl Denials {
    /// The remembered denials, the newest last.
    #[must_use]
    pub fn remembered(&self) -> Vec<Denial> {
        self.remembered.borrow().iter().map(|(denial, _)| denial.clone()).collect()
    }
}

/// A copy of the counts and of the remembered denials, without the reports for the audit log.
#[must_use]
pub fn copy_of(denials: &Denials) -> Denials {
    Denials { counts: denials.counts.clone(), remembered: denials.remembered.clone(), ..Denials::default() }
}
