//! `worker add` and `worker rm`: a durable queue with its bindings, and a login that may read it.

use super::endpoint::{Endpoint, authority_of_url, no_listener};
use super::login::{self, ASK_PASSWORD, Login, PASSWORD_STDIN, PasswordSource};
use super::{Change, DROP_MESSAGES, DRY_RUN, Failure, command, pending, print_lines};
use crate::argument::{Kind, option, word};
use crate::target::Target;
use crate::verb::{Given, Verb, group, local_any};
use gatewayd_auth::{Identity, Resource, Right};
use gatewayd_base::glob;
use gatewayd_base::percent::encoded;
use gatewayd_base::text::shell_word;
use gatewayd_base::topic::TopicFilter;
use gatewayd_config::form::quoted;
use gatewayd_config::table::{Entry, entries};
use gatewayd_config::{ListenerProtocol, SiteConfig, key_path};
use gatewayd_documents::{Purged, Queue};
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::routes::Operation;

pub(crate) const WORKER: Verb = group(
    "worker",
    "Add and remove programs that read messages from a queue",
    &[
        local_any("add", "Add a durable queue, and a login that may read it", |given| {
            command("worker", given)
        })
        .with(&[
            word("NAME", "Name of the worker, which its user and its queue get too"),
            option(
                "topic",
                Kind::List,
                "Topic filter of the messages; repeat it for several [default: the stored topics]",
            ),
            ASK_PASSWORD,
            PASSWORD_STDIN,
            DRY_RUN,
        ])
        .examples(&["gatewayd worker add billing", "gatewayd worker add meters --topic 'sensors/+/energy'"]),
        local_any("rm", "Remove the queue and the login that worker add made", |given| {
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
    let mut change = Change::open("worker", &name, given, target, io.files)?;
    let drop_in = change.drop_in(&format!("worker-{name}"));
    let filters = filters(&change.config, given)?;
    if change.has_written(&drop_in)? {
        // A changed binding would need other rights, and a second run keeps the rights.
        change.notes.extend(
            given
                .text("topic")
                .map(|_| format!("note: the queue keeps its bindings; they are in {}", drop_in.display())),
        );
    } else if let Some(place) = change.place_of(&key_path(&["queue", &name])) {
        return Err(format!("{place} exists already; choose another name\nnothing has changed").into());
    } else if running_queue(&change, &name)?.is_some() {
        let queue_rm = change.command_line(&["queue", "rm", &name]);
        return Err(format!("queue {name} exists already; choose another name, or delete it with `{queue_rm}`\nnothing has changed").into());
    } else {
        change.write_drop_in(&drop_in, &queue_table(&change.config, &name, &filters))?;
        let worker_rm = change.command_line(&["worker", "rm", &name]);
        change.notes.push(format!(
            "note: the queue collects messages from now on. If no program reads it, it fills up, and the gateway reports a \
             problem and then loses messages; `{worker_rm}` removes it"
        ));
    }

    let mut rules = vec![format!("queue configure|read {name}")];
    rules.extend(filters.iter().map(|filter| format!("topic read {filter}")));
    let login =
        login::add(&mut change, &name, &rules, PasswordSource::of(given, PasswordSource::Generator), io)?;
    login::note_role(&mut change, &name);
    let identity = Identity { username: Some(&name), client_identifier: "" };
    if login.acl.as_ref().is_some_and(|acl| !acl.may_use(identity, Resource::Queue, Right::Read, &name)) {
        let lines = rules.join("`, `");
        change.notes.push(format!(
            "warning: the ACL file does not let {name} read its queue; it needs `{lines}` below `user {name}`"
        ));
    }
    change.apply(io)?;
    if change.is_dry_run { Ok(()) } else { print_lines(&instructions(&change, &name, &login), io) }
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
    }
    change.apply(io)?;

    let is_declared = SiteConfig::load(given.config().as_deref(), &change.files)
        .is_ok_and(|config| config.queues.named.get(&name).is_some_and(|table| table.declare));
    let line = match (has_queue, &change.status) {
        (_, Some(_)) if running_queue(&change, &name)?.is_none() => return Ok(()),
        (false, _) | (_, None) => {
            format!("queue {name} stays, and keeps collecting messages until `{queue_rm}` deletes it")
        }
        _ if is_declared => format!("queue {name} stays, because another file declares it"),
        _ if change.is_dry_run => format!("would delete queue {name}"),
        _ if waiting(&change)?.is_some() => {
            format!("queue {name} stays, because messages have arrived meanwhile; `{queue_rm}` deletes it")
        }
        _ => {
            let deleted: Purged = change.get(Operation::DeleteQueue, &[&name], &[])?;
            format!("deleted queue {name} with {} messages", deleted.purged)
        }
    };
    print_lines(&[line], io)
}

fn running_queue(change: &Change<'_>, name: &str) -> Result<Option<Queue>, Failure> {
    let found = if change.status.is_some() { pending::queues(change, Some(name))? } else { Vec::new() };
    Ok(found.into_iter().find(|queue| queue.name == name && queue.kind != "session"))
}

/// Returns the topic filters of `--topic`, or else the filters of the ingest routes.
pub(super) fn filters(config: &SiteConfig, given: Given<'_>) -> Result<Vec<String>, Failure> {
    let mut filters = given.words("topic");
    let is_plain = |filter: &String| {
        TopicFilter::parse(filter).is_ok()
            && filter.trim() == filter
            && !filter.starts_with('$')
            && !filter.contains(|c: char| c == '*' || c.is_control())
    };
    if !filters.iter().all(is_plain) {
        return Err(Failure(
            Exit::Usage,
            "--topic: write a topic filter such as sensors/#, without $, * or control characters".to_owned(),
        ));
    }
    if filters.is_empty() {
        let routes = config.route_settings().filter(|route| !route.is_summary);
        filters
            .extend(routes.flat_map(|route| route.base.filters).map(|filter| filter.plain).filter(is_plain));
    }
    let mut seen = std::collections::BTreeSet::new();
    filters.retain(|filter| seen.insert(filter.clone()));
    if filters.is_empty() {
        return Err(Failure(
            Exit::Usage,
            "no route stores a topic, so name the topics with --topic".to_owned(),
        ));
    }
    Ok(filters)
}

fn queue_table(config: &SiteConfig, name: &str, filters: &[String]) -> String {
    let swapped = |character| match character {
        '/' => '.',
        '.' => '/',
        '+' => '*',
        other => other,
    };
    let binding = |filter: &String| {
        format!(
            "  {{ exchange = \"amq.topic\", key = {} }},\n",
            quoted(&filter.chars().map(swapped).collect::<String>())
        )
    };
    let mut text = format!(
        "\n# A durable queue. It collects messages also while its worker is down.\n[{}]\n\
         # AMQP sees MQTT messages in the exchange amq.topic, with dots in place of slashes.\nbind = [\n{}]\n",
        key_path(&["queue", name]),
        filters.iter().map(binding).collect::<String>()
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
        text.extend(
            entries(bounds).iter().filter_map(Entry::assignment).filter(|line| !defaults.contains(line)),
        );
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
    let url =
        |host| format!("{scheme}://{}:{password}@{}", encoded(name), authority_of_url(host, endpoint.port));
    let mut lines = [
        vec![String::new(), format!("URL       {}", url(&endpoint.host))],
        endpoint.security_lines(),
        account.into(),
    ]
    .concat();
    if login.generated.is_some() {
        let (preparation, ca) = endpoint.tls_arguments("--cacert");
        let [url, queue] = [&url(&endpoint.local_host), name].map(shell_word);
        lines.extend([String::new(), "Take one message from the queue, on this machine:".to_owned()]);
        lines.push(format!("  {preparation}amqp-consume --url {url}{ca} --queue {queue} --count 1 cat"));
    }
    lines
}
