//! Lays a form over a caption.

use std::sync::Arc;

use gatewayd_base::sort::CompactSort;
use gatewayd_base::text::excerpt;
use gatewayd_base::time::moment;
use gatewayd_documents::{Calibration, Caption, PointLimits};
use gatewayd_series::Allowed;
use gatewayd_series::captions::{check_limits, is_granted, is_pattern, offset_at, plain_filter};
use jiff::tz::TimeZone;

use super::choice::{Choice, choose};
use super::edit::Form;
use super::inheritance::{hand_back, set_limits, stand_in, superseded_keys};
use super::overlap::{Overlap, overlaps};
use super::settings::{
    Given, OF_FIELD, OF_LIMITS, OF_POINT, OF_SERIES, parse_answer, parse_number, parse_states,
};
use super::subject::Subject;
use super::{Change, IndexKind, Known, Outcome, Stop, invalid, warnings};
use crate::Refused;
use crate::tiles::Entry;

/// A caption while a form is laid over it.
struct Draft<'d> {
    known: &'d Known<'d>,
    subject: &'d Subject,
    form: &'d Form,
    caption: Caption,
}

pub(super) fn set(known: &Known<'_>, subject: &Subject, form: &Form) -> Result<Change, Stop> {
    let Choice { field, other_numbers } = choose(known, subject, form)?;
    check_form(subject, form)?;
    let mut draft = Draft { known, subject, form, caption: known.stored_or(subject.empty_caption()) };
    // The names of the levels may be new. A request without any keeps those that the placeholders refer to.
    if subject.topic != plain_filter(&subject.topic) {
        draft.caption.topic.clone_from(&subject.topic);
    }

    let is_renamed = draft.change_first_part(&field)?;

    let parts = parts_of(form, &field);
    let about_retirement = draft.return_to_service(is_renamed, &parts);
    let about_name = draft.keep_apart(is_renamed)?;
    for (key, given) in &form.fields {
        draft.change_field(key, given).map_err(|stop| match stop {
            Stop::Refused(Refused::BadRequest(why)) => format!("{key}: {why}").into(),
            other => other,
        })?;
    }

    let Draft { caption, .. } = draft;
    let (others, about_others) = overlaps(known, subject, form, &field)?;
    let mut further = Vec::new();
    for other in &others {
        further.push(change_other(known, subject, other, &field, &caption)?);
    }

    let first = match about_name.or(about_retirement).or(about_others) {
        None => warnings::about_request(known, subject, form, &caption, &parts)?,
        about_sensor => about_sensor,
    };
    let all: Vec<String> = first
        .into_iter()
        .chain(warnings::about_limits(known, subject, form, &caption, &further, &parts)?)
        .collect();
    let warning = (!all.is_empty()).then(|| all.join("; "));
    let has_limits = caption.fields.get(&field).is_some_and(|settings| settings.limits.is_some());
    let limited_field =
        (has_limits && form.field.is_none() && form.given.is_about_limits()).then(|| field.clone());
    let other_numbers = other_numbers.filter(|_| limited_field.is_some());
    let implied_no_data_ms = if form.given.sets_any(&["low", "high"]) {
        warnings::implied_no_data_ms(known, subject, &caption, &further, &field)?
    } else {
        None
    };
    let series = subject.covered.len();
    let outcome = Outcome::Set { series, warning, limited_field, other_numbers, implied_no_data_ms };
    Ok(Change { further, ..Change::new(caption, outcome) })
}

fn parts_of<'f>(form: &'f Form, field: &'f str) -> Vec<(&'f str, &'f Given)> {
    std::iter::once((field, &form.given))
        .chain(form.fields.iter().map(|(key, given)| (key.as_str(), given)))
        .collect()
}

/// Lays its part of the form over another caption of the same device.
fn change_other(
    known: &Known<'_>,
    subject: &Subject,
    other: &Overlap<'_>,
    field: &str,
    named: &Caption,
) -> Result<Caption, Stop> {
    let form = &other.form;
    let mut draft = Draft { known, subject, form, caption: other.caption.clone() };
    let is_renamed = draft.change_first_part(field)?;
    draft.return_to_service(is_renamed, &parts_of(form, field));
    if other.is_above && form.is_naming() {
        // The rights of whoever gave the old name do not hold for the new one.
        draft.caption.namesakes.clone_from(&named.namesakes);
    }

    for (key, given) in &form.fields {
        draft.change_field(key, given)?;
    }
    Ok(draft.caption)
}

