//! `PUBSUB`: the channels that Redis clients listen to. A client learns only of those that it may subscribe to.

use gatewayd_auth::Acl;

use super::codec::{self, Arguments};
use super::connection::{Connection, Context};
use super::pattern::{Matcher, TooCostly};
use super::subscriptions::{Kind, topic_of};

/// The longest list of channels.
const LIST_BYTES_MAX: usize = 1 << 20;
/// What a question to the access rules counts among the steps of matching.
const RULES_STEPS: usize = 64;

impl Connection {
    pub(super) fn list_channels(&mut self, context: &mut Context<'_>, pattern: Option<&[u8]>) {
        let mut matcher = Matcher::default();
        let listed = self.find_channels(context, &mut matcher, pattern.unwrap_or(b"*"));
        context.broker.count_work(matcher.work());
        match listed {
            Ok((count, list)) => self.reply(|out| {
                codec::put_array_head(out, count);
                out.extend_from_slice(&list);
            }),
            Err(TooCostly) => self.refuse("ERR there are too many channels for this pattern"),
        }
    }

    /// The number of the channels that match, and these as bulk strings.
    fn find_channels(
        &self,
        context: &Context<'_>,
        matcher: &mut Matcher,
        pattern: &[u8],
    ) -> Result<(usize, Vec<u8>), TooCostly> {
        let mut count = 0;
        let mut list = Vec::new();
        for channel in context.shared.subscribers(Kind::Channel).keys() {
            if !matcher.matches(pattern, channel)? {
                continue;
            }
            matcher.spend(if context.acl.is_some() { RULES_STEPS } else { 1 })?;
            if self.may_know(context.acl, channel) {
                count += 1;
                codec::put_bulk(&mut list, channel);
            }
            if list.len() > LIST_BYTES_MAX {
                return Err(TooCostly);
            }
        }
        Ok((count, list))
    }

    pub(super) fn count_subscribers(&mut self, context: &Context<'_>, channels: Arguments<'_>) {
        self.reply(|out| codec::put_array_head(out, 2 * channels.len()));
        for channel in channels.iter() {
            let count = context.shared.subscribers(Kind::Channel).get(channel);
            let count = count.filter(|_| self.may_know(context.acl, channel)).copied();
            self.reply(|out| {
                codec::put_bulk(out, channel);
                codec::put_integer(out, count.unwrap_or(0));
            });
        }
    }

    pub(super) fn count_patterns(&mut self, context: &Context<'_>) {
        let count = context.shared.subscribers(Kind::Pattern).len();
        self.reply(|out| codec::put_integer(out, count as u64));
    }

    fn may_know(&self, acl: Option<&Acl>, channel: &[u8]) -> bool {
        acl.is_none_or(|acl| {
            topic_of(channel).is_some_and(|topic| acl.may_subscribe(self.peer.account(), topic))
        })
    }
}
