//! Removes what rules leave behind when they are gone from the configuration: their memos, and the retained
//! messages of their alarms.

use gatewayd_base::message::record::Reader;
use gatewayd_broker::Broker;
use gatewayd_series::captions::Captions;

use crate::alarm::{Subject, Watch};
use crate::memo::Group;
use crate::step::Counters;
use crate::table::Row;
use crate::turn::Turn;

/// The groups of series whose rules are gone, each with the name of its rule if that is still known.
#[derive(Debug, Default)]
pub(crate) struct Retirement(Vec<(Group, String)>);

impl Retirement {
    /// Deletes the memo of each rule that is not `live`. From then on no rule can take its series for its own,
    /// also after a power cut.
    pub fn begin(&mut self, turn: &mut Turn<'_>, live: &[Group]) {
        let rules = turn.broker.memos(Group::RULES.memos()).map(|(memo, content)| {
            (Group(Group::of(memo).1), Reader::new(content).string().unwrap_or_default().to_owned())
        });
        let gone: Vec<_> = rules.filter(|(group, _)| !live.contains(group)).collect();
        for (group, _) in &gone {
            turn.broker.put_memo(turn.now, Group::RULES.memo(group.0), None);
        }
        self.0.extend(gone);
        for group in series_groups(turn.broker).filter(|group| !live.contains(group)) {
            if self.0.iter().all(|(known, _)| *known != group) {
                self.0.push((group, String::new()));
            }
        }
    }

    /// The groups that are not empty yet.
    pub fn groups(&self) -> impl Iterator<Item = Group> {
        self.0.iter().map(|(group, _)| *group)
    }

    /// Removes series until none is left or the turn is spent.
    pub fn work(&mut self, turn: &mut Turn<'_>, captions: &Captions) {
        while !turn.is_spent()
            && let Some((group, name)) = self.0.last()
        {
            let Some((memo, content)) = turn.broker.memos(group.memos()).next() else {
                self.0.pop();
                turn.broker.write_memos_soon(turn.now);
                continue;
            };
            let moment = turn.moment(0);
            if let Some((origin, watch)) = Watch::of_memo(content) {
                for output in watch.last_messages(&Subject::of_removed_rule(name, captions, &origin), moment)
                {
                    turn.publish(name, output, &mut Counters::default());
                }
            }
            turn.broker.put_memo(turn.now, memo, None);
            turn.spend(4);
        }
    }
}

/// The groups that hold series, in ascending order.
fn series_groups(broker: &Broker) -> impl Iterator<Item = Group> {
    let first_from = |first: Group| broker.memos(first.memo(0)..).next().map(|(memo, _)| Group::of(memo).0);
    std::iter::successors(first_from(Group::FIRST_SERIES), move |group| {
        first_from(Group(group.0.checked_add(1)?))
    })
}
