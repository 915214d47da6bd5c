//! The messages about clients that come and go.

use super::{MINUTE, NOTHING, Site};

const PRESENCE: &str = "[presence]\npublish = 'out/{client}'\nclients = ['pump*']\nretain = true\n";

/// The topic, the state and the reason of each new message.
fn told(site: &mut Site) -> Vec<String> {
    let line = |(topic, message): (String, serde_json::Value)| {
        let words = ["state", "reason"].into_iter().filter_map(|name| message[name].as_str());
        [topic.as_str()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
    };
    site.published().into_iter().map(line).collect()
}

#[test]
fn every_coming_is_followed_by_one_going_with_its_reason() {
    let mut site = Site::new(PRESENCE);
    site.world.send("other", "CONNECT client=laptop clean=1");
    assert_eq!(told(&mut site), NOTHING);
    site.world.send("old", "CONNECT client=pump/1 clean=1 keep_alive=0");
    site.world.send("new", "CONNECT client=pump/1 clean=1 keep_alive=10");
    site.world.pass(MINUTE);
    let states = ["online", "offline taken_over", "online", "offline keep_alive_timeout"];
    assert_eq!(told(&mut site), states.map(|state| format!("out/pump%2F1 {state}")));
    type End<'a> = &'a dyn Fn(&mut Site);
    let ends: [(End<'_>, &str); 4] = [
        (&|site| site.world.send("pump", "DISCONNECT"), "disconnect"),
        (&|site| site.world.reset("pump"), "peer_closed"),
        (&|site| site.world.stop(), "shutdown"),
        (&|site| site.power_off(0), "gateway_failed"),
    ];
    for (end, reason) in ends {
        site.world.send("pump", "CONNECT client=pump clean=0 keep_alive=0");
        assert_eq!(site.retained("out/pump").unwrap()["state"], "online");
        end(&mut site);
        site.power_off(0);
        assert_eq!(told(&mut site), ["out/pump online".to_owned(), format!("out/pump offline {reason}")]);
    }
}

#[test]
fn a_reload_reports_those_who_are_there_and_leaves_no_stale_message() {
    let mut site = Site::new("");
    site.world.send("pump", "CONNECT client=pump clean=1 keep_alive=0");
    site.reload(PRESENCE);
    site.reload(PRESENCE);
    assert_eq!(told(&mut site), ["out/pump online"]);
    site.reload("");
    assert_eq!(site.retained("out/pump"), None);
}

#[test]
fn a_rule_raises_an_alarm_for_a_client_that_stays_away() {
    let mut site = Site::new(
        "[presence]\npublish = 'clients/{client}'\n[ingest.presence]\ntopics = 'clients/+client'\n\
         [rule.away]\ncollection = 'presence'\nraise = \"state = 'offline'\"\nfor = '5m'\npublish = 'alarms/{client}'",
    );
    for away_minutes in [4, 6] {
        site.world.send("pump", "CONNECT client=pump clean=1");
        site.world.reset("pump");
        site.world.pass(away_minutes * MINUTE);
    }
    assert_eq!(site.states(), ["alarms/pump raised"]);
}

#[test]
fn the_will_of_a_client_that_a_reload_ends_reaches_a_route_of_that_reload() {
    let mut site = Site::new("");
    site.world.send("pump", "CONNECT client=pump clean=1 will_topic=wills/pump will_payload=1 will_qos=1");
    site.world.setup.allow_anonymous = false;
    site.reload("[ingest.wills]\ntopics = 'wills/#'");
    site.world.pass(2 * MINUTE);
    assert!(!site.world.is_connected("pump"));
    assert_eq!(site.world.workers.readings("wills").len(), 1);
}
