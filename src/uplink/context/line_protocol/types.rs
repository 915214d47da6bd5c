//! Which types of fields a far end may still correct.
//!
//! InfluxDB keeps a field's type for each shard, so its answers can contradict each other and what it has
//! taken before. A type is therefore *on trial* only until the message that first had it is confirmed.

use std::collections::{BTreeMap, BTreeSet};

use gatewayd_base::sort::CollectTree;
use gatewayd_series::{KnownType, LineType, LineWriter, line_name};
use serde::{Deserialize, Serialize};

/// The types of one far end, under the names that its writer has for them.
#[derive(Debug, Default)]
pub(super) struct Types {
    pub known: BTreeMap<String, KnownType>,
    pub trials: BTreeMap<String, Trial>,
    /// The memo is out of date.
    pub is_changed: bool,
}

/// A type that the far end has not accepted yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Trial {
    /// The message whose confirmation ends the trial.
    serial: u64,
    /// The far end has named this type.
    is_learned: bool,
}

impl Types {
    /// Puts the types on trial that the writer has chosen for a message.
    pub fn note_written(&mut self, writer: &mut LineWriter, serial: u64) {
        self.copy_from(writer, Trial { serial, is_learned: false });
    }

    /// Ends the trials of the messages that are confirmed.
    pub fn note_confirmed(&mut self, serials: impl Iterator<Item = u64>) {
        let count = self.trials.len();
        if count > 0 {
            let serials: BTreeSet<u64> = serials.collect_tree();
            self.trials.retain(|_, trial| !serials.contains(&trial.serial));
            self.is_changed |= self.trials.len() < count;
        }
    }

    /// Acts on the type that the far end names for a field. True if the parcel, which ends with the message
    /// `serial`, is worth sending again as a whole. That is so once for each field.
    pub fn correct(
        &mut self,
        writer: &mut LineWriter,
        (measurement, field, of): (&str, &str, LineType),
        serial: u64,
    ) -> bool {
        let name = format!("{}\n{}", line_name(measurement), line_name(field));
        let trial = self.trials.get(&name).copied();
        let known = self.known.get(&name).map(|known| known.of);
        if known.is_some() && trial.is_none() {
            return false;
        }
        let learned = Trial { serial, is_learned: true };
        if !trial.is_some_and(|trial| trial.is_learned) {
            let is_news = writer.learn(measurement, field, of);
            self.copy_from(writer, learned);
            return is_news;
        }
        if known != Some(of) {
            // The shards differ. Numbers get the name, since panels go by them.
            if matches!(of, LineType::Float | LineType::Integer) {
                writer.learn(measurement, field, of);
                self.copy_from(writer, learned);
            }
            self.trials.remove(&name);
            self.is_changed = true;
        }
        false
    }

    fn copy_from(&mut self, writer: &mut LineWriter, trial: Trial) {
        for (name, known) in writer.take_new_types().into_iter().flatten() {
            if self.known.get(name) != Some(known) {
                self.known.insert(name.clone(), *known);
                self.trials.insert(name.clone(), trial);
                self.is_changed = true;
            }
        }
    }
}
