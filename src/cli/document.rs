//! One document as text for a terminal: a line for each member, in the order of the document's shape.

use jiff::tz::TimeZone;
use serde_json::Value;

use crate::cell::{cell, label};
use crate::fit::keep;
use crate::screen;
use crate::table::render_table;
use gatewayd_documents::{Member, Shape};

/// Renders an object. A member that is an object or a list of objects follows under a heading of its own.
pub(super) fn render_document(shape: &Shape, value: &Value, zone: Option<&TimeZone>, out: &mut String) {
    let members = members_of(shape);
    let (sections, lines): (Vec<&Member>, Vec<&Member>) =
        members.iter().partition(|member| !members_of(member.shape).is_empty());
    let width = lines.iter().map(|member| label(member.name).len()).max().unwrap_or(0);
    for member in lines {
        let text = cell(member.name, &value[member.name], zone);
        out.push_str(&screen::fold(&format!("{:width$}  {text}\n", label(member.name))));
    }
    for member in sections.into_iter().filter(|member| !value[member.name].is_null()) {
        if !out.is_empty() {
            out.push('\n');
        }
        out.push_str(&format!("{}\n", label(member.name).to_uppercase()));
        match &value[member.name] {
            Value::Array(rows) => {
                let columns: Vec<_> = members_of(member.shape).iter().map(|column| column.name).collect();
                render_table(rows, &columns, keep(&["client", "filter"], &[]), zone, out);
            }
            object => render_document(member.shape, object, zone, out),
        }
    }
}

/// The members of an object, or of the objects in a list.
fn members_of(shape: &Shape) -> &'static [Member] {
    match shape {
        Shape::Object { members, .. } => members,
        Shape::Nullable(inner) | Shape::List(inner) => members_of(inner),
        _ => &[],
    }
}
