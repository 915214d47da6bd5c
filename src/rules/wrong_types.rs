//! Notices the parts of a rule that meet only values of the wrong type, such as `running = 1` for `true`.

use gatewayd_config::rules::{Rule, RuleKind};
use gatewayd_series::Item;
use gatewayd_series::condition::{Mismatch, TypeCheck};

use crate::observation::{Observation, READINGS_MIN};

/// What a rule has seen of the types of its fields since it got its settings.
#[derive(Debug)]
pub(crate) struct WrongTypes {
    check: TypeCheck,
    /// The readings that have failed `where`, and those that have met it. The latter may be rare.
    seen: [Observation; 2],
}

impl WrongTypes {
    pub fn new(rule: &Rule) -> Self {
        let mut check = TypeCheck::default();
        if let Some(condition) = &rule.condition {
            check.add_selection("where", &condition.value);
        }
        for (key, condition) in [("raise", &rule.raise), ("clear", &rule.clear)] {
            if let Some(condition) = condition {
                check.add_judgement(key, &condition.value);
            }
        }
        // The fields of a summary are aggregates.
        for (name, formula) in rule.fields.iter().filter(|_| rule.kind() != RuleKind::Summary) {
            if let Ok(expression) = &formula.value.1 {
                check.add_formula(format!("fields.{name}"), expression);
            }
        }
        Self { check, seen: Default::default() }
    }

    /// Notes a reading on the rule's topics.
    #[inline]
    pub fn note(&mut self, item: &Item<'_>, is_selected: bool, listened_ms: i64) {
        // A field that devices never send would otherwise be sought in every reading.
        if !self.check.is_done()
            && (self.seen[usize::from(is_selected)].sample(listened_ms) || self.is_in_doubt())
        {
            self.check.observe(item, is_selected);
        }
    }

    pub fn is_in_doubt(&self) -> bool {
        self.check.has_failures()
    }

    /// The rest of a sentence about the rule, and advice.
    pub fn complaint(&self) -> Option<(String, String)> {
        let Mismatch { reason, advice } = self.check.mismatch(READINGS_MIN)?;
        Some((format!("meets the wrong type: {reason}"), advice))
    }
}
