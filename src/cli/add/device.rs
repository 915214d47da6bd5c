//! `device add` and `device rm`: a login that may use its own topics, and what the device needs to connect.

use std::time::Duration;

use super::endpoint::{Endpoint, no_listener};
use super::login::{self, ASK_PASSWORD, Login, PASSWORD_STDIN, PasswordSource};
use super::waiting::wait;
use super::{Change, DRY_RUN, Failure, KEEP, command, filters, marks, print_lines, rights};
use crate::argument::{Argument, Kind, option, word};
use crate::target::Target;
use crate::verb::{Given, Verb, local};
use gatewayd_auth::{BRIDGE_LINE, Identity, ONE_DEVICE_LINE};
use gatewayd_base::text::{shell_command, shell_word};
use gatewayd_base::topic::TopicName;
use gatewayd_base::units::{MINUTE, parse_duration};
use gatewayd_config::{Config, ListenerProtocol};
use gatewayd_documents::DeviceDetails;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::devices::DeviceOperation::Show;
use gatewayd_http::routes::Operation;
use gatewayd_ingest::route::{PayloadFormat, Route};

const TIMEOUT_DEFAULT: Duration = MINUTE.saturating_mul(10);
/// A login with this topic is a bridge without `--bridge`.
const ZIGBEE_TOPIC: &str = "zigbee2mqtt";

pub(crate) const TOPIC: Argument = option(
    "topic",
    Kind::Texts,
    "The device's topic; repeat it for several [default: a stored topic, such as sensors/NAME]",
);

pub(crate) const ADD: Verb =
    local("add", "Add a login for a device, with rights to its own topics", |given| command("device", given))
        .with(&[
            word("NAME", "Name of the device, which is its user name too"),
            TOPIC,
            KEEP,
            option(
                "bridge",
                Kind::Flag,
                "The login publishes for other devices, so list each topic as a device",
            ),
            option(
                "one-device",
                Kind::Flag,
                "List all topics of the login as one device, as is the default for a new one",
            ),
            option("wait", Kind::Flag, "Wait for the first reading, and show the device's verdict"),
            option("timeout", Kind::Text, "How long --wait waits [default: 10m]"),
            ASK_PASSWORD,
            PASSWORD_STDIN,
            DRY_RUN,
        ])
        .examples(&[
            "gatewayd device add boiler",
            "gatewayd device add pump --topic sensors/cellar/pump --wait",
            "gatewayd device add pump --keep --topic tele/pump --topic stat/pump",
        ]);

pub(crate) const REMOVE: Verb =
    local("rm", "Remove the login and the rights that device add wrote", |given| command("device", given))
        .with(&[word("NAME", "The name that device add was given"), DRY_RUN])
        .examples(&["gatewayd device rm boiler"]);

/// The characters that keep a name from being one level of a topic.
const NOT_IN_LEVEL: [char; 3] = ['/', '+', '#'];

pub(crate) fn add(given: Given<'_>, target: &Target, io: &mut Io<'_>) -> Result<(), Failure> {
    // `--keep` also serves the logins of `user add` and `cert device`, which take more names.
    let name = given.word("NAME");
    if given.flag("keep") {
        login::check_name(&name)?;
    } else {
        login::checked_name(given, &NOT_IN_LEVEL, "it becomes one level of a topic")?;
    }
    let timeout = given.text("timeout").map_or(Ok(TIMEOUT_DEFAULT), |text| {
        parse_duration(text).map_err(|why| Failure(Exit::Usage, format!("--timeout: `{text}` {why}")))
    })?;
    let mut change = Change::open("device", &name, given, target, io.files)?;
    let waits = given.flag("wait") && !change.is_dry_run;
    if waits && change.status.is_none() {
        return Err(Failure(
            Exit::Unreachable,
            "--wait needs a running gateway\nnothing has changed".to_owned(),
        ));
    }

    let (named, declaration) = (checked_topics(&given.words("topic"))?, declaration(given)?);
    let (keeps, mut topics) = (given.flag("keep"), named.clone());
    let additions: Vec<String> =
        declaration.map(str::to_owned).into_iter().chain(named.iter().map(|topic| rule(topic))).collect();
    let has_password = rights::users(&change).entry(&name).is_some();
    if keeps && !has_password && rights::certificate_holders(&change).contains(&name) {
        rights::extend(&mut change, &name, &additions)?;
        change.apply(io)?;
        print_lines(&rights::described(&change, std::slice::from_ref(&name))?, io)?;
        return if waits { wait(&change, &name, timeout, io) } else { Ok(()) };
    }
    if has_password && (keeps || named.is_empty()) {
        topics = filters::joined(written_topics(&change)?, &named);
    }
    if topics.is_empty() {
        topics.push(default_topic(&change, &name)?);
    }

    let rules = rules(&name, &topics, declaration);
    let login =
        login::add(&mut change, &name, &rules, PasswordSource::of(given, PasswordSource::Generator), io)?;
    if keeps {
        rights::extend(&mut change, &name, &additions)?;
    }
    if login.is_new {
        login::refuse_role(&change, &name)?;
    } else {
        login::note_existing(&mut change, "device", &name);
    }
    note_missing_rights(&mut change, &name, &topics, declaration, keeps)?;
    let topic = topics.iter().find(|topic| route_of(&change.config, topic).is_some()).unwrap_or(&topics[0]);
    let is_bridge = declaration == Some(BRIDGE_LINE)
        || topics.iter().any(|topic| topic == ZIGBEE_TOPIC)
        || rights::written(&change)?.contains(BRIDGE_LINE);
    note_route(&mut change, topic, is_bridge);
    change.apply(io)?;
    if change.is_dry_run {
        return Ok(());
    }

    print_lines(&instructions(&change, &name, &topics, (!is_bridge).then_some(topic), &login), io)?;
    if waits { wait(&change, &name, timeout, io) } else { Ok(()) }
}

