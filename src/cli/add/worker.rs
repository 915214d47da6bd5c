//! `worker add` and `worker rm`: a durable queue with its bindings, and a login that may read it.

use std::path::Path;

use super::endpoint::{Endpoint, authority_of_url, no_listener};
use super::login::{self, ASK_PASSWORD, Login, PASSWORD_STDIN, PasswordSource};
use super::{Change, DROP_MESSAGES, DRY_RUN, Failure, KEEP, command, filters, pending, print_lines, rights};
use crate::argument::{Kind, option, word};
use crate::target::Target;
use crate::verb::{Given, Verb, group, local};
use gatewayd_auth::{Identity, Resource, Right};
use gatewayd_base::glob;
use gatewayd_base::message::swap_separators;
use gatewayd_base::percent::encoded;
use gatewayd_base::text::{shell_command, shell_word};
use gatewayd_config::form::quoted;
use gatewayd_config::table::{Entry, entries};
use gatewayd_config::{Config, ListenerProtocol, key_path};
use gatewayd_documents::{Binding, Purged, Queue};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::routes::{InventoryOperation, Operation};

/// The exchange in which AMQP sees the messages of all topics.
const TOPIC_EXCHANGE: &str = "amq.topic";

pub(crate) const WORKER: Verb = group(
    "worker",
    "Add and remove programs that read messages from a queue",
    &[
        local("add", "Add a durable queue, and a login that may read it", |given| {
            command("worker", given)
        })
        .with(&[
            word("NAME", "Name of the worker, which its user and its queue get too"),
            option(
                "topic",
                Kind::List,
                "Topic filter of the messages; repeat it for several [default: the stored topics]",
            ),
            option(
                "no-keep-transient",
                Kind::Flag,
                "Hold QoS 0 and transient messages only in memory: less flash wear, but a restart discards them",
            ),
            option("keep-transient", Kind::Flag, "Undo an earlier --no-keep-transient"),
            KEEP,
            ASK_PASSWORD,
            PASSWORD_STDIN,
            DRY_RUN,
        ])
        .examples(&[
            "gatewayd worker add billing",
            "gatewayd worker add meters --topic 'sensors/+/energy'",
            "gatewayd worker add billing --keep --topic 'tele/+/SENSOR'",
        ]),
        local("rm", "Remove the queue and the login that worker add made", |given| {
            command("worker", given)
        })
        .with(&[word("NAME", "The name that worker add was given"), DROP_MESSAGES, DRY_RUN])
        .examples(&["gatewayd worker rm billing", "gatewayd worker rm billing --drop-messages"]),
    ],
);

fn checked_name(given: Given<'_>) -> Result<String, Failure> {
    let name = login::checked_name(given, &['*'], "that is a wildcard in the name of a queue")?;
    if ["default", "session"].contains(&name.as_str()) || name.starts_with("amq.") {
        return Err(Failure(
            Exit::Usage,
            "the names default, session and amq.* are reserved, and no queue can have them".to_owned(),
        ));
    }
    Ok(name)
}

