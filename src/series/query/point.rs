//! Reads a query's series as the sensors of one point. A batch applies it to its columns, below all aggregates.

use std::ops::Range;

use crate::query::aggregate::{Aggregate, Argument, Function};
use crate::query::batch::Values;
use crate::query::condition::FieldRef;
use crate::query::states::State;
use crate::terms::captions::{Declarations, Sample, Sampler};
use crate::terms::origin::Origin;
use crate::terms::value::Value;

/// What an aggregate sees of a point's values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum View {
    /// All, as they are stored.
    Raw,
    /// The valid ones. An offset changes neither a consumption nor a state.
    Valid,
    /// The valid ones with their offset.
    Calibrated,
}

impl View {
    pub fn of(aggregate: &Aggregate, declared: &Declarations) -> Self {
        let has_word =
            |state: &State| declared.named_values.iter().any(|value| State::of_text(value) == *state);
        match aggregate.function {
            _ if aggregate.argument == Argument::WithInvalid || aggregate.state().is_some_and(has_word) => {
                Self::Raw
            }
            Function::Increase | Function::Rate => Self::Valid,
            function if function.is_of_states() => Self::Valid,
            _ => Self::Calibrated,
        }
    }
}

/// Where one sensor has a field of the point, and how its values become samples.
#[derive(Clone, Debug)]
pub(crate) struct SensorField {
    pub origin: Origin,
    pub field: FieldRef,
    pub sampler: Sampler,
}

impl SensorField {
    /// An invalid value becomes `null`, which no aggregate counts, and which ends a held value.
    pub fn value(&self, view: View, time_ms: i64, raw: Value) -> Value {
        match self.sampler.sample(time_ms, raw.clone()) {
            Sample::Valid(value) if view == View::Calibrated => value,
            Sample::Invalid(_) if view != View::Raw && self.sampler.valid.is_declared() => Value::Null,
            _ => raw,
        }
    }

    /// The same for a column. Valid numbers stay a column of numbers, which is quick to aggregate.
    pub fn apply(&self, view: View, times: &[i64], values: &mut Values) {
        let sampler = &self.sampler;
        let has_offset = view == View::Calibrated && !sampler.offsets.is_empty();
        if !has_offset && !sampler.valid.is_declared() {
            return;
        }

        if let Values::Numbers(numbers) = values
            && times.iter().zip(&*numbers).all(|(time_ms, raw)| sampler.is_valid_number(*time_ms, *raw))
        {
            if has_offset {
                for (time_ms, number) in times.iter().zip(numbers) {
                    *number = sampler.calibrated(*time_ms, *number);
                }
            }
        } else {
            let rows = 0..times.len();
            *values = Values::Mixed(rows.map(|row| self.value(view, times[row], values.at(row))).collect());
        }
    }
}

/// A field that a query names.
#[derive(Clone, Debug)]
pub(crate) struct PointField {
    pub named: FieldRef,
    pub declared: Declarations,
    pub sensors: Vec<SensorField>,
}

/// The sensors of a point, and those of its fields that a query reads.
#[derive(Clone, Debug, Default)]
pub struct PointReader {
    /// A sensor that has come back is listed twice.
    pub(crate) in_service: Vec<(Origin, Range<i64>)>,
    pub(crate) fields: Vec<PointField>,
}

impl PointReader {
    /// Whether the stored values are the point's samples already.
    pub(crate) fn changes_nothing(&self) -> bool {
        let is_plain = |field: &PointField| {
            field.sensors.iter().all(|one| one.field == field.named && one.sampler == Sampler::default())
        };
        self.in_service.iter().all(|(_, times)| *times == (i64::MIN..i64::MAX))
            && self.fields.iter().all(is_plain)
    }

    pub(crate) fn times_in_service<'r>(&'r self, origin: &'r Origin) -> impl Iterator<Item = &'r Range<i64>> {
        self.in_service.iter().filter(move |(sensor, _)| sensor == origin).map(|(_, times)| times)
    }

    pub(crate) fn field(&self, named: &FieldRef) -> Option<&PointField> {
        self.fields.iter().find(|field| field.named == *named)
    }

    pub(crate) fn of_sensor(&self, named: &FieldRef, origin: &Origin) -> Option<&SensorField> {
        self.field(named)?.sensors.iter().find(|sensor| sensor.origin == *origin)
    }

    /// The name under which a sensor has sent a field.
    pub(crate) fn stored<'r>(&'r self, named: &'r FieldRef, origin: &Origin) -> &'r FieldRef {
        self.of_sensor(named, origin).map_or(named, |sensor| &sensor.field)
    }

    pub(crate) fn view(&self, aggregate: &Aggregate, named: &FieldRef) -> View {
        self.field(named).map_or(View::Raw, |field| View::of(aggregate, &field.declared))
    }
}
