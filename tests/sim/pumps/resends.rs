//! MQTT clients resend commands without `id`. The oracle knows which first copies have arrived, and sees the relay.

use std::time::Duration;

use gatewayd_base::random::Random;
use gatewayd_test_support::devices::users;
use gatewayd_test_support::driver::{Setup, World};
use gatewayd_test_support::effort;
use gatewayd_test_support::seeds::Seeds;
use gatewayd_test_support::setup::parse_config;

use super::seeds::pick;

/// Two of the clients share a login.
const CLIENTS: [(&str, &str); 3] = [("panel", "ann"), ("phone", "ann"), ("scada", "bob")];
const NAMELESS: &str = r#"CONNECT client="" keep_alive=0 user=ann password=secret"#;

struct Pump {
    world: World,
    reason: Option<String>,
}

impl Pump {
    fn new(keys: &str) -> Self {
        let toml = format!(
            "[setpoint.pump]\ntopic = 'sensors/tank'\nfield = 'run'\nvalues = [0, 1]\nusers = ['ann', 'bob']\n\
             send.topic = 'relay/set'\nverify = '0s'\n{keys}"
        );
        let setup = Setup { users: Some(users(["ann", "bob"])), ..Setup::of(parse_config(&toml).unwrap()) };
        let mut pump = Self { world: World::new(setup), reason: None };
        pump.connect();
        pump
    }

    fn connect(&mut self) {
        for (client, user) in CLIENTS.into_iter().chain([("relay", "bob")]) {
            self.world
                .send(client, &format!("CONNECT client={client} keep_alive=0 user={user} password=secret"));
        }
        self.world.send("relay", "SUBSCRIBE id=1 filter=relay/set qos=0");
    }

    fn cut_power(&mut self) {
        self.world.cut_power();
        self.connect();
    }

    /// Returns whether the relay was switched.
    fn send(&mut self, client: &str, identifier: u64, value: u64, is_resent: bool) -> bool {
        let dup = u8::from(is_resent);
        self.world.send(
            client,
            &format!("PUBLISH topic=cmd/set/pump qos=1 dup={dup} id={identifier} payload={value}"),
        );
        self.world.pass(Duration::from_mins(20));
        while let Some(output) = self.world.gateway.next_setpoint_output() {
            self.reason = output.result.reason;
        }
        self.world.lines_of("relay").iter().any(|line| line.contains("PUBLISH"))
    }
}

#[test]
fn a_resent_command_runs_unless_its_first_copy_has_arrived_and_was_overruled() {
    Seeds::new(0..effort(6, 100)).run(|seed| {
        let (random, mut pump) = (&mut Random::new(seed), Pump::new(""));
        let mut arrived: Vec<(&str, u64, u64)> = Vec::new();
        let mut open: Vec<(&str, u64, u64)> = Vec::new();
        for identifier in 1..=30 {
            if random.below(8) == 0 {
                pump.cut_power();
                // A client resends at once what it still has. The rest is acknowledged.
                open.retain(|_| random.below(2) == 0);
                for repeat in &open {
                    let has_run = pump.send(repeat.0, repeat.1, repeat.2, true);
                    assert_eq!(has_run, arrived.last() == Some(repeat));
                }
            }
            let (client, _) = pick(random, &CLIENTS);
            let own = Vec::from_iter(open.iter().rev().filter(|one| one.0 == client).take(3).copied());
            if own.is_empty() || random.below(2) == 0 {
                let (value, was_lost) = (random.below(2), random.below(2) == 0);
                assert!(pump.send(client, identifier, value, was_lost), "a new command has not run");
                arrived.push((client, identifier, value));
                open.retain(|one| one.0 != client || own.contains(one));
                open.push((client, identifier, value));
            } else {
                let repeat = pick(random, &own);
                assert_eq!(pump.send(client, repeat.1, repeat.2, true), arrived.last() == Some(&repeat));
            }
        }
    });
}

/// A command that its client has not seen acknowledged.
struct Unacknowledged {
    identifier: u64,
    value: u64,
    /// Its place among the commands that have run, if a copy has arrived.
    place: Option<usize>,
}