pub(crate) fn add(given: Given<'_>, target: &Target, io: &mut Io<'_>) -> Result<(), Failure> {
    let name = checked_name(given)?;
    let choice = match (given.flag("keep-transient"), given.flag("no-keep-transient")) {
        (true, true) => {
            return Err(Failure(
                Exit::Usage,
                "give either --keep-transient or --no-keep-transient".to_owned(),
            ));
        }
        (false, false) => None,
        (keeps_transient, _) => Some(keeps_transient),
    };
    let mut change = Change::open("worker", &name, given, target, io.files)?;
    let drop_in = change.drop_in(&format!("worker-{name}"));
    let is_written = change.has_written(&drop_in)?;
    let (keeps, named) = (given.flag("keep"), filters::named(given)?);
    let mut filters = bound_filters(&change.config, &name);
    let mut added = Vec::new();
    if is_written {
        added = filters::beyond(&filters, &named);
        if keeps {
            add_bindings(&mut change, given, &drop_in, &added)?;
            filters = filters::joined(filters, &named);
        } else if !named.is_empty() {
            let mut words = vec!["worker", "add", &name, "--keep"];
            words.extend(named.iter().flat_map(|filter| ["--topic", filter]));
            let keep = change.command_line(&words);
            change.notes.push(format!("note: the queue keeps its bindings; `{keep}` adds to them"));
            added.clear();
        }
        if let Some(keeps_transient) = choice {
            update_keep_transient(&mut change, &name, &drop_in, keeps_transient)?;
        }
    } else if let Some(place) = change.place_of(&key_path(&["queue", &name])) {
        if keeps && !named.is_empty() {
            return Err(bindings_by_hand(&change, &name, &named));
        }
        return Err(format!("{place} exists already; choose another name\nnothing has changed").into());
    } else if running_queue(&change, &name)?.is_some() {
        let queue_rm = change.command_line(&["queue", "rm", &name]);
        return Err(format!("queue {name} exists already; choose another name, or delete it with `{queue_rm}`\nnothing has changed").into());
    } else {
        filters = filters::named_or_stored(&change.config, given)?;
        change.write_drop_in(&drop_in, &queue_table(&change.config, &name, &filters, choice))?;
        let worker_rm = change.command_line(&["worker", "rm", &name]);
        change.notes.push(format!(
            "note: the queue collects messages from now on. If no program reads it, it fills up, and the gateway reports a \
             problem and then loses messages; `{worker_rm}` removes it"
        ));
    }

    let mut rules = vec![format!("queue configure|read {name}")];
    rules.extend(filters.iter().map(|filter| rule(filter)));
    let login =
        login::add(&mut change, &name, &rules, PasswordSource::of(given, PasswordSource::Generator), io)?;
    if keeps {
        rights::extend(&mut change, &name, &named.iter().map(|filter| rule(filter)).collect::<Vec<_>>())?;
    }
    if login.is_new {
        login::refuse_role(&change, &name)?;
    } else {
        login::note_existing(&mut change, "user", &name);
    }
    let identity = Identity { username: Some(&name), client_identifier: "" };
    if rights::planned(&change)?
        .is_some_and(|acl| !acl.may_use(identity, Resource::Queue, Right::Read, &name))
    {
        let lines = rules.join("`, `");
        change.notes.push(format!(
            "warning: the ACL file does not let {name} read its queue; it needs `{lines}` below `user {name}`"
        ));
    }
    change.apply(io)?;
    if change.is_dry_run {
        return Ok(());
    }
    let heading = "The queue gets the added topics from now on. To give the worker what was stored until now, export it:";
    let export =
        |collection: &str, filter: &str| change.command_line(&["export", collection, "--topic", filter]);
    print_lines(&instructions(&change, &name, &login), io)?;
    print_lines(&filters::commands_for_stored(&change.config, &added, heading, &export), io)
}

/// The line that a queue's table needs for the choice of an option.
fn keep_transient_line(config: &Config, keeps_transient: bool) -> &'static str {
    match (keeps_transient, config.queues.default.keep_transient) {
        (false, _) => "keep_transient = false\n",
        (true, Some(false)) => "keep_transient = true\n",
        (true, _) => "",
    }
}

/// Plans the choice of an option in an existing drop-in.
fn update_keep_transient(
    change: &mut Change<'_>,
    name: &str,
    drop_in: &Path,
    keeps_transient: bool,
) -> Result<(), Failure> {
    let key = key_path(&["queue", name, "keep_transient"]);
    let place = change.place_of(&key);
    let is_set_elsewhere =
        place.as_ref().is_some_and(|place| !place.contains(&format!("worker-{name}.toml:")));
    if is_set_elsewhere || change.is_edited(drop_in)? {
        let in_force = change.config.queues.named.get(name).and_then(|queue| queue.keep_transient);
        if in_force.unwrap_or(true) == keeps_transient {
            return Ok(());
        }
        return Err(format!(
            "queue {name} was edited by hand; set {} to {keeps_transient}, and run `{}`\nnothing has changed",
            place.unwrap_or(key),
            change.command_line(&["reload"])
        )
        .into());
    }

    // The lines behind the bindings that speak of transient messages are the key, and comments on it.
    let body = change.written_body(drop_in)?.unwrap_or_default();
    let (bindings, behind) = body.split_once("\n]\n").unwrap_or((&body, ""));
    let rest: String = behind.split_inclusive('\n').filter(|line| !line.contains("transient")).collect();
    let planned = format!("{bindings}\n]\n{}{rest}", keep_transient_line(&change.config, keeps_transient));
    let keys = |text: &str| -> Vec<String> {
        text.lines().filter(|line| line.starts_with("keep_transient")).map(str::to_owned).collect()
    };
    change.show_difference(&keys(&body), &keys(&planned));
    change.write_drop_in(drop_in, &planned)
}

fn rule(filter: &str) -> String {
    format!("topic read {filter}")
}

/// The entry of a queue's `bind` for a topic filter.
fn binding(filter: &str) -> String {
    format!(
        "{{ exchange = \"{TOPIC_EXCHANGE}\", key = {} }}",
        quoted(&swap_separators(filter).replace('+', "*"))
    )
}

