//! Removes what operators have set for a point, a device or a group, and says what that was.

use gatewayd_documents::{Caption, FieldCaption};
use gatewayd_series::captions::is_pattern;

use super::edit::{Removal, RemovalScope};
use super::subject::Subject;
use super::{Change, Known, Outcome, Stop, field_text, may_read};
use crate::Refused;

pub(super) fn remove(known: &Known<'_>, subject: &Subject, removal: &Removal) -> Result<Change, Stop> {
    let field =
        removal.field.as_ref().or(subject.point.as_ref()).filter(|_| removal.scope != RemovalScope::Device);

    // A point's name selects all tags of its series, and its topic none. So its settings may lie in several captions.
    let mut device = subject.empty_caption();
    let mut selected = vec![known.stored_or(device.clone())];
    if removal.scope != RemovalScope::Caption
        && let Some(own) = subject.only_device(known)?
    {
        let named_tags = std::mem::replace(&mut device.tags, own.tags());
        selected.extend(
            same_device(known, &device).filter(|one| !one.declared && one.tags != named_tags).cloned(),
        );
    }

    let mut rests = Vec::new();
    for stored in &selected {
        let is_one_device = !is_pattern(&stored.topic) && stored.in_group.is_none();
        rests.push(if let Some(key) = field {
            let mut rest = stored.clone();
            rest.fields.remove(key);
            rest
        } else if removal.scope == RemovalScope::Point && is_one_device {
            without_main_point(known, subject, &device, stored)
        } else if stored.replaces.iter().any(|old| !may_read(known.allowed, &old.topic)) {
            let why = "this would undo the replacement of a sensor that you may not read; ask an admin";
            return Err(Refused::Forbidden(why.to_owned()).into());
        } else {
            Caption { tags: stored.tags.clone(), ..subject.empty_caption() }
        });
    }

    let mut notes = Vec::new();
    if removal.explains {
        for (stored, rest) in selected.iter().zip(&rests) {
            notes.extend(removed_parts(stored, rest));
        }
        if field.is_none()
            && rests.iter().any(|rest| !(rest.replaces.is_empty() && rest.meter_changes.is_empty()))
        {
            notes.push("kept the device's changes of sensor and meter; --all removes them too".to_owned());
        }
        let has_settings = |one: &Caption| field.is_none_or(|key| one.fields.contains_key(key));
        if same_device(known, &device).any(|one| one.declared && has_settings(one)) {
            notes.push(format!("kept what the configuration sets for {}", device.topic));
        }
    }

    let removed = usize::from(rests != selected);
    let first = rests.remove(0);
    Ok(Change { further: rests, ..Change::new(first, Outcome::Removed { removed, notes }) })
}

/// The captions for the very topic of `stored` that apply wherever it does.
fn same_device<'k>(known: &Known<'k>, stored: &'k Caption) -> impl Iterator<Item = &'k Caption> + use<'k> {
    known.gateway.captions().written().map(|one| &**one).filter(move |one| {
        (&one.topic, &one.in_group) == (&stored.topic, &stored.in_group)
            && one.tags.iter().all(|(tag, value)| stored.tags.get(tag) == Some(value))
    })
}

/// What the other points of a device need of its caption. That includes the changes of its sensor and meter, without
/// which their history would differ, and a replaced sensor would raise alarms again.
fn without_main_point(known: &Known<'_>, subject: &Subject, device: &Caption, stored: &Caption) -> Caption {
    let mut rest =
        Caption { name: None, group: None, main: None, hidden: None, exempt: None, ..stored.clone() };
    rest.fields.clear();

    // A point's own group has no placeholders.
    let group = stored.group.as_ref().map(|written| match subject.own() {
        Some(own) if written.contains('{') => own.group().to_owned(),
        _ => written.clone(),
    });
    let all_settings = |key| same_device(known, device).filter_map(move |one| one.fields.get::<String>(key));
    for (key, named) in
        same_device(known, device).flat_map(|one| &one.fields).filter(|(_, one)| one.point.is_some())
    {
        let mut point = rest.fields.get(key).or_else(|| stored.fields.get(key)).cloned().unwrap_or_default();

        // What it had from the device becomes its own. That is stored only beside a name.
        if all_settings(key).all(|one| one.group.is_none()) {
            point.group.clone_from(&group);
        }
        if all_settings(key).all(|one| one.exempt.is_none()) {
            point.exempt = stored.exempt;
        }
        if point.point.is_none() && (point.group.is_some() || point.exempt.is_some()) {
            point.point.clone_from(&named.point);
        }
        rest.fields.insert(key.clone(), point);

        let meant = all_settings(key).find_map(|one| one.stands_for.as_ref());
        if let Some((meant, limits)) = meant.and_then(|meant| stored.fields.get_key_value(meant)) {
            rest.fields.entry(meant.clone()).or_insert_with(|| limits.clone());
        }
    }
    rest.fields.retain(|_, field| *field != FieldCaption::default());
    rest
}

/// A sentence for the device's own settings, and one for each field, that `rest` lacks.
fn removed_parts(stored: &Caption, rest: &Caption) -> Vec<String> {
    let kept = device_parts(rest);
    let mut of_device = device_parts(stored);
    of_device.retain(|part| !kept.contains(part));

    let owner = stored.in_group.as_ref().unwrap_or(&stored.topic);
    let mut notes = Vec::new();
    if !of_device.is_empty() {
        notes.push(format!("removed from {owner}: {}", of_device.join(", ")));
    }
    for (key, field) in stored.fields.iter().filter(|(key, _)| !rest.fields.contains_key(*key)) {
        notes.push(format!("removed from {owner}, field {key}: {}", field_text(field)));
    }
    notes
}

fn device_parts(caption: &Caption) -> Vec<String> {
    let mut parts = Vec::new();
    for (what, text) in [("point", &caption.name), ("in", &caption.group), ("main field", &caption.main)] {
        parts.extend(text.as_ref().map(|text| format!("{what} {text}")));
    }
    for (what, flag) in [("hidden", caption.hidden), ("exempt", caption.exempt)] {
        parts.extend(flag.map(|is_set| format!("{}{what}", if is_set { "" } else { "not " })));
    }
    parts.extend(caption.replaces.iter().map(|old| format!("the replacement of {}", old.topic)));
    for change in &caption.meter_changes {
        parts.push(format!("the meter change of {}", gatewayd_base::time::calendar::show(change.at_ms)));
    }
    parts
}
