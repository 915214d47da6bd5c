//! What people see of a rule's inputs: their values, and the problems among them.

use gatewayd_base::sort::CollectTree;
use gatewayd_config::rules::INPUT_AGE_MAX;
use gatewayd_documents::RuleInput;

use super::Computed;
use super::formulas::Formula;
use super::input::Absence;
use super::slots::Slot;
use crate::plan::millis;
use crate::step::Moment;
use crate::tagging::Tag;

/// The most inputs of groups that one rule lists.
const LISTED_MAX: usize = 256;

impl Computed {
    /// Each input of each group, those without a value first. An input that groups share is listed once.
    pub fn listed_inputs(&self, now: Moment) -> Vec<RuleInput> {
        // An input has no slot until it or a group has had a reading.
        let unheard: Vec<Slot> = (0..self.inputs.len())
            .filter(|input| self.slots.iter().all(|slot| slot.input != *input))
            .map(|input| Slot { input, ..Slot::default() })
            .collect();
        let known =
            self.slot_positions.iter().map(|((_, key), position)| (key.as_slice(), &self.slots[*position]));
        let (absent, present): (Vec<_>, Vec<_>) = (unheard.iter().map(|slot| (&[][..], slot)).chain(known))
            .partition(|(_, slot)| self.value_of(slot, now, None).is_err());
        let listed = absent.into_iter().chain(present).take(LISTED_MAX);
        listed.map(|(key, slot)| self.document(key, slot, now)).collect()
    }

    fn document(&self, key: &[Tag], slot: &Slot, now: Moment) -> RuleInput {
        let group = slot.groups.first().and_then(|index| self.table.group(*index));
        let time_ms = group.and_then(|group| self.newest(group, now)).map(|source| source.time_ms);
        let value = self.value_of(slot, now, time_ms);
        let ages = self.sources(slot).map(|source| source.age_ms(now));
        RuleInput {
            input: self.inputs[slot.input].name.clone(),
            group: key.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect_tree(),
            value: value
                .as_ref()
                .ok()
                .and_then(|value| serde_json::from_str(&value.json()).ok())
                .unwrap_or_default(),
            age_ms: ages.min().filter(|(_, is_known)| *is_known).map(|(age_ms, _)| age_ms.unsigned_abs()),
            series: slot.members.len(),
            error: value.err().map(|absence| absence.to_string()),
        }
    }

    /// The rest of a sentence about the rule, if an input lacks series, has too many, or is of the wrong type. It
    /// names no group, since its reader may not see the topics.
    pub fn complaint(&self, now: Moment) -> Option<String> {
        let mut complaints = Vec::new();
        for (at, input) in self.inputs.iter().enumerate() {
            let patience_ms = input.age_max_ms.unwrap_or(millis(INPUT_AGE_MAX));
            let unheard = Slot { input: at, since_ms: self.since_ms, ..Slot::default() };
            let mut slots: Vec<&Slot> = self.slots.iter().filter(|slot| slot.input == at).collect();
            if slots.is_empty() {
                slots.push(&unheard);
            }

            let mut troubles = slots.iter().filter_map(|slot| {
                let has_waited = now.listened_ms.saturating_sub(slot.since_ms) > patience_ms;
                self.value_of(slot, now, None).err().filter(|absence| match absence {
                    Absence::Ambiguous(_) => true,
                    Absence::NotArrived | Absence::Members { .. } => has_waited,
                    _ => false,
                })
            });
            let Some(first) = troubles.next() else { continue };
            let extent = match (1 + troubles.count(), slots.len()) {
                (_, 1) => String::new(),
                (troubled, all) => format!(" (in {troubled} of {all} groups)"),
            };
            complaints.push(format!("the input {} {first}{extent}", input.name));
        }
        complaints.extend(self.formulas.iter().find_map(Formula::complaint));
        (!complaints.is_empty()).then(|| complaints.join("; "))
    }
}
