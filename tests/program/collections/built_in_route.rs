//! What the built-in route `readings` means for a site that has written routes of its own.

use crate::daemon::{Daemon, wait_until};
use crate::support::mqtt::Client;
use crate::support::verbs::{done, printed, run};

const ADVICE: &str = "ingest.readings.topics = []";

#[test]
fn check_config_says_what_else_a_route_into_readings_gets() {
    let route = |topics: &str, collection: &str| {
        format!("[ingest.own]\ntopics = [{topics}]\ncollection = '{collection}'\n")
    };
    let daemon = Daemon::new("built-in-note", "");
    for (tables, is_noted) in [
        (route("'plant/#', '+/+room/temp'", "readings"), true),
        (route("'plant/#'", "readings"), false),
        (route("'sensors/#'", "readings"), false),
        (route("'sensors/+/temp'", "own"), false),
        ("[ingest.readings]\ntopics = ['sensors/+/temp']".to_owned(), false),
        (String::new(), false),
        (route("'sensors/+/temp'", "readings"), true),
    ] {
        daemon.configure(&tables);
        let said = done(&daemon, &["check-config"]);
        let note = said.lines().find(|line| line.contains(ADVICE));
        assert_eq!(note.is_some(), is_noted, "{tables}\n{said}");
        assert!(note.is_none_or(|note| note.contains("ingest.own.topics") && note.contains("sensors/#")));
    }

    let is_stored =
        |topic| run(&daemon, &["ingest", "test", "--topic", topic, "--payload", "1"]).0 == Some(0);
    assert!(is_stored("sensors/hall/humidity"));
    let drop_ins = daemon.folder().join("gateway.d");
    std::fs::create_dir(&drop_ins).unwrap();
    std::fs::write(drop_ins.join("advice.toml"), ADVICE).unwrap();
    assert!(!done(&daemon, &["check-config"]).contains(ADVICE));
    assert!(is_stored("sensors/hall/temp") && !is_stored("sensors/hall/humidity"));
}

#[test]
fn a_query_without_a_name_takes_the_one_collection_that_has_readings() {
    let routes = "[ingest.plant]\ntopics = ['plant/#']\n[ingest.yard]\ntopics = ['yard/#']";
    let mut daemon = Daemon::started("built-in-query", routes);
    assert_eq!(printed(&daemon, &["query"]), "");

    Client::new(&daemon).publish("yard/gate", "1");
    wait_until("the reading", || !printed(&daemon, &["query", "yard"]).is_empty());
    assert!(printed(&daemon, &["query"]).contains("yard/gate"));
    daemon.terminate();
    daemon.start_listening();
    assert!(printed(&daemon, &["query"]).contains("yard/gate"));

    Client::new(&daemon).publish("sensors/hall", "2");
    wait_until("the reading", || !printed(&daemon, &["query", "readings"]).is_empty());
    let (code, _, err) = run(&daemon, &["query"]);
    assert_eq!((code, err.as_str()), (Some(2), "error: name one of the collections: readings, yard\n"));
}