/// Refuses settings that the subject cannot have.
fn check_form(subject: &Subject, form: &Form) -> Result<(), Stop> {
    let given = &form.given;
    if !given.is_about_series() && !form.parts().any(Given::is_about_field) {
        return invalid("there is nothing to set: give a name, a group or a unit, for example");
    }
    if subject.in_group.is_some() && (given.is_about_series() || form.parts().any(Given::describes_field)) {
        return invalid(
            "in_group goes only with field and the settings of limits, such as low, high, delay and no_data",
        );
    }
    if is_pattern(&subject.topic) && form.parts().any(|given| given.has("point")) {
        return invalid("point names a field of one sensor: give a topic without wildcards");
    }
    if subject.point.is_some() && (given.has("main") || given.has("tile_hidden")) {
        return invalid("the point of a field always shows that field; an empty name removes it");
    }
    if form.parts().any(|given| given.has("calibrated_at") && !given.has("calibration")) {
        return invalid("calibrated_at needs a calibration");
    }
    Ok(())
}

impl Draft<'_> {
    /// Applies the settings beside the parameter `fields`. Returns whether the name of the series has changed.
    fn change_first_part(&mut self, field: &str) -> Result<bool, Stop> {
        let form = self.form;
        let name_before = self.caption.name.clone();
        self.change_tile(field)?;
        self.change_field(field, &form.given)?;
        self.change_exemption(field)?;
        Ok(self.caption.name != name_before)
    }

    /// Changes the name and the group of the series, or of the point whose tile was named.
    fn change_tile(&mut self, field: &str) -> Result<(), Stop> {
        let given = &self.form.given;
        let Some(point) = &self.subject.point else { return Ok(given.apply(OF_SERIES, &mut self.caption)?) };
        if given.has("group") {
            self.copy_declared_point(point);
        }

        let settings = self.caption.fields.entry(point.clone()).or_default();
        given.apply(OF_POINT, settings)?;
        if settings.point.is_none() && point != field {
            (settings.group, settings.exempt) = (None, None);
        }
        Ok(())
    }

    /// The group and the exemption of a point are stored only beside its name, which may be in the configuration.
    fn copy_declared_point(&mut self, key: &str) {
        let Some(own) = self.subject.own().filter(|own| own.caption.point_keys().contains(key)) else {
            return;
        };
        let point = &mut self.caption.fields.entry(key.to_owned()).or_default().point;
        *point = point.take().or_else(|| own.caption.point_name(key).map(str::to_owned));
    }

    /// An exemption is for the tile of the field if the request names one that has its own, and else for the series.
    fn change_exemption(&mut self, field: &str) -> Result<(), Stop> {
        let given = &self.form.given;
        if !given.has("exempt") {
            return Ok(());
        }
        let exempt = given.parsed("exempt", parse_answer)?;
        let names_point =
            (given.has("field") || self.subject.point.is_some()) && !is_pattern(&self.caption.topic);
        if names_point && !given.has("point") && !given.has("name") {
            self.copy_declared_point(field);
        }

        match self.caption.fields.get_mut(field).filter(|settings| names_point && settings.point.is_some()) {
            Some(point) => point.exempt = exempt,
            // The request removes the tile that it names.
            None if self.subject.point.is_some() => {}
            None => self.caption.exempt = exempt,
        }
        Ok(())
    }

    fn change_field(&mut self, key: &str, given: &Given) -> Result<(), Stop> {
        let is_of_one_topic = !is_pattern(&self.caption.topic);
        let field = self.caption.fields.entry(key.to_owned()).or_default();
        let stood_for = field.stands_for.clone();
        given.apply(OF_FIELD, field)?;
        if field.counter == Some(true) && field.amount == Some(true) {
            // The new kind takes the place of the old one.
            match (given.has("counter"), given.has("amount")) {
                (true, true) => {
                    return invalid("give either counter, for a running total, or amount, not both");
                }
                (false, true) => field.counter = None,
                (_, false) => field.amount = None,
            }
        }

        let ended = stood_for.filter(|meant| field.stands_for.as_ref() != Some(meant));
        if field.point.is_none() {
            (field.group, field.exempt) = (None, None);
        }
        if let Some(states) = given.get("states") {
            field.states = parse_states(states)?;
        }

        if given.has("calibration") {
            // What an operator sets hides what is declared, so a change to a part of it begins with a copy.
            if let [own] = &self.subject.covered[..]
                && is_of_one_topic
                && field.offsets.is_empty()
            {
                field.offsets.extend_from_slice(own.caption.offsets(key));
            }
            calibrate(
                &mut field.offsets,
                given,
                self.known.now.0.cast_signed(),
                &self.known.gateway.zone().rules,
            )?;
        }

        if given.has("stands_for") {
            // Other devices of a pattern may send the other field.
            let sent = self.subject.sent(self.known)?;
            let may_send = |other: &str| !is_of_one_topic || sent.iter().any(|field| field.key == other);
            if let Some(meant) = ended.filter(|meant| !may_send(meant)) {
                hand_back(&mut self.caption, key, &meant);
            }
            if given.sets_any(&["stands_for"]) {
                stand_in(&mut self.caption, key, &may_send);
            }
        }

        let field = self.caption.fields.entry(key.to_owned()).or_default();
        let mut limits = field.limits.clone().unwrap_or_default();
        let is_stand_in = field.stands_for.is_some();
        given.apply(OF_LIMITS, &mut limits)?;
        check_limits(&limits).map_err(|(_, why)| why)?;
        set_limits(&mut self.caption, key, Some(limits).filter(|limits| *limits != PointLimits::default()));

        // New limits for a sensor of another make end those that came along for the old field. Nobody could see them
        // in the form, and their no-data alarm would stay for ever.
        if let [own] = &self.subject.covered[..]
            && is_of_one_topic
            && self.subject.in_group.is_none()
            && !is_stand_in
            && given.sets_any(&["low", "high"])
        {
            for old in superseded_keys(self.known, own, key)? {
                self.caption.fields.entry(old).and_modify(|field| field.limits = None);
            }
        }
        Ok(())
    }

    /// A replaced sensor goes back into service when it gets a name. Returns a warning if it stays out of service.
    fn return_to_service(&mut self, is_renamed: bool, parts: &[(&str, &Given)]) -> Option<String> {
        let Self { caption, form, .. } = self;
        self.subject.own().filter(|own| own.caption.is_retired && !is_pattern(&caption.topic))?;
        let new_points: Vec<&str> =
            parts.iter().filter(|(_, given)| given.sets_any(&["point"])).map(|(key, _)| *key).collect();
        if new_points.is_empty() && !(is_renamed && caption.name.is_some()) {
            return Some("this sensor was replaced, and is not watched until it gets a new name".to_owned());
        }

        // The names that the request does not set belong to its successor.
        caption.since_ms = Some(self.known.now.0.cast_signed());
        caption.replaces.clear();
        if !form.given.has("name") {
            caption.name = None;
        } else if !form.given.has("tile_hidden") {
            caption.hidden = None;
        }
        for (_, field) in caption.fields.iter_mut().filter(|(key, _)| !new_points.contains(&key.as_str())) {
            (field.point, field.group, field.exempt) = (None, None, None);
        }
        None
    }

    /// Keeps a sensor from joining another that has its name. Returns a warning if it may be meant to replace that one.
    fn keep_apart(&mut self, is_renamed: bool) -> Result<Option<String>, Stop> {
        let Self { known, subject, .. } = *self;
        // What a name has joined under an earlier version stays joined while name and group stay.
        let is_changed = is_renamed || self.caption.group != known.stored_or(subject.empty_caption()).group;
        if subject.point.is_some() || !is_changed || is_pattern(&self.caption.topic) {
            return Ok(None);
        }
        let index = if self.may_have_namesake()? { Some(known.index(IndexKind::Current)?) } else { None };

        let Self { caption, .. } = self;
        let own = subject.own();
        let name = caption.name.as_ref().or_else(|| own?.caption.name.as_ref());
        let is_shared = name.is_some()
            && index.is_some_and(|index| {
                let group = caption.group.as_deref();
                let of_series = index
                    .series()
                    .iter()
                    .map(|one| (&*one.origin.topic, &one.caption.name, Some(one.group())));
                // A sensor may have its name before its first reading.
                let of_captions =
                    known.captions().exact().map(|one| (&*one.topic, &one.name, one.group.as_deref()));
                of_series.chain(of_captions).any(|(topic, other, of)| {
                    topic != caption.topic
                        && other.as_ref() == name
                        && (group.is_none() || of.is_none() || of == group)
                })
            });
        let reads_all = known.allowed.is_none_or(|allowed| is_granted("#", |topic| allowed.takes(topic)));
        caption.namesakes = (is_shared || !reads_all).then(Vec::new);

        let tiles = index.filter(|_| is_renamed).map_or(&[][..], |index| &index.entries);
        let namesake = only_namesake(caption, subject, tiles, known.allowed);
        Ok(namesake.map(|namesake| warnings::about_namesake(namesake, &caption.topic)))
    }

    /// Whether another series may have the same name. Only then are all series listed again.
    fn may_have_namesake(&self) -> Result<bool, Stop> {
        let Self { known, subject, form, .. } = self;
        let Some(name) = form.given.get("name").or_else(|| subject.own()?.caption.name.as_deref()) else {
            return Ok(false);
        };
        let group = form.given.get("group").filter(|group| !group.is_empty());
        let is_used = known.index(IndexKind::OfSeries)?.has_made_name(name)
            || known.gateway.captions().has_name(name, group);
        Ok(is_used && !known.lookup.is_some_and(|lookup| lookup.is_unique(name, &subject.topic)))
    }
}

