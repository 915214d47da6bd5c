//! Chooses the member of a shared subscription that gets a message.

use gatewayd_base::message::{Assurance, Message};

use super::state::Sessions;
use crate::queue::table::Queues;
use crate::queue::{Queue, Visit};
use crate::routing::Match;
use crate::terms::queue::QueueIndex;

impl Sessions {
    /// Chooses the member that gets a message, and adds it to the matches.
    pub fn match_share(
        &mut self,
        queues: &mut Queues,
        number: u32,
        publish_number: u64,
        publisher: Option<QueueIndex>,
        message: &Message,
        matches: &mut Vec<Match>,
    ) {
        let best = self.best_member(queues, number, Some(message), |_, _| true);
        let Some((member, options)) = best.and_then(|at| self.shares.choose_member(number, at)) else {
            return;
        };
        let own = publisher == Some(member);
        let Some(queue) = queues.live_mut(member) else { return };
        if queue.visit.publish_number == publish_number {
            // The member gets the message by another subscription too. One copy serves all its subscriptions.
            if let Some(best) = matches.get_mut(queue.visit.match_at as usize) {
                best.options.merge(options);
                let is_shared = true;
                best.options.leave_out(own, is_shared);
            }
            return;
        }
        let match_at = u32::try_from(matches.len()).unwrap_or(u32::MAX);
        queue.visit = Visit { publish_number, match_at };
        matches.push(Match { queue: member, options, share: number });
    }

    /// Position of the member that gets the message, searching round robin: a connected one that can take the
    /// message at once, else the one with the shortest queue, else one that is away and keeps it. `admits` is
    /// told whether the member would get QoS 1 or 2. `message` is `None` for one that is not read from the
    /// backlog yet.
    pub fn best_member(
        &self,
        queues: &Queues,
        number: u32,
        message: Option<&Message>,
        admits: impl Fn(&Queue, bool) -> bool,
    ) -> Option<usize> {
        let assurance = message.map_or(Assurance::AtLeastOnce, |message| message.assurance);
        let share = self.shares.shares.get(&number)?;
        let count = share.members.len();
        let mut best: Option<(usize, usize)> = None;
        for step in 0..count {
            let at = (share.round_robin_at + step) % count;
            let (member, options) = share.members.get(at)?;
            let Some(queue) = queues.live(*member) else { continue };
            let kept = assurance.min(options.assurance_max) != Assurance::AtMostOnce;
            if !admits(queue, kept) || message.is_some_and(|message| !self.may_be_given(queue, message)) {
                continue;
            }
            let waits = match queue.consumer() {
                Some(consumer) if !consumer.blocked && queue.ready_len() == 0 && queue.credit() > 0 => 0,
                Some(_) => 1 + queue.ready_len(),
                None if queue.durable && kept && !queue.has_ended() => usize::MAX,
                None => continue,
            };
            if best.is_none_or(|(least, _)| waits < least) {
                best = Some((waits, at));
            }
            if waits == 0 {
                break;
            }
        }
        best.map(|(_, at)| at)
    }
}
