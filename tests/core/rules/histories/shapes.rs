//! Where a field stands in a payload, and the ways to spell it.

use gatewayd_base::percent::encoded;
use serde_json::{Value, json};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shape {
    Plain,
    Nested,
    Element,
    /// A nested name with a dot of its own, as `PM2.5`.
    Dotted,
    /// A name such as `1.8.0`.
    Obis,
    Brackets,
    /// Beyond the 16 elements that are listed.
    FarElement,
    /// An element that changes its position.
    Selected,
    /// After 80 other numbers.
    Crowded,
}

impl Shape {
    /// Summaries have these without a declaration.
    pub const LISTED: [Self; 6] =
        [Self::Plain, Self::Nested, Self::Element, Self::Dotted, Self::Obis, Self::Brackets];
    pub const UNLISTED: [Self; 3] = [Self::FarElement, Self::Selected, Self::Crowded];
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Field {
    pub name: &'static str,
    pub shape: Shape,
    /// Which of its two spellings the declaration has, and which the queries.
    pub declared: usize,
    pub asked: usize,
}

impl Field {
    /// Each spelling with the heading of its column.
    fn spellings(self) -> [(String, String); 2] {
        let forms = match self.shape {
            Shape::Plain | Shape::Crowded => [("@", "@"), ("\"@\"", "@")],
            Shape::Nested => [("pos.@", "pos.@"), ("\"pos\".@", "pos.@")],
            Shape::Element => [("@[1]", "@.1"), ("@.1", "@.1")],
            Shape::Dotted => [("SDS.@2.5", "SDS.@2.5"), ("SDS.\"@2.5\"", "SDS.\"@2.5\"")],
            Shape::Obis => [("@.8.0", "@.8.0"), ("\"@.8.0\"", "\"@.8.0\"")],
            Shape::Brackets => [("\"@ [°C]\"", "\"@ [°C]\""); 2],
            Shape::FarElement => [("@[20]", "@.20"), ("@.20", "@.20")],
            Shape::Selected => [("@[id=own].v", "@[id=own].v"), ("@[id='own'].v", "@[id=own].v")],
        };
        forms.map(|(text, heading)| (text.replace('@', self.name), heading.replace('@', self.name)))
    }

    /// As a parameter of an edit.
    pub fn in_edit(self) -> String {
        encoded(&self.spellings()[self.declared].0).to_string()
    }

    /// As a part of a query's parameter.
    pub fn in_query(self) -> String {
        encoded(&self.spellings()[self.asked].0).to_string()
    }

    pub fn heading(self) -> String {
        self.spellings()[self.asked].1.clone()
    }

    /// Adds a value to a payload that has its time.
    pub fn put(self, payload: &mut Value, value: Value) {
        let name = self.name;
        match self.shape {
            Shape::Plain => payload[name] = value,
            Shape::Nested => payload["pos"][name] = value,
            Shape::Element => payload[name] = json!([7, value]),
            Shape::Dotted => payload["SDS"][format!("{name}2.5")] = value,
            Shape::Obis => payload[format!("{name}.8.0")] = value,
            Shape::Brackets => payload[format!("{name} [°C]")] = value,
            Shape::FarElement => payload[name] = std::iter::repeat_n(json!(7), 20).chain([value]).collect(),
            Shape::Selected => {
                let mut elements = [json!({"id": "own", "v": value}), json!({"id": "other", "v": 7})];
                elements.rotate_left(usize::from(payload["ts"].as_i64().unwrap() % 7 < 3));
                payload[name] = json!(elements);
            }
            Shape::Crowded => {
                (0..80).for_each(|at| payload[format!("a{at}")] = json!(7));
                payload[name] = value;
            }
        }
    }
}
