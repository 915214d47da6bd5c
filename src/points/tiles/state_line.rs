//! The time and the starts of a state within the last day, for its tile.

use gatewayd_documents::{StateLine, TileValue};
use gatewayd_series::{Aggregate, Argument, FieldRef, Function, State};

/// Values and words for the rest position of a state with two values. People ask about the other one.
const AT_REST: [&str; 8] = ["false", "0", "off", "stop", "stopped", "idle", "closed", "ok"];

/// The value of a state whose time a tile shows.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct TimedState {
    state: State,
    word: Option<String>,
}

impl TimedState {
    /// Of two values it is the active one, such as *running* or *open*. Otherwise it is the present one.
    pub fn of(shown: &TileValue) -> Self {
        let present =
            State::of_text(&shown.value.as_str().map_or_else(|| shown.value.to_string(), str::to_owned));
        let word_of = |state: &State| {
            shown
                .states
                .iter()
                .find(|(value, _)| State::of_text(value) == *state)
                .map(|(_, word)| word.clone())
        };
        let pair: Vec<State> = match present {
            State::Truth(_) => vec![State::Truth(false), State::Truth(true)],
            _ => shown.states.keys().map(|value| State::of_text(value)).collect(),
        };

        // Words come first, since a door's contact is `true` while the door is closed.
        let active_by = |name_of: &dyn Fn(&State) -> Option<String>| {
            let is_at_rest =
                |state| name_of(state).is_some_and(|name| AT_REST.contains(&&*name.to_lowercase()));
            let [one, other] = &pair[..] else { return None };
            (is_at_rest(one) != is_at_rest(other)).then(|| if is_at_rest(one) { other } else { one }.clone())
        };
        let is_contact = shown.field == "contact" && shown.value.is_boolean();
        let state = active_by(&word_of)
            .or_else(|| is_contact.then_some(State::Truth(false)))
            .or_else(|| active_by(&|state| Some(state.to_string())))
            .unwrap_or(present);
        Self { word: word_of(&state), state }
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
