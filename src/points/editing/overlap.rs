//! Finds the other captions of a topic that would keep a form from taking effect.
//!
//! A point's name selects all tags of its series, and its topic none. So one device may have several captions, of which
//! the one with more tags wins.

use std::collections::BTreeMap;

use gatewayd_documents::{Caption, FieldCaption};
use gatewayd_series::captions::{check_limits, has_tags};

use super::edit::Form;
use super::settings::{Given, OF_FIELD, OF_LIMITS, OF_POINT, OF_SERIES, is_set};
use super::subject::Subject;
use super::{Known, Stop};

/// A caption that hides what a form sets, or still has what it removes.
pub(super) struct Overlap<'k> {
    pub caption: &'k Caption,
    /// It wins over the caption that the request names.
    pub is_above: bool,
    /// The settings concerned.
    pub form: Form,
}

/// Returns the captions that must change too, and a warning about those that cannot: the configuration's, those
/// of a topic with several devices, and all if the request is for one caption.
pub(super) fn overlaps<'k>(
    known: &Known<'k>,
    subject: &Subject,
    form: &Form,
    field: &str,
) -> Result<(Vec<Overlap<'k>>, Option<String>), Stop> {
    if subject.in_group.is_some() {
        return Ok((Vec::new(), None));
    }
    let named = known.stored_or(subject.empty_caption());
    let is_only_device = subject.only_device(known)?.is_some();

    let mut to_change = Vec::new();
    let mut hiding: Vec<&Caption> = Vec::new();
    let mut warning = None;
    for caption in known.captions().exact_for(&subject.topic) {
        if caption.tags == named.tags
            || !subject.covered.iter().any(|one| has_tags(&one.origin, &caption.tags))
        {
            continue;
        }
        let is_above = (caption.tags.len(), !caption.declared) >= (named.tags.len(), true);
        let may_change = form.is_for_all_captions() && is_only_device && !caption.declared;
        if may_change && is_above {
            check_limits_with(caption, field, &form.given)?;
            for (key, given) in &form.fields {
                check_limits_with(caption, key, given)?;
            }
        }

        let Some(part) = shared_part(subject, form, field, caption, is_above) else { continue };
        if may_change {
            to_change.push(Overlap { caption, is_above, form: part });
        } else if is_above {
            hiding.push(caption);
        } else if !caption.declared && shared_part(subject, &part, field, &named, false).is_none() {
            warning = Some(format!(
                "a removed setting still applies, since it is set for all devices of {}: remove it by that topic",
                subject.topic
            ));
        }
    }

    if !hiding.is_empty()
        && subject.covered.iter().all(|one| hiding.iter().any(|other| has_tags(&one.origin, &other.tags)))
    {
        warning = Some(format!(
            "a setting has no effect, since it is also set for {} with tags: name the point instead of its topic",
            subject.topic
        ));
    }
    Ok((to_change, warning))
}

/// A limit is ignored if it contradicts one of a caption above.
fn check_limits_with(above: &Caption, key: &str, given: &Given) -> Result<(), String> {
    let Some(mut limits) = above.fields.get(key).and_then(|field| field.limits.clone()) else {
        return Ok(());
    };
    given.apply(OF_LIMITS, &mut limits)?;
    check_limits(&limits).map_err(|(_, why)| why)
}

/// The settings of a form that `caption` has too, if any. For a caption below, only removals count.
fn shared_part(
    subject: &Subject,
    form: &Form,
    field: &str,
    caption: &Caption,
    is_above: bool,
) -> Option<Form> {
    let is_for_point = (form.given.has("field") || subject.point.is_some())
        && (form.given.sets_any(&["point"])
            || subject.own().is_some_and(|own| own.caption.point_keys().contains(field)));
    let has = |key: &str, name: &str| {
        let of_field = caption.fields.get(key);
        match (name, &subject.point) {
            ("exempt", _) if is_for_point => of_field.is_some_and(|one| one.exempt.is_some()),
            ("exempt", _) => caption.exempt.is_some(),
            ("name" | "group", Some(point)) => {
                caption.fields.get(point).is_some_and(|one| is_set(OF_POINT, name, one))
            }
            _ => is_set(OF_SERIES, name, caption) || of_field.is_some_and(|one| has_field_setting(one, name)),
        }
    };

    let mut is_shared = false;
    let mut part_of = |key: &str, given: &Given| {
        let mut part = Given::default();
        for (name, text) in &given.0 {
            // An empty calibration adds an offset of 0.
            let is_removal = text.trim().is_empty() && name != "calibration";
            let counts = (is_above || is_removal) && has(key, name);
            is_shared |= counts;
            if counts || matches!(name.as_str(), "field" | "calibrated_at") {
                part.0.insert(name.clone(), text.clone());
            }
        }
        part
    };
    let mut part = Form { given: part_of(field, &form.given), field: None, fields: BTreeMap::new() };
    for (key, given) in &form.fields {
        part.fields.insert(key.clone(), part_of(key, given));
    }
    is_shared.then_some(part)
}

fn has_field_setting(field: &FieldCaption, name: &str) -> bool {
    match name {
        "states" => !field.states.is_empty(),
        "calibration" => !field.offsets.is_empty(),
        // Each of the two kinds hides the other.
        "counter" | "amount" if field.counter == Some(true) || field.amount == Some(true) => true,
        _ => {
            is_set(OF_FIELD, name, field)
                || field.limits.as_ref().is_some_and(|limits| is_set(OF_LIMITS, name, limits))
        }
    }
}