fn binding_lines(filters: &[String]) -> String {
    filters.iter().flat_map(|filter| ["  ".to_owned(), binding(filter), ",\n".to_owned()]).collect()
}

/// The keys with which `config` binds the queue `name` to topics.
fn bound_keys<'c>(config: &'c Config, name: &str) -> impl Iterator<Item = &'c str> + use<'c> {
    let bindings = config.queues.named.get(name).into_iter().flat_map(|table| &table.bind);
    bindings.filter(|binding| binding.exchange == TOPIC_EXCHANGE).map(|binding| binding.key.as_str())
}

fn bound_filters(config: &Config, name: &str) -> Vec<String> {
    bound_keys(config, name).map(|key| swap_separators(key).replace('*', "+")).collect()
}

/// Plans further bindings in the worker's drop-in. Fails if a person has written the bindings that are in force.
fn add_bindings(
    change: &mut Change<'_>,
    given: Given<'_>,
    drop_in: &Path,
    added: &[String],
) -> Result<(), Failure> {
    if added.is_empty() {
        return Ok(());
    }
    let (name, body) = (given.word("NAME"), change.written_body(drop_in)?.unwrap_or_default());
    change.write_drop_in(drop_in, &body.replacen("\n]\n", &format!("\n{}]\n", binding_lines(added)), 1))?;
    let planned = Config::load(given.config().as_deref(), &change.files);
    if planned.is_ok_and(|config| !filters::beyond(&bound_filters(&config, &name), added).is_empty()) {
        return Err(bindings_by_hand(change, &name, added));
    }
    change.show_difference(&[], &added.iter().map(|filter| binding(filter)).collect::<Vec<_>>());
    Ok(())
}

/// The error that names the lines which give a hand-written queue the topics of `filters`.
fn bindings_by_hand(change: &Change<'_>, name: &str, filters: &[String]) -> Failure {
    let key = key_path(&["queue", name, "bind"]);
    let rules: Vec<String> = filters.iter().map(|filter| rule(filter)).collect();
    format!(
        "queue {name} was written or edited by hand; add these entries to {}\n{}add these lines below the worker's user in \
         the ACL file, if there is one, and run `{}`\n  {}\nnothing has changed",
        change.place_of(&key).unwrap_or(key),
        binding_lines(filters),
        change.command_line(&["reload"]),
        rules.join("\n  ")
    )
    .into()
}

pub(crate) fn remove(given: Given<'_>, target: &Target, io: &mut Io<'_>) -> Result<(), Failure> {
    let name = checked_name(given)?;
    let mut change = Change::open("worker", &name, given, target, io.files)?;
    let drop_in = change.drop_in(&format!("worker-{name}"));
    let has_queue = change.has_written(&drop_in)?;
    if !login::remove(&mut change, &name)? && !has_queue {
        return Err(login::nothing_to_remove(&change));
    }
    let queue_rm = change.command_line(&["queue", "rm", &name]);
    let waiting = |change: &Change<'_>| {
        let count = running_queue(change, &name)?.map(|queue| queue.ready + queue.in_flight);
        Ok::<_, Failure>(count.filter(|count| *count > 0 && !given.flag("drop-messages")))
    };
    if has_queue {
        if let Some(count) = waiting(&change)? {
            return Err(format!("queue {name} has {count} messages; let the worker read them, or add --drop-messages\nnothing has changed").into());
        }
        change.remove_drop_in(&drop_in)?;
        // The reload names the bindings that are left, and this command removes them next.
        change.omitted_warning = Some(format!("queue {name} is still bound to {TOPIC_EXCHANGE} "));
    }
    change.apply(io)?;

    let remaining = Config::load(given.config().as_deref(), &change.files).ok();
    let is_declared = remaining
        .as_ref()
        .is_some_and(|config| config.queues.named.get(&name).is_some_and(|table| table.declare));
    if has_queue && !change.is_dry_run && change.status.is_some() {
        unbind(
            &change,
            &name,
            &remaining.iter().flat_map(|config| bound_keys(config, &name)).collect::<Vec<_>>(),
        )?;
    }
    let line = match (has_queue, &change.status) {
        (_, Some(_)) if running_queue(&change, &name)?.is_none() => return Ok(()),
        (false, _) | (_, None) => {
            format!("queue {name} stays, and keeps collecting messages until `{queue_rm}` deletes it")
        }
        _ if is_declared => format!("queue {name} stays, because another file declares it"),
        _ if change.is_dry_run => format!("would delete queue {name}"),
        _ if waiting(&change)?.is_some() => {
            format!(
                "queue {name} stays with the messages that have arrived meanwhile, and collects no more; `{queue_rm}` deletes it"
            )
        }
        _ => {
            let deleted: Purged = change.get(Operation::DeleteQueue, &[&name], &[])?;
            format!("deleted queue {name} with {} messages", deleted.purged)
        }
    };
    print_lines(&[line], io)
}