/// Earlier readings keep the offset that they had, so removing it is an offset of 0 from then on.
fn calibrate(
    offsets: &mut Vec<Calibration>,
    given: &Given,
    now_ms: i64,
    zone: &TimeZone,
) -> Result<(), Stop> {
    let time_ms = |text: &str| {
        let moment = moment::parse(text, now_ms, zone);
        moment.map(|moment| moment.ms).map_err(|why| format!("calibrated_at: `{}` {why}", excerpt(text)))
    };
    let new = Calibration {
        since_ms: given.get("calibrated_at").map_or(Ok(now_ms), time_ms)?,
        offset: given.parsed("calibration", parse_number)?.unwrap_or(0.0),
    };
    if !(0..=now_ms).contains(&new.since_ms) {
        return invalid("calibrated_at must be between 1970 and now");
    }

    offsets.retain(|one| one.since_ms != new.since_ms);
    if offset_at(offsets, new.since_ms).total_cmp(&new.offset).is_ne() {
        offsets.push(new);
        offsets.compact_sort_by_key(|one| one.since_ms);
    }
    Ok(())
}

/// The one other series that has the name which a caption gives to a single topic, unless it is in another group.
fn only_namesake<'t>(
    caption: &Caption,
    subject: &Subject,
    tiles: &'t [Arc<Entry>],
    allowed: Option<&Allowed>,
) -> Option<&'t Entry> {
    let name = caption.name.as_ref()?;
    let mut namesakes = tiles.iter().filter(|entry| {
        entry.caption.name.as_ref() == Some(name)
            && caption.group.as_ref().is_none_or(|group| group == entry.group())
            && !entry.is_hidden
            && entry.point.is_none()
            && !entry.is_replaced
            && !subject.covered.iter().any(|own| own.id == entry.id)
            && entry.is_readable(allowed)
    });
    let namesake = namesakes.next().filter(|_| namesakes.next().is_none())?;

    let is_elsewhere = caption.group.is_none()
        && subject.own().is_some_and(|own| !own.group().is_empty() && own.group() != namesake.group());
    (!is_elsewhere).then_some(&**namesake)
}