#[test]
fn a_client_that_restarts_its_numbers_has_each_new_command_run_and_no_overruled_one_again() {
    Seeds::new(0..effort(12, 100)).run(|seed| {
        let (random, mut pump) = (&mut Random::new(seed), Pump::new(""));
        let (client, clean) = [("hmi", 1), ("hmi", 0), (r#""""#, 1)][usize::try_from(seed % 3).unwrap()];
        let connect = format!("CONNECT client={client} clean={clean} keep_alive=0 user=ann password=secret");
        let (mut open, mut identifier, mut count) = (Vec::<Unacknowledged>::new(), 0, 0);
        for connection in 0..20 {
            let name = format!("link{connection}");
            if random.below(4) == 0 {
                open.clear();
            }
            if open.is_empty() && random.below(4) != 0 {
                identifier = 0;
            }
            pump.world.send(&name, &connect);

            // A link fails for good: first the acknowledgements are lost, and then the commands too.
            let resent = open.len();
            for _ in 0..random.below(3).min(4_u64.saturating_sub(resent as u64)) {
                identifier += 1;
                open.push(Unacknowledged { identifier, value: random.below(4) / 3, place: None });
            }
            // If no copy of a command that has run gets through, nothing tells this connection from a restart.
            let least = usize::from(open.first().is_some_and(|first| first.place.is_some()));
            let arriving = usize::try_from(random.below(open.len() as u64 + 1)).unwrap().max(least);
            for (at, command) in open.iter_mut().enumerate().take(arriving) {
                let has_run = pump.send(&name, command.identifier, command.value, at < resent);
                match command.place {
                    None => {
                        assert!(has_run, "a new command has not run on {name}: {:?}", pump.reason);
                        count += 1;
                        command.place = Some(count);
                    }
                    Some(place) => assert!(!has_run || place == count, "a repeat has run on {name}"),
                }
            }
            open.drain(..usize::try_from(random.below(arriving as u64 + 1)).unwrap());

            pump.world.pass(Duration::from_secs(5));
            if random.below(5) == 0 {
                pump.cut_power();
            } else {
                pump.world.reset(&name);
            }
            if random.below(2) == 0 {
                assert!(pump.send("scada", 1, 1, false));
                count += 1;
            }
        }
    });
}

#[test]
fn a_client_without_an_identifier_is_not_taken_for_another_that_was_connected_with_it() {
    let mut pump = Pump::new("");
    pump.world.send("first", NAMELESS);
    pump.world.send("second", NAMELESS);
    assert!(pump.send("second", 1, 0, false) && pump.send("scada", 1, 1, false));
    pump.world.send("first again", NAMELESS);
    assert!(pump.send("first again", 1, 0, true), "its first copy was lost");
}

#[test]
fn a_refused_repeat_says_why_and_a_new_command_with_its_identifier_runs() {
    let mut pump = Pump::new("");
    assert!(pump.send("panel", 1, 1, false) && pump.send("scada", 1, 0, false));
    assert!(!pump.send("panel", 1, 1, true));
    assert!(pump.reason.as_ref().unwrap().contains("sent again with DUP"), "{:?}", pump.reason);
    assert!(pump.send("panel", 1, 1, false));
}

#[test]
fn a_client_without_an_identifier_is_recognised_on_its_next_connection() {
    let mut pump = Pump::new("");
    pump.world.send("first", NAMELESS);
    assert!(pump.send("first", 7, 1, false) && pump.send("scada", 1, 0, false));
    pump.world.send("second", NAMELESS);
    assert!(!pump.send("second", 7, 1, true));
    assert!(pump.send("second", 8, 1, true), "its first copy was lost");
}

#[test]
fn the_safe_value_runs_although_it_looks_like_a_repeat() {
    let mut pump = Pump::new("safe_value = 0");
    assert!(pump.send("panel", 1, 0, false) && pump.send("scada", 1, 1, false));
    assert!(pump.send("panel", 1, 0, true));
}
