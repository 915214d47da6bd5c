//! What a sensor takes over from the one that it replaces, and a field from the one that it stands for.

use std::collections::BTreeMap;
use std::sync::Arc;

use gatewayd_documents::{Caption, FieldCaption, PointLimits};
use gatewayd_series::Origin;
use gatewayd_series::captions::{Captions, SentField, SeriesCaption, fill_field, is_pattern};

use super::{IndexKind, Known, Stop};
use crate::tiles::Entry;

/// The settings of a field that go to another sensor. Calibrations stay, and the limits of a group or a pattern are not
/// its own.
fn heritable(caption: &SeriesCaption, key: &str) -> FieldCaption {
    let limits: Option<PointLimits> =
        caption.own_layers().find_map(|own| own.fields.get(key)?.limits.clone());
    FieldCaption { offsets: Vec::new(), limits, ..caption.field(key) }
}

/// Completes the declaration that the field `key` stands for another. It takes the place of the fields that have meant
/// the same value and that the device does not send: their names, tiles and limits.
///
/// The field that is meant keeps a copy of all but its tile, so that [`hand_back`] can tell what came from there.
pub(super) fn stand_in(caption: &mut Caption, key: &str, may_send: &dyn Fn(&str) -> bool) {
    let mut field = caption.fields.remove(key).unwrap_or_default();
    let named = field.stands_for.take().unwrap_or_else(|| key.to_owned());
    // After a second replacement, the named field stands for a third one itself.
    let meant = caption
        .fields
        .get(&named)
        .and_then(|other| other.stands_for.clone())
        .unwrap_or_else(|| named.clone());

    for (other_key, other) in &mut caption.fields {
        let means_the_same =
            *other_key == named || *other_key == meant || other.stands_for.as_ref() == Some(&meant);
        if !means_the_same {
            continue;
        }
        // A field that stands for itself ends the claims of the others.
        other.stands_for.take_if(|_| meant == key);
        if may_send(other_key) {
            continue;
        }

        let kept = if *other_key == meant {
            FieldCaption { point: None, group: None, exempt: None, stands_for: None, ..other.clone() }
        } else {
            FieldCaption { offsets: other.offsets.clone(), ..FieldCaption::default() }
        };
        let taken = FieldCaption { exempt: None, ..std::mem::replace(other, kept) };
        fill_field(&mut field, &taken, &FieldCaption::default());
        field.limits = field.limits.take().or(taken.limits);
        if caption.main.as_ref() == Some(other_key) {
            caption.main = Some(key.to_owned());
        }
    }

    field.stands_for = Some(meant).filter(|meant| meant != key);
    caption.fields.insert(key.to_owned(), field);
}

/// Undoes [`stand_in`] when `key` no longer stands for `meant`, which the device does not send. The field loses what it
/// has in common with that one, and keeps its own settings.
pub(super) fn hand_back(caption: &mut Caption, key: &str, meant: &str) {
    let Some(source) = caption.fields.get(meant).cloned() else { return };
    let field = caption.fields.entry(key.to_owned()).or_default();
    let had_limits = field.limits.take_if(|own| Some(&*own) == source.limits.as_ref()).is_some();

    let own = std::mem::take(field);
    let differs = |own: &String, source: &Option<String>| Some(own) != source.as_ref();
    *field = FieldCaption {
        name: own.name.filter(|name| differs(name, &source.name)),
        unit: own.unit.filter(|unit| differs(unit, &source.unit)),
        decimals: own.decimals.filter(|decimals| Some(*decimals) != source.decimals),
        counter: own.counter.filter(|counter| Some(*counter) != source.counter),
        amount: own.amount.filter(|amount| Some(*amount) != source.amount),
        ..own
    };
    if field.states == source.states {
        field.states.clear();
    }
    if had_limits && caption.main.as_deref() == Some(key) {
        caption.main = Some(meant.to_owned());
    }
}

/// Sets the limits of a field. Those that it shares with the field that it stands for change there too, or else a
/// removed setting would still apply.
pub(super) fn set_limits(caption: &mut Caption, key: &str, limits: Option<PointLimits>) {
    let field = caption.fields.entry(key.to_owned()).or_default();
    let before = std::mem::replace(&mut field.limits, limits.clone());
    // Other devices of a pattern may send that field.
    let meant = field.stands_for.clone().filter(|_| before.is_some() && !is_pattern(&caption.topic));
    if let Some(source) =
        meant.and_then(|meant| caption.fields.get_mut(&meant)).filter(|one| one.limits == before)
    {
        source.limits = limits;
    }
}