pub(crate) fn remove(given: Given<'_>, target: &Target, io: &mut Io<'_>) -> Result<(), Failure> {
    let name = given.word("NAME");
    login::check_name(&name)?;
    let mut change = Change::open("device", &name, given, target, io.files)?;
    let hiding = hiding_commands(&change, &name)?;
    if !login::remove(&mut change, &name)? {
        return Err(login::nothing_to_remove(&change));
    }
    if !hiding.is_empty() {
        let note =
            "note: its readings stay, and so it stays in the list of devices until you hide its points:";
        change.notes.push(note.to_owned());
        change.notes.extend(hiding.iter().map(|command| format!("  {command}")));
    }
    change.apply(io)
}

/// The commands that hide the points of a device, and end their no-data alarms. They name single topics where the
/// gateway can list them, because a filter would also hide the points of a later device.
fn hiding_commands(change: &Change<'_>, name: &str) -> Result<Vec<String>, Failure> {
    let hide = |topic: &str, more: &[&str]| {
        change.command_line(&[&["point", "set", "--topic", topic], more].concat())
    };
    let details = change.get::<DeviceDetails>(Operation::Device(Show), &[name], &[]).ok();
    let Some(details) = details.filter(|one| one.device.name == name && one.topic_count == one.topics.len())
    else {
        return Ok(written_topics(change)?
            .iter()
            .map(|topic| hide(&format!("{topic}/#"), &["--hidden", "yes"]))
            .collect());
    };
    let stored = details.topics.iter().filter(|topic| topic.collection.is_some());
    let mut commands: Vec<_> = stored.map(|topic| hide(&topic.topic, &["--hidden", "yes"])).collect();
    for tile in &details.points {
        for (at, one) in tile.fields.iter().enumerate() {
            let Some(limits) = &one.limits else { continue };
            // A field that is a point of its own cannot be hidden, so it would keep an implied limit.
            let may_imply = tile.point && at == 0 && limits.low.or(limits.high).is_some();
            if limits.no_data_ms.is_some() || may_imply {
                let time = if may_imply { "none" } else { "" };
                commands.push(hide(&tile.topic, &["--field", &one.field, "--no-data", time]));
            }
        }
    }
    Ok(filters::joined(Vec::new(), &commands))
}

fn route_of<'c>(config: &'c Config, topic: &str) -> Option<&'c Route> {
    config.routes.iter().find(|route| route.takes(topic))
}

fn reads_plain_json(route: &Route) -> bool {
    route.format == PayloadFormat::Json && route.layout().is_none() && route.each.is_none()
}

/// The ACL line that gives a device `topic` and all topics below it.
pub(super) fn rule(topic: &str) -> String {
    format!("topic readwrite {topic}/#")
}

/// The lines of a device's block.
fn rules(name: &str, topics: &[String], declaration: Option<&str>) -> Vec<String> {
    let mut rules = vec![declaration.unwrap_or(ONE_DEVICE_LINE).to_owned()];
    rules.extend(topics.iter().map(|topic| rule(topic)));
    rules.extend((!name.contains(NOT_IN_LEVEL)).then(|| format!("topic read cmd/{name}/#")));
    rules
}

