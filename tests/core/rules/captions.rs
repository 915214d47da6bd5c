//! Captions in the sentences of alarms, and a seeded model of captions and display keys under power cuts, reloads and
//! restored backups.

use std::collections::BTreeMap;

use gatewayd_documents::{Caption, Display, FieldCaption};
use gatewayd_gateway::{DisplayChoice, NotKept, ServiceContext, Services};
use gatewayd_series::Origin;
use gatewayd_test_support::disk::{Random, SimDisk};
use gatewayd_test_support::effort;
use gatewayd_test_support::points::shown_tiles;
use gatewayd_test_support::seeds::Seeds;

use super::{MINUTE, Site};

const RULE: &str = "[rule.warm]\nraise = 'value > -15'\n";
const DECLARED: &str = "[caption.all]\ntopic = 'sensors/+room/temp'\nname = 'Room {room}'\ngroup = 'Cellar'\n\
    units = { value = '°C' }\ndecimals = { value = 1 }\n";
const SUBJECTS: u64 = 4;

fn named(topic: &str, name: Option<String>) -> Caption {
    Caption { topic: topic.to_owned(), name, ..Caption::default() }
}

fn change<T>(site: &mut Site, action: impl FnOnce(&mut Services, &mut ServiceContext<'_>) -> T) -> T {
    site.world.gateway.with_services(site.world.now, |services, context| {
        let result = action(services, context);
        context.commit();
        result
    })
}

#[test]
fn an_alarm_has_the_names_and_units_of_its_moment() {
    let mut site = Site::new(&format!("{RULE}{DECLARED}"));
    site.temperature("a", -13.24);
    let text = "Room a (Cellar) is -13.2 °C, above -15 °C";
    assert_eq!(site.published()[0].1["text"], text);

    let mut caption = named("sensors/a/temp", Some("Fish".to_owned()));
    caption
        .fields
        .insert("value".to_owned(), FieldCaption { name: Some("air".to_owned()), ..FieldCaption::default() });
    change(&mut site, |services, context| services.set_caption(context, caption)).unwrap();
    site.world.settle();
    site.power_off(0);
    site.reload(RULE);
    site.publish("sensors/a/temp", r#"{"value": -20.25, "unit": "Cel"}"#);
    assert_eq!(site.published()[0].1["text"], "Fish: air is -20.25 °C, back to normal");
    assert_eq!(site.history()[1].text, text, "the history keeps its words");
}

#[test]
fn a_sentence_rounds_no_value_onto_its_limit_and_keeps_the_name_to_the_end() {
    let mut site = Site::new(&format!("{RULE}{DECLARED}"));
    site.temperature("a", -14.97);
    let text = "Room a (Cellar) is -14.97 °C, above -15 °C";
    assert_eq!(site.published()[0].1["text"], text);
    site.reload(DECLARED);
    assert_eq!(site.published()[0].1["text"], "Room a (Cellar) is no longer watched");
}

#[test]
fn a_sentence_has_the_sent_unit_of_a_reading_that_is_too_long_to_be_shown() {
    let mut site = Site::new(RULE);
    site.publish("sensors/a/temp", &format!(r#"{{"value": 3, "unit": "Cel", "note": "{:300}"}}"#, ""));
    let text = "sensors/a/temp is 3 °C, above -15 °C";
    assert_eq!(site.published()[0].1["text"], text);
    site.power_off(0);
    assert_eq!(site.open_alarms()[0].text, text);
}

#[test]
fn the_interval_of_a_logger_is_that_of_its_uploads() {
    let mut site = Site::new("");
    // Each step is the minutes that pass, whose readings then arrive together, and the interval in minutes.
    for (minutes, expected) in [(10, 1), (10, 10), (10, 10), (1, 1), (1, 1), (20, 1)] {
        site.world.pass(MINUTE * minutes);
        let now_ms = site.now_ms();
        for age in (0..i64::from(minutes)).rev() {
            site.publish("timed/a", &format!(r#"{{"value": 1, "ts": {}}}"#, now_ms - age * 60_000));
        }
        let tile = shown_tiles(&site.world, &mut BTreeMap::new()).remove(0);
        assert_eq!(tile.stale_after_ms, 4 * expected * 60_000, "after {minutes} minutes");
    }
}

#[test]
fn patterns_and_displays_are_bounded() {
    let mut site = Site::new(RULE);
    let set = |site: &mut Site, topic: &str, name: &str| {
        change(site, |services, context| {
            services.set_caption(context, named(topic, Some(name.to_owned()))).map(drop)
        })
    };
    let results: Vec<_> = (0..257).map(|at| set(&mut site, &format!("s/{at}/+"), "a")).collect();
    assert_eq!(results[255..], [Ok(()), Err(NotKept::TooManyCaptions)]);
    assert_eq!([set(&mut site, "s/0/+room", "b"), set(&mut site, "s/exact", "b")], [Ok(()), Ok(())]);
    let mut add =
        |at: u64| change(&mut site, |services, context| services.displays.add(context, choice(at, 0), "key"));
    let results: Vec<_> = (0..33).chain([0]).map(&mut add).collect();
    assert_eq!(results[31..], [Ok(()), Err(NotKept::TooManyDisplays), Err(NotKept::NameTaken)]);
}

fn choice(subject: u64, step: u64) -> DisplayChoice {
    let display =
        Display { name: format!("d{subject}"), groups: vec![step.to_string()], ..Display::default() };
    DisplayChoice { display, reads_all: step.is_multiple_of(2), creator: Some(format!("user{step}")) }
}

/// The name of each topic, and what each key that was ever made opens.
#[derive(Clone, PartialEq, Debug, Default)]
struct Model {
    names: BTreeMap<u64, String>,
    keys: BTreeMap<String, Option<DisplayChoice>>,
}

impl Model {
    /// Makes one change in the gateway and in the model.
    fn step(&mut self, site: &mut Site, random: &mut Random, step: u64) {
        let subject = random.below(SUBJECTS);
        let chosen = choice(subject, step);
        let name = chosen.display.name.clone();
        let known =
            self.keys.values_mut().find(|one| one.as_ref().is_some_and(|one| one.display.name == name));
        match (random.below(4), known) {
            (0 | 1, _) => {
                let name = (!random.one_in(4)).then(|| format!("name {step}"));
                let caption = named(&format!("sensors/{subject}"), name.clone());
                change(site, |services, context| services.set_caption(context, caption)).unwrap();
                self.names.remove(&subject);
                self.names.extend(name.map(|name| (subject, name)));
            }
            (_, None) => {
                let key = format!("the key of step {step}");
                change(site, |services, context| services.displays.add(context, chosen.clone(), &key))
                    .unwrap();
                self.keys.insert(key, Some(chosen));
            }
            (2, Some(known)) => {
                change(site, |services, context| services.displays.change(context, chosen.clone())).unwrap();
                let creator = known.take().unwrap().creator;
                *known = Some(DisplayChoice { creator, ..chosen });
            }
            (_, Some(known)) => {
                change(site, |services, context| services.displays.remove(context, &name)).unwrap();
                *known = None;
            }
        }
    }

    fn holds_for(&self, site: &mut Site, steps: u64) -> bool {
        let captions = site.world.gateway.captions().in_force();
        let has_name = |subject: u64| {
            let origin = Origin { topic: format!("sensors/{subject}").into(), tags: Vec::new() };
            captions.of(&origin).name.as_ref() == self.names.get(&subject)
        };
        let has_names = (0..SUBJECTS).all(has_name);
        let opens = |step: u64| {
            let key = format!("the key of step {step}");
            let mut opened = site
                .world
                .gateway
                .with_services(site.world.now, |services, _| services.displays.open(&key, 0).cloned());
            opened.iter_mut().for_each(|choice| choice.display.seen_ms = None);
            opened == self.keys.get(&key).cloned().flatten()
        };
        has_names && (0..=steps).all(opens)
    }
}

/// A change that was answered outlives everything. One that the power cut interrupts is whole or not there.
#[test]
fn names_and_keys_outlive_power_cuts_and_backups() {
    Seeds::new(0..effort(3, 30)).run(|seed| {
        let random = &mut Random::new(seed);
        let mut site = Site::new(RULE);
        let mut model = Model::default();
        for step in 0..30 {
            let before = model.clone();
            let misfortune = random.below(8);
            if misfortune < 2 {
                site.world.hold();
            }
            model.step(&mut site, random, step);
            site.world.settle();
            match misfortune {
                0 | 1 => {
                    while misfortune == 1 && site.world.has_batch() {
                        site.world.persist();
                    }
                    site.power_off(0);
                    if misfortune == 0 && before.holds_for(&mut site, step) {
                        model = before;
                    }
                }
                2 | 3 => site.power_off(0),
                4 => site.reload(if random.one_in(2) { RULE } else { "" }),
                5 => {
                    let disk = SimDisk::new(seed);
                    site.world.workers.restore_on(&disk.disk(), &site.world.setup).unwrap();
                    site.world.restart_on(disk);
                }
                _ => site.temperature("a", if random.one_in(2) { 0 } else { -20 }),
            }
            assert!(model.holds_for(&mut site, step), "seed {seed}, step {step}: {model:?}");
            let mut memos = site.world.gateway.broker().memos(..);
            assert!(!memos.any(|(_, content)| String::from_utf8_lossy(content).contains("the key")));
        }
    });
}