/// The keys that have limits only because the tile showed them before a replacement, and now shows `key` instead.
pub(super) fn superseded_keys(known: &Known<'_>, own: &Arc<Entry>, key: &str) -> Result<Vec<String>, Stop> {
    if own.caption.replaced().is_empty() {
        return Ok(Vec::new());
    }
    let index = known.index(IndexKind::OfSeries)?;
    let predecessors = own.caption.replaced().iter().flat_map(|old| {
        index
            .of_topic(&old.topic)
            .iter()
            .filter(|one| one.collection == own.collection && one.tags() == old.tags)
    });
    let sensors: Vec<_> = std::iter::once(own).chain(predecessors).cloned().collect();
    let sent = known.fields(&sensors)?;

    let sends = |fields: &[SentField], key: &str| fields.iter().any(|field| field.key == key);
    if sent[0].first().is_none_or(|shown| shown.key != key) {
        return Ok(Vec::new());
    }
    let shown = sent[1..].iter().filter(|old| !sends(old, key)).filter_map(|old| old.first());
    Ok(shown.filter(|old| !sends(sent[0], &old.key)).map(|old| old.key.clone()).collect())
}

/// The last values of a sensor that is replaced, and of the new one.
pub(super) struct Sensors<'s> {
    pub old: &'s [SentField],
    pub new: &'s [SentField],
}

impl Sensors<'_> {
    pub fn new_sends(&self, key: &str) -> bool {
        self.new.iter().any(|field| field.key == key)
    }

    /// Whether only the old one sends a field.
    fn loses(&self, key: &str) -> bool {
        self.old.iter().any(|field| field.key == key) && !self.new_sends(key)
    }
}

/// The caption with which `new` takes the place of `old`. Calibrations and meter changes stay with each sensor.
pub(super) fn successor(
    captions: &Captions,
    old: &SeriesCaption,
    new: &Origin,
    sensors: &Sensors<'_>,
    empty: Caption,
) -> Caption {
    // An exemption was for limits that missed the old sensor. It must not hide that others miss the new one.
    let limits = old.limits();
    let keeps_exemptions = !limits.iter().any(|(key, _)| sensors.loses(key));
    let mut fields = BTreeMap::new();
    for key in old.field_keys() {
        let field = heritable(old, key);
        fields.insert(
            key.to_owned(),
            FieldCaption { exempt: field.exempt.filter(|_| keeps_exemptions), ..field },
        );
    }

    let spare = captions.of(new);
    for key in spare.own_layers().flat_map(|own| own.fields.keys()) {
        fields.entry(key.clone()).or_default().offsets = spare.offsets(key).to_vec();
    }
    let recorded = spare.own_layers().find(|own| !own.declared && own.tags == empty.tags);
    let mut caption = Caption {
        meter_changes: recorded.map(|own| own.meter_changes.clone()).unwrap_or_default(),
        name: old.name.clone(),
        group: old.group.clone(),
        main: old.main().map(str::to_owned),
        hidden: old.hidden(),
        exempt: old.own_layers().find_map(|own| own.exempt).filter(|_| keeps_exemptions),
        fields,
        replaces: old.replaced().to_vec(),
        namesakes: old.own_layers().find_map(|own| own.namesakes.clone()),
        ..empty
    };

    // What was declared for the new sensor beforehand still holds.
    let mut declared = Vec::new();
    for SentField { key, .. } in sensors.new {
        let is_own =
            spare.own_layers().any(|own| own.fields.get(key).is_some_and(|one| one.stands_for.is_some()));
        if let Some(meant) = spare.field(key).stands_for.filter(|meant| is_own || sensors.loses(meant)) {
            caption.fields.entry(key.clone()).or_default().stands_for = Some(meant.clone());
            declared.push((key, meant));
        }
    }

    // The limits of a group or a pattern are copied only if they do not reach the new topic by themselves. Those of a
    // pattern also if the new sensor lacks their field, since only a point's own limits or its group's are then missed.
    let mut trial = captions.clone();
    trial.insert(&Arc::new(caption.clone()));
    let reached = trial.of(new);
    for (key, limits) in limits {
        let meant =
            old.field(&key).stands_for.filter(|meant| sensors.new_sends(meant) && !sensors.new_sends(&key));
        let sent_as = declared.iter().find(|(_, meant)| *meant == key).map_or(&key, |(sent, _)| *sent);
        let would_go_unnoticed = sensors.loses(sent_as) && meant.is_none() && !reached.has_group_limits(&key);
        if spare.has_own_limits(&key)
            || reached.field(sent_as).limits.as_ref() != Some(&limits)
            || would_go_unnoticed
        {
            caption.fields.entry(key).or_default().limits = Some(limits);
        }
        // Somebody has declared the two fields the same, so no guess is needed.
        if let Some(meant) = meant {
            stand_in(&mut caption, &meant, &|key| sensors.new_sends(key));
        }
    }
    for (key, _) in &declared {
        stand_in(&mut caption, key, &|key| sensors.new_sends(key));
    }
    caption
}
