//! A field reference bound to a chunk: looked up once for all readings of the chunk.

use crate::encoding::chunk::Chunk;
use crate::encoding::fragments::{Located, SparseNumbers};
use crate::query::condition::FieldRef;
use crate::terms::origin::Origin;
use crate::terms::path::Path;
use crate::terms::value::{Field, Value};

/// A [`FieldRef`] together with the columns of one chunk that hold its values.
pub(crate) struct Bound<'c> {
    chunk: &'c Chunk,
    field_ref: &'c FieldRef,
    /// Those of the reference's paths that some reading of the chunk may have.
    paths: Vec<(&'c Path, Located)>,
}

impl<'c> Bound<'c> {
    pub fn new(field_ref: &'c FieldRef, chunk: &'c Chunk) -> Self {
        let paths = field_ref.paths().iter().map(|path| (path, chunk.payloads.locate(path)));
        Self { chunk, field_ref, paths: paths.filter(|(_, located)| !located.is_nowhere()).collect() }
    }

    /// True when all readings of one origin have the same value here.
    pub fn is_constant(&self) -> bool {
        self.paths.is_empty() && *self.field_ref != FieldRef::ReceivedAt
    }

    /// The values of all readings, where the chunk has them as one column of ordinary numbers.
    pub fn numbers(&self) -> Option<&'c [f64]> {
        self.chunk.payloads.numbers(&self.paths.first()?.1)
    }

    /// As [`Bound::numbers`], where the other readings of this origin have no value.
    pub fn sparse_numbers(&self, origin: &Origin) -> Option<SparseNumbers<'c>> {
        let [(_, located)] = &self.paths[..] else { return None };
        self.chunk
            .payloads
            .sparse_numbers(located)
            .filter(|_| self.field_ref.outside_payload(0, origin).is_none())
    }

    pub fn field<'f>(&'f self, row: usize, origin: &'f Origin) -> Option<Field<'f>> {
        let found =
            self.paths.iter().find_map(|(path, located)| self.chunk.payloads.field(row, located, path));
        found.or_else(|| self.field_ref.outside_payload(self.chunk.times[row], origin))
    }

    pub fn value(&self, row: usize, origin: &Origin) -> Value {
        let digits = || self.paths.iter().find_map(|(path, _)| self.chunk.text(row, path));
        self.field(row, origin).map_or(Value::Missing, |field| Value::of_field(field, digits))
    }
}
