//! Messages for a subscriber: a copy for its channel, and one for each of its patterns that matches.

use std::rc::Rc;

use gatewayd_auth::Shown;
use gatewayd_base::interface::Interface;
use gatewayd_base::limits::OUTPUT_BYTES_HIGH;
use gatewayd_base::output::SHARED_BYTES_MIN;
use gatewayd_broker::{Held, TraceStep};

use super::codec::{self, LINE_END};
use super::connection::{Connection, Context};
use super::end::End;
use super::pattern::{Matcher, TooCostly};
use super::subscriptions::Kind;

/// What has become of a message that the subscriber's session was given.
#[derive(Clone, Copy, Debug)]
pub struct Delivered {
    /// The copies that it gets. They are none if a right is missing.
    pub copies: usize,
    /// The subscriber cannot stay.
    pub end: Option<End>,
}

impl Connection {
    /// Sends the copies of a message, or lets them wait while the output is full.
    #[inline]
    pub fn deliver(&mut self, context: &mut Context<'_>, held: &Rc<Held>) -> Delivered {
        if self.subscriptions.names(Kind::Pattern).is_empty() {
            self.send_copies(context, held, &[])
        } else {
            self.deliver_with_patterns(context, held)
        }
    }

    fn deliver_with_patterns(&mut self, context: &mut Context<'_>, held: &Rc<Held>) -> Delivered {
        let mut patterns = std::mem::take(&mut context.shared.matching);
        let matched = self.match_patterns(context, held.message.address.as_bytes(), &mut patterns);
        let delivered = if matched.is_ok() {
            self.send_copies(context, held, &patterns)
        } else {
            context.broker.note_output_full(context.now, held, &self.peer.client_identifier);
            Delivered { copies: 0, end: Some(End::CostlyPatterns) }
        };
        patterns.clear();
        context.shared.matching = patterns;
        delivered
    }

    /// Sends a copy for the channel, if it is subscribed to, and one for each of `patterns`.
    #[inline]
    fn send_copies(
        &mut self,
        context: &mut Context<'_>,
        held: &Rc<Held>,
        patterns: &[Rc<[u8]>],
    ) -> Delivered {
        let is_subscribed = self.subscriptions.names(Kind::Channel).contains(held.message.address.as_bytes());
        let copies = usize::from(is_subscribed) + patterns.len();
        if copies == 0 || !self.may_see(context, held) {
            return Delivered { copies: 0, end: None };
        }
        if is_subscribed {
            self.send_or_queue(context, held, None);
        }
        for pattern in patterns {
            self.send_or_queue(context, held, Some(pattern));
        }
        Delivered { copies, end: self.check_lag(context) }
    }

    fn match_patterns(
        &self,
        context: &mut Context<'_>,
        channel: &[u8],
        matching: &mut Vec<Rc<[u8]>>,
    ) -> Result<(), TooCostly> {
        let patterns = self.subscriptions.names(Kind::Pattern);
        let mut matcher = Matcher::default();
        let matched = patterns.iter().try_for_each(|pattern| {
            if matcher.matches(pattern, channel)? {
                matching.push(Rc::clone(pattern));
            }
            Ok(())
        });
        context.broker.count_work(matcher.work() + matching.len() as u64);
        matched
    }

    #[inline]
    fn may_see(&self, context: &mut Context<'_>, held: &Held) -> bool {
        let is_allowed =
            context.acl.is_none() || self.rights(context).may_see(Shown::Subscribed(&held.message));
        if !is_allowed {
            let example = (&*self.peer.client_identifier, "not allowed, or not taken");
            context.broker.note_step(context.now, TraceStep::Withheld, &held.message, example);
        }
        is_allowed
    }

    #[inline]
    fn send_or_queue(&mut self, context: &mut Context<'_>, held: &Rc<Held>, pattern: Option<&Rc<[u8]>>) {
        if self.lag.is_empty() && self.peer.output.len() <= OUTPUT_BYTES_HIGH {
            self.send(context, held, pattern.map(|pattern| &**pattern));
        } else {
            self.lag.push(context.shared, held, pattern);
        }
    }

    #[inline]
    fn send(&mut self, context: &mut Context<'_>, held: &Held, pattern: Option<&[u8]>) {
        let message = &held.message;
        let is_large = message.body.len() >= SHARED_BYTES_MIN;
        let output = &mut self.peer.output;
        output.append(|out| {
            codec::put_message_head(out, self.version, pattern, message.address.as_bytes());
            if is_large {
                codec::put_bulk_head(out, message.body.len());
            } else {
                codec::put_bulk(out, &message.body);
            }
        });
        if is_large {
            output.append_shared(message.body.clone());
            output.append(|out| out.extend_from_slice(LINE_END));
        }
        self.peer.note_sent(context.now, context.broker, Interface::Redis, held);
    }

    #[inline]
    fn check_lag(&self, context: &Context<'_>) -> Option<End> {
        if self.lag.is_empty() {
            return None;
        }
        let bytes_max = context.broker.bytes_max_of(self.subscriptions.session()?)?;
        (self.lag.bytes() > bytes_max).then_some(End::Behind(bytes_max))
    }

    /// Sends waiting copies until the output is full again. So while any wait, the gateway handles no command of
    /// this connection, and no reply to one overtakes them.
    pub fn send_waiting(&mut self, context: &mut Context<'_>) {
        while self.peer.output.len() <= OUTPUT_BYTES_HIGH
            && let Some(copy) = self.lag.pop()
        {
            // A reload may have taken the right away meanwhile.
            if self.may_see(context, &copy.message.held) {
                self.send(context, &copy.message.held, copy.pattern.as_deref());
            }
        }
    }

    /// Counts and traces the copies that still wait when the connection ends.
    pub(super) fn drop_waiting(&mut self, context: &mut Context<'_>) {
        while let Some(copy) = self.lag.pop() {
            context.broker.note_output_full(context.now, &copy.message.held, &self.peer.client_identifier);
        }
    }

    /// The bytes that wait behind the output.
    #[inline]
    #[must_use]
    pub const fn lag_bytes(&self) -> u64 {
        self.lag.bytes()
    }
}