/// Removes the bindings of the queue `name` to topics, except for those with the `kept` keys.
fn unbind(change: &Change<'_>, name: &str, kept: &[&str]) -> Result<(), Failure> {
    let selection = [("exchange", TOPIC_EXCHANGE), ("queue", name), ("limit", "1000")];
    let selection = selection.map(|(parameter, value)| (parameter, value.to_owned()));
    let bindings: Vec<Binding> =
        change.get(Operation::Inventory(InventoryOperation::Bindings), &[], &selection)?;
    for binding in bindings.into_iter().filter(|binding| !kept.contains(&binding.key.as_str())) {
        change.get::<Purged>(Operation::DeleteQueue, &[name], &[("unbind", binding.key)])?;
    }
    Ok(())
}

fn running_queue(change: &Change<'_>, name: &str) -> Result<Option<Queue>, Failure> {
    let found = if change.status.is_some() { pending::queues(change, Some(name))? } else { Vec::new() };
    Ok(found.into_iter().find(|queue| queue.name == name && queue.kind != "session"))
}

fn queue_table(config: &Config, name: &str, filters: &[String], keeps_transient: Option<bool>) -> String {
    let keeping = keeps_transient.map_or("", |keeps| keep_transient_line(config, keeps));
    let mut text = format!(
        "\n# A durable queue. It collects messages also while its worker is down.\n[{}]\n\
         # AMQP sees MQTT messages in the exchange amq.topic, with dots in place of slashes.\nbind = [\n{}]\n{keeping}",
        key_path(&["queue", name]),
        binding_lines(filters)
    );

    // Only the most specific table applies to a queue, so this one has to repeat what a pattern has set.
    if let Some((pattern, bounds)) =
        config.queues.closest_first().into_iter().find(|(pattern, _)| glob::matches(pattern, name))
    {
        let defaults: Vec<String> =
            entries(&config.queues.default).iter().filter_map(Entry::assignment).collect();
        text += &format!(
            "# Copied from [{}], which this table replaces for this queue.\n",
            key_path(&["queue", pattern])
        );
        let is_chosen = |line: &str| keeps_transient.is_some() && line.starts_with("keep_transient");
        let lines = entries(bounds).iter().filter_map(Entry::assignment).collect::<Vec<_>>();
        text.extend(lines.into_iter().filter(|line| !defaults.contains(line) && !is_chosen(line)));
    }
    text
}

fn instructions(change: &Change<'_>, name: &str, login: &Login) -> Vec<String> {
    let account = [
        format!("user      {name}"),
        format!("password  {}", login.password_text()),
        format!("queue     {name}"),
    ];
    let Some(endpoint) = Endpoint::find(change, ListenerProtocol::Amqp) else {
        return [&[String::new(), no_listener("URL", ListenerProtocol::Amqp)], &account[..]].concat();
    };
    let scheme = if endpoint.ca.is_some() { "amqps" } else { "amqp" };
    let password = login.generated.as_deref().unwrap_or("PASSWORD");
    let url = format!(
        "{scheme}://{}:{password}@{}",
        encoded(name),
        authority_of_url(&endpoint.host, endpoint.port)
    );
    let mut lines =
        [vec![String::new(), format!("URL       {url}")], endpoint.security_lines(), account.into()].concat();
    // Every local user can see a program's arguments, so the login goes through a pipe. `amqp-consume` then takes no
    // URL, and without a URL it can use neither TLS nor an IPv6 address.
    if login.generated.is_some()
        && let Some(plain) = Endpoint::find_plain(change, ListenerProtocol::Amqp)
        && !plain.local_host.contains(':')
    {
        let account = shell_command(&[&format!("username:{name}"), &format!("password:{password}")]);
        let server = shell_command(&["--server", &plain.local_host, "--port", &plain.port.to_string()]);
        lines.extend([String::new(), "Take one message from the queue, on this machine:".to_owned()]);
        lines.push(format!(
            "  printf '%s\\n' {account} | amqp-consume --authfile /dev/stdin {server} --queue {} --count 1 cat",
            shell_word(name)
        ));
    }
    lines
}
