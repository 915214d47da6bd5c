//! AMQP 1.0 by stock clients against the program. Each script checks what it sees and says `ok`.

use std::fs;
use std::process::Command;

use crate::daemon::Daemon;
use crate::security::authority::Secured;
use crate::tool::Tool;

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program/amqp10");
const PYTHON: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/.venv/bin/python");
const BUILT: &str = env!("CARGO_TARGET_TMPDIR");

/// Runs a client with host, port and `arguments` to its successful end; answers what it wrote before `ok`.
fn run(daemon: &Daemon, client: &[&str], arguments: &[&str]) -> String {
    let (host, port) = (daemon.amqp().ip().to_string(), daemon.amqp().port().to_string());
    let output =
        Tool::start(daemon, client[0], &[&client[1..], &[&host, &port], arguments].concat()).succeed();
    output.rsplit_once("ok\n").unwrap_or_else(|| panic!("{output}")).0.into()
}

pub fn python(daemon: &Daemon, script: &str, arguments: &[&str]) -> String {
    run(daemon, &[PYTHON, "-B", &format!("{HERE}/{script}")], arguments)
}

/// The client sends four messages whose bodies name outcomes. After a kill it answers each with its outcome, accepts
/// those that come again, and prints body and delivery-count of every delivery.
fn each_outcome_across_a_kill(mut daemon: Daemon, client: &[&str]) {
    python(&daemon, "qpid.py", &["declare"]);
    run(&daemon, client, &["send"]);
    daemon.kill_and_restart();
    let output = run(&daemon, client, &["receive"]);
    let mut deliveries: Vec<_> = output.lines().collect();
    deliveries.sort_unstable();
    assert_eq!(deliveries, ["accept 0", "modify 0", "modify 1", "reject 0", "release 0", "release 0"]);
    python(&daemon, "qpid.py", &["only_the_rejected_is_left"]);
}

fn build(folder: &str, program: &str, arguments: &[&str]) {
    let built = Command::new(program).args(arguments).current_dir(format!("{HERE}/{folder}")).output();
    let built = built.unwrap_or_else(|error| panic!("{program}: {error}"));
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
}

#[test]
fn qpid_proton_uses_each_outcome() {
    each_outcome_across_a_kill(Daemon::started("proton", ""), &[PYTHON, "-B", &format!("{HERE}/qpid.py")]);
}

#[test]
fn rhea_uses_each_outcome() {
    each_outcome_across_a_kill(Daemon::started("rhea", ""), &["node", &format!("{HERE}/rhea.js")]);
}

#[test]
#[ignore = "needs Go and its module proxy: run with --ignored"]
fn go_amqp_uses_each_outcome() {
    let client = format!("{BUILT}/go-amqp-client");
    build("go", "go", &["build", "-buildvcs=false", "-mod=mod", "-o", &client]);
    each_outcome_across_a_kill(Daemon::started("go-amqp", ""), &[&client]);
}

#[test]
#[ignore = "builds fe2o3-amqp, which takes a minute: run with --ignored"]
fn fe2o3_uses_each_outcome() {
    build("fe2o3", env!("CARGO"), &["build", "--locked", "--target-dir", &format!("{BUILT}/fe2o3")]);
    each_outcome_across_a_kill(Daemon::started("fe2o3", ""), &[&format!("{BUILT}/fe2o3/debug/fe2o3-client")]);
}

#[test]
fn rabbitmqs_library_manages_and_uses_each_outcome() {
    let mut daemon = Daemon::new("rabbit-library", "");
    let path = daemon.folder().join("gateway.toml");
    let config = fs::read_to_string(&path).expect("the configuration was written");
    fs::write(path, config.replace("[listener.amqp]", "[listener.amqp]\nannounce = \"rabbitmq\""))
        .expect("it can be changed");
    daemon.start_listening();
    python(&daemon, "rabbit.py", &["manage"]);
    each_outcome_across_a_kill(daemon, &[PYTHON, "-B", &format!("{HERE}/rabbit.py")]);
}

#[test]
fn conversations_recorded_beside_rabbitmq_4_hold() {
    python(&Daemon::started("amqp10-conversations", ""), "converse.py", &[]);
}

#[test]
fn a_backlog_keeps_bare_messages_and_a_drain_waits_for_it() {
    let mut daemon = Daemon::started("amqp10-backlog", "");
    python(&daemon, "qpid.py", &["send_backlog"]);
    daemon.kill_and_restart();
    python(&daemon, "qpid.py", &["drain_backlog"]);
}

#[test]
fn messages_cross_between_all_three_protocols() {
    let daemon = Daemon::started("amqp10-conversions", "");
    python(&daemon, "qpid.py", &["conversions", &daemon.mqtt().port().to_string()]);
    python(&daemon, "qpid.py", &["routing"]);
    python(&daemon, "qpid.py", &["requests"]);
    python(&daemon, "qpid.py", &["annotations", &daemon.mqtt().port().to_string()]);
    python(&daemon, "qpid.py", &["listed", &daemon.http().port().to_string()]);
}

#[test]
fn a_client_logs_in_over_tls_with_its_certificate() {
    let secured = Secured::started("amqp10-tls", "client_cert = 'required'", "");
    secured.authority.issue("ann", "/CN=ann", "DNS:ann", "30");
    let [ca, cert, key] = ["ca.pem", "ann.pem", "ann.key"].map(|file| secured.authority.text(file));
    python(&secured.daemon, "qpid.py", &["over_tls", &secured.amqps.port().to_string(), &ca, &cert, &key]);
}

#[test]
fn passwords_and_rights_hold_for_links_messages_and_management() {
    let mut daemon = Daemon::new("amqp10-rights", "");
    let [users, rules] = ["passwd", "acl"].map(|name| daemon.folder().join(name).display().to_string());
    fs::write(&rules, "user ann\nqueue ours\ntopic ours/#\n").expect("the test's folder can be written");
    let add = format!(
        "echo secret | {} user add ann --password-file {users} --password-stdin --iterations 10",
        crate::daemon::program()
    );
    Tool::start(&daemon, "sh", &["-c", &add]).succeed();
    daemon.configure(&format!("[auth]\npassword_file = '{users}'\nacl_file = '{rules}'"));
    daemon.start_listening();
    python(&daemon, "qpid.py", &["rights"]);
}

#[test]
fn a_collection_is_a_stream_in_both_versions() {
    let mut daemon = Daemon::started("amqp10-streams", "[ingest.plant]\ntopics = ['plant/+line']");
    python(&daemon, "streams.py", &["fill"]);
    let offsets = python(&daemon, "streams.py", &["offsets"]);
    daemon.kill_and_restart();
    assert_eq!(python(&daemon, "streams.py", &["offsets"]), offsets);
    // A clean stop flushes, so what follows reads chunks and then the tail.
    daemon.terminate();
    daemon.start_listening();
    assert_eq!(python(&daemon, "streams.py", &["offsets"]), offsets);
    for step in ["starts", "filters", "seam"] {
        python(&daemon, "streams.py", &[step]);
    }
}

#[test]
fn filter_values_and_times_of_arrival_reach_every_protocol() {
    let config = "[gateway]\ntimestamp_header = true\n[ingest.plant]\ntopics = ['plant/+line']";
    let mut daemon = Daemon::started("amqp10-labels", config);
    python(&daemon, "streams.py", &["label", &daemon.mqtt().port().to_string()]);
    daemon.kill_and_restart();
    python(&daemon, "streams.py", &["labelled"]);
    daemon.terminate();
    daemon.start_listening();
    python(&daemon, "streams.py", &["labelled"]);
}
