//! What a change of the captions means for the rules: other words, other limits, and replaced sensors.

use std::borrow::Cow;
use std::sync::Arc;

use gatewayd_base::time::Mono;
use gatewayd_config::rules::RuleKind;
use gatewayd_series::Origin;
use gatewayd_series::captions::{Captions, is_pattern, origin_of};

use crate::Rules;
use crate::plan::Plan;
use crate::rule::Machine;

impl Rules {
    /// Puts captions in force. The next turns review the series whose captions have changed.
    pub fn set_captions(&mut self, captions: &Arc<Captions>) {
        let before = std::mem::replace(&mut self.captions, Arc::clone(captions));
        let topics = captions.changed_topics(&before);
        let changes_sensors = [&before, captions].iter().any(|version| {
            let replaces = |topic: &str| version.exact_for(topic).any(|caption| !caption.replaces.is_empty());
            version.has_replacements()
                && topics.as_ref().is_none_or(|topics| topics.iter().any(|topic| replaces(topic)))
        });

        for rule in self.readers.iter_mut().flat_map(|reader| &mut reader.rules) {
            let plan = Arc::make_mut(&mut rule.plan);
            plan.captions = Arc::clone(captions);
            if let Machine::Summaries(summaries) = &mut rule.machine {
                summaries.set_wait(plan);
                self.due = Some(Mono::ZERO);
            }
            if let Machine::Computed(computed) = &mut rule.machine
                && changes_sensors
            {
                computed.follow_replacements(plan);
            }
            let Machine::Alarms(alarms) = &mut rule.machine else { continue };
            if plan.is_limits() {
                alarms.survey.add_topics(topics.as_deref());
            }
            if changes_sensors || plan.is_limits() && topics.is_none() {
                plan.find_expected();
                alarms.begin_review(plan);
            } else if plan.is_limits() {
                alarms.review_topics(topics.as_deref().unwrap_or_default());
            }
        }

        // An undone replacement leaves no caption that would end the removed values again after a power cut.
        for reader in &mut self.readers {
            if changes_sensors && reader.rules.iter().any(|rule| rule.plan.is_computed()) {
                reader.save_soon();
            }
        }

        let note = |caption| self.limit_plans.note_caption(caption);
        match &topics {
            _ if !captions.has_limits() => {}
            Some(topics) => topics.iter().flat_map(|topic| captions.exact_for(topic)).for_each(note),
            None => captions.exact().chain(captions.patterns()).for_each(note),
        }

        self.has_new_limits |= captions.has_limits() || self.rules().any(|(_, rule)| rule.plan.is_limits());
        if self.has_new_limits || changes_sensors {
            self.due = Some(Mono::ZERO);
        }
    }

    /// The rules that read the sensor `old`, and would not read `new` in its place. Alarms and `inputs` follow it.
    #[must_use]
    pub fn left_behind(&self, collection: &str, old: &Origin, new: &Origin) -> Vec<&str> {
        let plans = self.rules().map(|(_, rule)| &*rule.plan);
        plans
            .filter(|plan| plan.settings.collection == collection)
            .filter(|plan| plan.kind != RuleKind::Alarm && !plan.is_computed() && !plan.is_limits())
            .filter(|plan| plan.selects(old) && !plan.selects(new))
            .map(|plan| plan.name.as_str())
            .collect()
    }
}

impl Plan {
    pub fn with_captions(mut self, captions: &Arc<Captions>) -> Self {
        self.captions = Arc::clone(captions);
        self.find_expected();
        self
    }

    /// The series that `topics` and `where` see for this one: itself, or a sensor that it has replaced. `None` if it
    /// was replaced itself. Limits need none of this, since they move with their caption.
    pub fn selected_as<'o>(&self, origin: &'o Origin) -> Option<Cow<'o, Origin>> {
        if !self.captions.has_replacements() || self.kind != RuleKind::Alarm || self.is_limits() {
            return Some(Cow::Borrowed(origin));
        }
        let caption = self.captions.of(origin);
        if caption.is_retired {
            return None;
        }
        let mut earlier = caption.replaced().iter().rev().map(|one| self.tagging.current(&origin_of(one)));
        let selected = if self.selects(origin) { None } else { earlier.find(|one| self.selects(one)) };
        Some(selected.map_or(Cow::Borrowed(origin), Cow::Owned))
    }

    /// Finds the series that count as silent without having been heard: those of `expect` and the exact `topics`
    /// that are still in use, and the successors of sensors that the rule names.
    fn find_expected(&mut self) {
        self.expected.clear();
        for topic in &self.settings.expect {
            let origin = self.tagging.plain_series(topic);
            if self.selected_as(&origin).is_some() {
                self.expected.insert(origin.topic.clone(), origin);
            }
        }
        if self.settings.silent.is_none() {
            return;
        }
        for filter in self.settings.topics.iter().filter(|filter| !is_pattern(&filter.plain)) {
            let origin = self.tagging.plain_series(&filter.plain);
            // Births are rare, and belong to the series of their data.
            if self.takes_series(&origin) && self.data_of_births(&origin).is_none() {
                self.expected.insert(origin.topic.clone(), origin);
            }
        }
        if !self.captions.has_replacements() {
            return;
        }

        for caption in self.captions.exact().filter(|caption| !caption.replaces.is_empty()) {
            let origin = self.tagging.series_with(&caption.topic, &caption.tags);
            let was_expected = caption.replaces.iter().any(|one| self.settings.expect.contains(&one.topic));
            if self.takes_series(&origin) && (was_expected || !self.selects(&origin)) {
                self.expected.insert(origin.topic.clone(), origin);
            }
        }
    }
}
