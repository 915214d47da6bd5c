//! MQTT 5 by mosquitto_pub and mosquitto_sub.

use crate::daemon::Daemon;
use crate::mosquitto::{messages, publish, subscribe};

#[test]
fn mosquittos_clients_speak_version_5() {
    let daemon = Daemon::started("mosquitto5", "");
    let format = "%t %q %r %C %E %P %p";
    let watcher = subscribe(&daemon, &["-V", "5", "-t", "a/#", "-q", "2", "-C", "2", "-F", format]);
    let properties = [
        ["-D", "publish", "content-type", "text/plain"].as_slice(),
        &["-D", "publish", "user-property", "k", "v"],
        &["-D", "publish", "message-expiry-interval", "60"],
    ];
    publish(
        &daemon,
        &[&["-V", "5", "-t", "a/b", "-q", "2", "-m", "x"], properties.concat().as_slice()].concat(),
    );
    publish(&daemon, &["-V", "5", "-t", "a/c", "-q", "1", "-m", "y"]);
    // The client prints a message of QoS 2 only at its PUBREL, so the later one may come first.
    let output = watcher.succeed();
    let mut printed = messages(&output);
    printed.sort_unstable();
    assert_eq!(printed, ["a/b 2 0 text/plain 60 k:v x", "a/c 1 0    y"]);
}
