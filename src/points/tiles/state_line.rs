//! What a tile says of a state: its values, and the time and the starts of one of them within the last day.

use gatewayd_base::sort::CompactSort;
use gatewayd_documents::{StateLine, TileValue};
use gatewayd_series::captions::{PointKind, truth_word, twin_state};
use gatewayd_series::{Aggregate, Argument, FieldRef, Function, State};

/// Values and words for the rest position of a state with two values. People ask about the other one.
const AT_REST: [&str; 8] = ["false", "0", "off", "stop", "stopped", "idle", "closed", "ok"];

/// The value of a state whose time a tile shows.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct TimedState {
    state: State,
    word: Option<String>,
}

fn present_state(shown: &TileValue) -> State {
    State::of_text(&shown.value.as_str().map_or_else(|| shown.value.to_string(), str::to_owned))
}

fn word_of<'v>(shown: &'v TileValue, state: &State) -> Option<&'v String> {
    shown.states.iter().find(|(value, _)| State::of_text(value) == *state).map(|(_, word)| word)
}

fn means_rest(name: &str) -> bool {
    AT_REST.contains(&&*name.to_lowercase())
}

/// Both values of a boolean, or else those that have words.
fn declared_states(shown: &TileValue) -> Vec<State> {
    match present_state(shown) {
        State::Truth(_) => vec![State::Truth(false), State::Truth(true)],
        _ => shown.states.keys().map(|value| State::of_text(value)).collect(),
    }
}

/// The active one of exactly two values, such as *running* or *open*.
fn active_state(shown: &TileValue) -> Option<State> {
    let [one, other] = &declared_states(shown)[..] else { return None };
    let active_by = |is_at_rest: &dyn Fn(&State) -> bool| {
        (is_at_rest(one) != is_at_rest(other)).then(|| if is_at_rest(one) { other } else { one }.clone())
    };

    // Words come first, since a door's contact is `true` while the door is closed.
    active_by(&|state| word_of(shown, state).is_some_and(|word| means_rest(word)))
        .or_else(|| (shown.field == "contact" && shown.value.is_boolean()).then_some(State::Truth(false)))
        .or_else(|| active_by(&|state| means_rest(&state.to_string())))
}

/// Adds the default words of a boolean, and the order in which a chart offers the values of a state.
pub(super) fn with_states(mut shown: TileValue) -> TileValue {
    // A state whose words are for the other type would be listed, and timed, twice.
    let is_boolean = shown.value.is_boolean();
    let of_other_type: &[&str] = match shown.value {
        serde_json::Value::Bool(_) => &["0", "1"],
        serde_json::Value::Number(_) => &["false", "true"],
        _ => &[],
    };
    for value in of_other_type {
        if let Some((twin, word)) = twin_state(value).zip(shown.states.remove(*value)) {
            shown.states.entry(twin.to_owned()).or_insert(word);
        }
    }

    if is_boolean {
        for truth in [false, true] {
            shown
                .states
                .entry(truth.to_string())
                .or_insert_with(|| truth_word(&shown.field, truth).to_owned());
        }
        shown.word = word_of(&shown, &present_state(&shown)).cloned();
    }
    if PointKind::of_name(&shown.kind) == PointKind::State {
        let (mut states, present, active) =
            (declared_states(&shown), present_state(&shown), active_state(&shown));
        if !states.contains(&present) {
            states.push(present);
        }
        states.compact_sort_by_key(|state| (active.as_ref() != Some(state), means_rest(&state.to_string())));
        shown.state_order = states.iter().map(ToString::to_string).collect();
    }
    shown
}

impl TimedState {
    /// Of two values it is the active one. Otherwise it is the present one.
    pub fn of(shown: &TileValue) -> Self {
        let state = active_state(shown).unwrap_or_else(|| present_state(shown));
        Self { word: word_of(shown, &state).cloned(), state }
    }

    /// Its time and its starts.
    pub fn aggregates(&self, field: &FieldRef) -> Vec<Aggregate> {
        let aggregate = |function| Aggregate {
            argument: Argument::State(self.state.clone()),
            ..Aggregate::of(function, Some(field.clone()))
        };
        [Function::TimeIn, Function::Starts].map(aggregate).into()
    }

    /// `points` has the results of [`Self::aggregates`] for each point of the line.
    pub fn document(&self, points: &[Option<[f64; 2]>]) -> StateLine {
        let value = match &self.state {
            State::Truth(truth) => (*truth).into(),
            State::Number(number) => (*number).into(),
            State::Text(text) => (&**text).into(),
        };
        let figures = |at: usize| points.iter().map(|point| point.map(|figures| figures[at])).collect();
        StateLine { value, word: self.word.clone(), seconds: figures(0), starts: figures(1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_active_one_of_two_values_is_timed() {
        for (shown, timed) in [
            (r#"{"value": false}"#, "true"),
            (r#"{"value": true, "field": "contact"}"#, "false"),
            (r#"{"value": true, "states": {"true": "Closed", "false": "Open"}}"#, "false"),
            (r#"{"value": 0.0, "states": {"0": "aus", "1": "an"}}"#, "1"),
            (r#"{"value": "OFF", "states": {"OFF": "dark", "ON": "lit"}}"#, "ON"),
            (r#"{"value": "b", "states": {"a": "off", "b": "slow", "c": "fast"}}"#, "b"),
        ] {
            assert_eq!(
                TimedState::of(&serde_json::from_str(shown).unwrap()).state.to_string(),
                timed,
                "{shown}"
            );
        }
    }
}
