//! The texts that the demo prints: its introduction with the commands to try, and the result of the count.

use std::net::SocketAddr;
use std::path::Path;

use super::gateways::Addresses;
use super::plant::DEVICES;
use super::tally::{Stage, Tally};
use gatewayd_host::terminal::Exit;

/// How many of a stage's missing readings are named.
const NAMED_MAX: usize = 3;

/// Says what runs where, and what to try. `program` is the path by which the demo was started.
pub(super) fn introduction(
    program: &Path,
    folder: &Path,
    site: &Addresses,
    cloud: &Addresses,
    meter: SocketAddr,
) -> String {
    let Addresses { mqtt, amqp, http } = site;
    let command = format!("{} --url http://{http}", shell_word(program));
    format!(
        "
A cold store with {sensors} sensors is running: freezers, a pump, an energy meter and more.
In a few seconds freezer2 warms up and freezer3 falls silent: watch the alarms in `status`.

  sensors --MQTT--> site gateway --uplink--> cloud gateway
  meter <--Modbus----'   '--AMQP--> worker

  Console          http://{http}/
  The last day     http://{http}/#topic=sensors/freezer1&field=celsius&span=1d
  Pump's run time  http://{http}/#topic=sensors/pump&field=running&span=1d
  Cloud's console  http://{cloud_http}/
  Your clients     mqtt://{mqtt}  amqp://{amqp}
  Modbus meter     tcp://{meter}, unit 1
  Configuration    {folder}/site.toml

Try these in another terminal:

  {command} status
  {command} query readings --topic sensors/freezer1 --since 1d --every 20m --agg 'avg(celsius)' --plot
  {command} tail readings
  {command} alarm ack --point 'Meat freezer'
  {command} poll test chiller
  {command} setpoint set chiller 4.5
",
        sensors = DEVICES.len(),
        cloud_http = cloud.http,
        folder = folder.display(),
    )
}

/// `program` as a word for a shell in any working directory. A bare name was found in PATH, and stays.
fn shell_word(program: &Path) -> String {
    let is_bare_name = program.parent() == Some(Path::new(""));
    let absolute = if is_bare_name { None } else { std::path::absolute(program).ok() };
    let text = absolute.as_deref().unwrap_or(program).to_string_lossy();
    gatewayd_base::text::shell_word(&text)
}

/// The table of the count with its verdict, and the exit status that goes with it.
pub(super) fn result(tally: &Tally) -> (String, Exit) {
    let mut table = format!("\n{:28}  readings  missing  repeats\n", "");
    let mut failures = String::new();
    let mut repeats = 0;
    for stage in Stage::ALL {
        let label = label(stage);
        let count = tally.count(stage);
        table += &format!("{label:28}{:10}{:9}{:9}\n", count.readings, count.missing.len(), count.repeats);
        repeats += count.repeats;
        for id in count.missing.iter().take(NAMED_MAX) {
            failures += &format!("  not {label}: {} with time {}\n", id.topic(), id.time_ms);
        }
    }
    if repeats > 0 {
        table +=
            "\nA repeat is a further delivery of the same reading, which at-least-once delivery allows.\n";
    }
    if tally.count(Stage::Taken).readings == 0 {
        (format!("{table}\nFAILED: the sensors took no reading.\n"), Exit::Failed)
    } else if failures.is_empty() {
        (
            format!("{table}\nNothing is missing: every acknowledged reading is stored and has arrived.\n"),
            Exit::Ok,
        )
    } else {
        (format!("{table}\nFAILED: readings are missing. The first are:\n{failures}"), Exit::Failed)
    }
}

const fn label(stage: Stage) -> &'static str {
    match stage {
        Stage::Taken => "taken by the sensors",
        Stage::Acknowledged => "acknowledged by the gateway",
        Stage::Stored => "stored in its collection",
        Stage::Worker => "arrived at the worker",
        Stage::Cloud => "arrived in the cloud",
    }
}

#[cfg(test)]
mod tests {
    use super::super::plant::ReadingId;
    use super::*;

    /// Two readings reach every stage, except that at `lossy` the first comes twice and the second never.
    fn tally_with_a_loss_at(lossy: Option<Stage>) -> Tally {
        let mut tally = Tally::new(0);
        for stage in Stage::ALL {
            let times_ms = if Some(stage) == lossy { [1, 1] } else { [1, 2] };
            for time_ms in times_ms {
                tally.record(stage, ReadingId { time_ms, device: 0 });
            }
        }
        tally
    }

    #[test]
    fn a_reading_that_is_missing_anywhere_is_named_and_exits_with_1() {
        assert_eq!(result(&tally_with_a_loss_at(None)).1, Exit::Ok);
        for stage in [Stage::Acknowledged, Stage::Stored, Stage::Worker, Stage::Cloud] {
            let (text, exit) = result(&tally_with_a_loss_at(Some(stage)));
            assert_eq!(exit as u8, 1, "{text}");
            let row = text.lines().find_map(|line| line.strip_prefix(label(stage))).unwrap();
            assert_eq!(row.split_whitespace().collect::<Vec<_>>(), ["1", "1", "1"], "{text}");
            assert!(
                text.ends_with(&format!("not {}: sensors/freezer1 with time 2\n", label(stage))),
                "{text}"
            );
        }
    }

    #[test]
    fn a_run_without_readings_fails() {
        assert_eq!(result(&Tally::new(0)).1, Exit::Failed);
    }

    #[test]
    fn the_program_is_named_so_that_any_shell_finds_it() {
        let word = |program: &str| shell_word(Path::new(program));
        assert_eq!(word("gatewayd"), "gatewayd");
        assert_eq!(word("/usr/bin/gatewayd"), "/usr/bin/gatewayd");
        assert_eq!(word("/home/ann's code/gatewayd"), r"'/home/ann'\''s code/gatewayd'");
        assert_eq!(word("./gatewayd"), shell_word(&std::env::current_dir().unwrap().join("gatewayd")));
    }
}