/// Returns the lines of `device add` for a login that another command makes. They are written in the name of
/// `device add`, so that `device add --keep` and `device rm` work on them.
pub(super) fn lent_rules(change: &mut Change<'_>, name: &str, named: &[String]) -> Vec<String> {
    change.author = marks::author("device", name);
    let default = default_topic(change, name).unwrap_or_else(|_| format!("sensors/{name}"));
    let default = Vec::from_iter((!name.contains(NOT_IN_LEVEL)).then_some(default));
    rules(name, if named.is_empty() { &default } else { named }, None)
}

/// Plans the [`lent_rules`] of a new login.
pub(super) fn grant(change: &mut Change<'_>, name: &str, named: &[String]) -> Result<(), Failure> {
    let rules = lent_rules(change, name, named);
    rights::add(change, name, &rules)
}

/// The comment for the ACL block that `--bridge` or `--one-device` asks for.
fn declaration(given: Given<'_>) -> Result<Option<&'static str>, Failure> {
    match (given.flag("bridge"), given.flag("one-device")) {
        (true, true) => Err(Failure(Exit::Usage, "--bridge does not go with --one-device".to_owned())),
        (true, false) => Ok(Some(BRIDGE_LINE)),
        (false, is_one) => Ok(is_one.then_some(ONE_DEVICE_LINE)),
    }
}

/// Checks the values of `--topic`. Of the topics with `$`, a login may get those of another gateway's batches.
pub(super) fn checked_topics(named: &[String]) -> Result<Vec<String>, Failure> {
    let topics = filters::joined(Vec::new(), named);
    let is_plain = |topic: &String| {
        TopicName::parse(topic).is_ok()
            && topic.trim() == topic
            && (!topic.starts_with('$') || topic.starts_with("$batch/"))
            && !topic.contains(char::is_control)
    };
    if topics.iter().all(is_plain) {
        return Ok(topics);
    }
    let why = "--topic: write one topic such as sensors/boiler, without +, #, $ or control characters";
    Err(Failure(Exit::Usage, why.to_owned()))
}

/// The topics that earlier runs have given the device.
fn written_topics(change: &Change<'_>) -> Result<Vec<String>, Failure> {
    let rules = rights::written(change)?;
    let topics = rules.lines().filter_map(|line| line.strip_prefix("topic readwrite ")?.strip_suffix("/#"));
    Ok(topics.map(str::to_owned).collect())
}

/// Warns of what the options have asked for and the ACL file will not have.
fn note_missing_rights(
    change: &mut Change<'_>,
    name: &str,
    topics: &[String],
    declaration: Option<&str>,
    keeps: bool,
) -> Result<(), Failure> {
    let acl = rights::planned(change)?;
    let keep = ["device", "add", name, "--keep"];
    let identity = Identity { username: Some(name), client_identifier: name };
    for topic in
        topics.iter().filter(|topic| acl.as_ref().is_some_and(|acl| !acl.may_publish(identity, topic)))
    {
        let fix = if keeps {
            format!("it needs `{}` below `user {name}`, and no `deny` line for that topic", rule(topic))
        } else {
            format!("`{}` allows that", change.command_line(&[&keep[..], &["--topic", topic]].concat()))
        };
        change.notes.push(format!("warning: the ACL file does not let {name} publish to {topic}; {fix}"));
    }

    // Devices show their base topic with a final slash, but the rule for such a topic needs an empty level.
    for topic in topics.iter().filter_map(|topic| topic.strip_suffix('/')).filter(|topic| !topic.is_empty()) {
        if acl.as_ref().is_some_and(|acl| !acl.may_publish(identity, &format!("{topic}/x"))) {
            let fix = change.command_line(&[&keep[..], &["--topic", topic]].concat());
            change.notes.push(format!(
                "warning: {topic}/ ends with a slash, so it does not include topics such as {topic}/status; `{fix}` allows those"
            ));
        }
    }

    let written = rights::written(change)?;
    if let Some(line) = declaration.filter(|line| !written.contains(line)) {
        let flag = if line == BRIDGE_LINE { "--bridge" } else { "--one-device" };
        let why = if written.is_empty() {
            format!("no ACL file has a block from `{}` that could record it", change.author)
        } else {
            format!("`{}` applies it", change.command_line(&[&keep[..], &[flag]].concat()))
        };
        change.notes.push(format!("warning: {flag} has had no effect; {why}"));
    }
    Ok(())
}

/// Says so if no route would store a test reading on `topic`. A bridge sends no test reading, and needs a route only
/// for the topics below.
fn note_route(change: &mut Change<'_>, topic: &str, is_bridge: bool) {
    let stores_below = !filters::collections_of(&change.config, &format!("{topic}/#")).is_empty();
    let note = match route_of(&change.config, topic) {
        Some(route) if is_bridge || reads_plain_json(route) => return,
        None if is_bridge && stores_below => return,
        Some(route) => {
            format!(
                "note: route {} expects its own payload format, so send that in place of the test's JSON",
                route.name
            )
        }
        None if stores_below => {
            format!(
                "note: the routes store only topics below {topic}, so they will not store the test reading"
            )
        }
        None => format!(
            "warning: no route stores {topic}; once the device has sent a reading, `{}` adds a route",
            change.command_line(&["topic", "store"])
        ),
    };
    change.notes.push(note);
}

/// Chooses a stored topic that has the device's name as a level.
fn default_topic(change: &Change<'_>, name: &str) -> Result<String, Failure> {
    if name.contains(NOT_IN_LEVEL) {
        return Err(format!(
            "{name} cannot be a level of a topic; name the device's topic with --topic\nnothing has changed"
        )
        .into());
    }
    let filters =
        change.config.routes.iter().filter(|route| !route.is_summary).flat_map(|route| &route.filters);
    let filled = filters
        .filter(|filter| filter.plain.contains(['+', '#']) && !filter.plain.starts_with('$'))
        .map(|filter| {
            let levels = filter.plain.strip_suffix("/#").filter(|levels| levels.contains('+'));
            levels.unwrap_or(&filter.plain).replace(['+', '#'], name)
        });
    // A topic that begins with the device's name would give a device called `sensors` the topics of all others.
    let candidates = [format!("sensors/{name}")].into_iter().chain(filled.filter(|topic| topic != name));
    let stored = candidates.filter_map(|topic| Some((route_of(&change.config, &topic)?, topic)));
    let best = stored.min_by_key(|(route, _)| !reads_plain_json(route)).map(|(_, topic)| topic);
    Ok(best.ok_or_else(|| format!("no route stores a topic such as sensors/{name}; name the device's topic with --topic\nnothing has changed"))?)
}

/// What the device needs to connect, and a command that sends a test reading on `test_topic`. A bridge has no such
/// topic, because the reading would be listed as one of its devices. Its command only logs in and subscribes.
fn instructions(
    change: &Change<'_>,
    name: &str,
    topics: &[String],
    test_topic: Option<&String>,
    login: &Login,
) -> Vec<String> {
    let endpoint = Endpoint::find(change, ListenerProtocol::Mqtt);
    let mut lines = vec![String::new()];
    match &endpoint {
        Some(endpoint) => {
            lines.extend([format!("host      {}", endpoint.host), format!("port      {}", endpoint.port)]);
            lines.extend(endpoint.security_lines());
        }
        None => lines.push(no_listener("port", ListenerProtocol::Mqtt)),
    }
    lines.extend([format!("user      {name}"), format!("password  {}", login.password_text())]);
    lines.extend(topics.iter().map(|topic| format!("topic     {topic}")));

    let Some(endpoint) = endpoint else { return lines };
    let (preparation, ca) = endpoint.tls_arguments();
    let (password, hint) = match &login.generated {
        Some(password) => (shell_word(&format!("-P {password}")), ""),
        None => ("\"-P $(head -n 1)\"".to_owned(), "; the command waits for you to type the password"),
    };
    let address = shell_command(&["-h", &endpoint.local_host, "-p", &endpoint.port.to_string()]);
    let (purpose, program, action) = match test_topic {
        Some(topic) => {
            let message = shell_command(&["-q", "1", "-t", topic, "-m", r#"{"value": 21.5}"#]);
            ("Send a test reading", "mosquitto_pub", message)
        }
        None => ("Test the login", "mosquitto_sub", shell_command(&["-t", &topics[0], "-E"])),
    };
    lines.extend([String::new(), format!("{purpose} from this machine{hint}:")]);
    // Every local user can see a program's arguments, so the shell itself writes the password to an option file.
    let options =
        format!(r#"d=$(mktemp -d); trap 'rm -r "$d"' EXIT; printf '%s\n' {password} >"$d/{program}""#);
    lines.push(format!(
        "  {preparation}({options}; XDG_CONFIG_HOME=$d {program} {address}{ca} -u {} {action})",
        shell_word(name)
    ));
    lines
}
