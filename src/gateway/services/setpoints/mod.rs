//! Set-points: a command is carried out soon and at most once, or never, and its sender is told which.
//! docs/decisions/0093-set-points.md has the reasons.
//!
//! | module | job |
//! |---|---|
//! | `payload`, `command`, `arrivals` | what a command asks for; who has sent it, and when; how a rule's reading came |
//! | `admission`, `queue`, `execution` | the checks on its arrival; its turn at the device; its way to a result |
//! | `conflict` | rules that reverse each other |
//! | `writer`, `mqtt_writer`, `reports` | the ways to write; what devices report |
//! | `verifier`, `verification`, `problems` | whether a write has taken effect; what follows from that; who is told |
//! | `history`, `senders`, `devices` | what is on flash about commands, about those that may be resent, and about devices |
//! | `replies` | where results go |

mod admission;
mod arrivals;
pub(crate) mod command;
pub(crate) mod conflict;
mod devices;
mod execution;
mod history;
mod mqtt_writer;
pub(crate) mod payload;
mod problems;
mod queue;
pub(crate) mod replies;
mod reports;
mod senders;
mod verification;
mod verifier;
mod writer;

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use gatewayd_base::ids::ConnectionId;
use gatewayd_base::interface::Interface;
use gatewayd_base::sort::CollectTree;
use gatewayd_base::time::{Mono, Now};
use gatewayd_base::write::{WriteId, WriteResult};
use gatewayd_broker::{
    Broker, Gate, ServiceMessage, ServiceSubscription, SubscribingService, SubscriptionMode,
};
use gatewayd_config::setpoints::{COMMAND_PREFIX, Setpoint};
use gatewayd_documents::Problem;
use gatewayd_drivers::Drivers;
use gatewayd_modbus::Buses;
use gatewayd_rules::{
    UncomputedCommand, next_uncomputed_command, note_unsent_command, resume_uncomputed_command,
};
use gatewayd_uplink::Uplinks;

use super::buses::publish_readings;
use super::{Service, ServiceContext, Services, Setup};
use crate::terms::{SiteSettings, UplinkMode};
use arrivals::{Arrivals, has_match};
use command::Command;
use conflict::Conflict;
use devices::Devices;
use execution::{Pending, is_recorded};
use history::{History, Record};
use mqtt_writer::MqttWriter;
use queue::DeviceQueue;
use replies::SetpointOutput;
use reports::Reports;
use senders::Senders;
use verifier::Verifier;
use writer::{Writer, WriterKind};

/// The name of the set-points in traces and loss receipts.
const PUBLISHER: &str = "setpoint";

type Tables = BTreeMap<String, Rc<Setpoint>>;

/// Whether a caller may read a topic.
pub(crate) type MayRead<'a> = &'a dyn Fn(&str) -> bool;

/// All set-points, and their commands.
#[derive(Debug)]
pub struct Setpoints {
    pub(crate) tables: Tables,
    has_passwords: bool,
    /// A register of these polls may not be the one that its set-point was written for.
    pub(crate) polls_on_trial: Vec<String>,
    /// The same holds for a field of these drivers.
    pub(crate) drivers_on_trial: Vec<String>,
    started_at: Mono,
    is_stopping: bool,

    pending: BTreeMap<WriteId, Pending>,
    /// The attempts that wait for the flash, in the order of their batches.
    recording: VecDeque<(Gate, WriteId)>,
    wake_at: Option<Mono>,
    /// By the name of the device.
    pub(crate) queues: BTreeMap<String, DeviceQueue>,
    verifiers: BTreeMap<WriteId, Verifier>,
    pub(super) arrivals: Arrivals,
    /// When each sender's present second began, and its commands since.
    rates: BTreeMap<Option<String>, (Mono, u32)>,
    mqtt: MqttWriter,
    pub(crate) reports: Reports,

    history: History,
    senders: Senders,
    pub(crate) devices: Devices,
    /// From then on, a rule's command has these two forget what is old.
    tidy_at: Mono,
    /// The rules that have yet to hear that a command was not sent, each with the device.
    unsent: Vec<(String, String)>,
    /// The attempts of the last run that have no result.
    interrupted: Vec<(WriteId, Record)>,
    /// By table and result.
    pub(crate) counts: BTreeMap<String, BTreeMap<String, u64>>,
    pub(crate) outputs: VecDeque<SetpointOutput>,
}

/// The calls that need other services are those of [`Services`], below.
impl Service for Setpoints {
    fn new(setup: &mut Setup<'_>) -> Self {
        let history = History::load(setup.broker);
        Self {
            tables: Tables::new(),
            has_passwords: false,
            polls_on_trial: Vec::new(),
            drivers_on_trial: Vec::new(),
            started_at: setup.now.mono,
            is_stopping: false,
            unsent: Vec::new(),
            pending: BTreeMap::new(),
            recording: VecDeque::new(),
            wake_at: None,
            queues: BTreeMap::new(),
            verifiers: BTreeMap::new(),
            arrivals: Arrivals::new(),
            rates: BTreeMap::new(),
            mqtt: MqttWriter::default(),
            reports: Reports::new(&Tables::new()),
            interrupted: history.unfinished(),
            history,
            senders: Senders::load(setup.broker),
            tidy_at: Mono::ZERO,
            devices: Devices::load(setup.broker),
            counts: BTreeMap::new(),
            outputs: VecDeque::new(),
        }
    }

    #[inline]
    fn poll_timeout(&self, broker: &Broker) -> Option<Mono> {
        let can_release = self.recording.front().is_some_and(|(gate, _)| is_recorded(gate, broker));
        if can_release { Some(Mono::ZERO) } else { self.wake_at }
    }

    fn problems(&self, now: Now, _: &Broker) -> Vec<Problem> {
        let problems = self.devices.by_name.iter().filter_map(|(name, device)| {
            let (kind, reason) = device.problem.as_ref()?;
            Some(problems::describe(name, *kind, reason))
        });
        let conflicts = self.queues.iter().filter_map(|(name, queue)| {
            Some(problems::describe_conflict(
                name,
                &queue.conflict.reason(now.mono)?,
                self.tables.get(table_of(name))?,
            ))
        });
        problems.chain(conflicts.take(problems::PROBLEMS_MAX)).collect()
    }
}

impl Setpoints {
    pub(crate) fn note_joined(&mut self, context: &mut ServiceContext<'_>, connection: ConnectionId) {
        self.senders.note_joined(context, connection);
    }

    pub(crate) fn devices_in_conflict(&self, now: Mono) -> impl Iterator<Item = &String> {
        self.queues.iter().filter(move |(_, queue)| queue.conflict.is_open(now)).map(|(name, _)| name)
    }

    pub(crate) fn may_read_device(&self, name: &str, may_read: MayRead<'_>) -> bool {
        // A write that was under way when its table was removed can still leave a problem.
        let table = self.tables.get(table_of(name));
        table.and_then(|table| table.topic_of(name)).is_none_or(|topic| may_read(&topic))
    }
}

/// The table that a name such as `supply/3` belongs to.
pub(crate) fn table_of(name: &str) -> &str {
    name.split_once('/').map_or(name, |(table, _)| table)
}

/// The set-points, with what they borrow for one call.
pub(crate) struct Run<'r, 'c> {
    state: &'r mut Setpoints,
    context: &'r mut ServiceContext<'c>,
    buses: &'r mut Buses,
    drivers: &'r mut Drivers,
    uplinks: &'r mut Uplinks,
}

impl<'c> Run<'_, 'c> {
    fn writer(&mut self, kind: WriterKind) -> (&mut dyn Writer, &mut ServiceContext<'c>) {
        let writer: &mut dyn Writer = match kind {
            WriterKind::Mqtt => &mut self.state.mqtt,
            WriterKind::Driver => self.drivers,
            WriterKind::Modbus => self.buses,
        };
        (writer, self.context)
    }

    fn configure(&mut self, SiteSettings { config, users, .. }: SiteSettings<'_>) {
        // Their rights, values and registers were checked under the old settings.
        self.withdraw_all("the configuration was reloaded before it could leave");

        let state = &mut *self.state;
        let tables: Tables = config
            .setpoints
            .iter()
            .map(|(name, table)| (name.to_owned(), Rc::new(table.clone())))
            .collect_tree();
        state
            .reports
            .configure(&tables, &|name| tables.get(table_of(name)) == state.tables.get(table_of(name)));
        state.arrivals.configure(config);
        // The rules may have been corrected.
        state.queues.values_mut().for_each(|queue| queue.conflict = Conflict::default());
        state.mqtt.bridges = self.uplinks.bridge_spools();
        state.counts.retain(|name, _| tables.contains_key(name));
        for name in tables.keys() {
            let zeros = || WriteResult::ALL.iter().map(|result| (result.name().to_owned(), 0)).collect_tree();
            state.counts.entry(name.clone()).or_insert_with(zeros);
        }
        state.tables = tables;
        state.has_passwords = users.is_some();

        // Without set-points, the topics of commands are like any others.
        let commands =
            ServiceSubscription::new(SubscriptionMode::Answer, |topic| topic.starts_with(COMMAND_PREFIX));
        let observed = [Rc::clone(&state.reports.index), Rc::clone(&state.arrivals.topics)];
        let readings = ServiceSubscription::new(SubscriptionMode::Observe, move |topic| {
            // A wildcard may match a command's topic too, and the command must arrive only once.
            observed.iter().any(|index| has_match(index, topic)) && !topic.starts_with(COMMAND_PREFIX)
        });
        let subscriptions = if state.tables.is_empty() { Vec::new() } else { vec![commands, readings] };
        self.context.broker.subscribe_service(SubscribingService::Setpoints, subscriptions);

        // A changed table may mean another device, whose reports say nothing about the watched value.
        let mut changed = Vec::new();
        for (id, Verifier { order, is_watching, .. }) in &state.verifiers {
            if *is_watching && state.tables.get(table_of(&order.name)) != Some(&order.setpoint) {
                changed.push(*id);
            }
        }
        for id in changed {
            self.remove_verifier(id);
        }

        self.report_interrupted();
        let Setpoints { devices, tables, .. } = self.state;
        let is_configured = |name: &str| {
            tables.contains_key(name)
                || tables.get(table_of(name)).is_some_and(|table| table.topic_of(name).is_some())
        };
        devices.prune(self.context.now, self.context.broker, &is_configured);
    }

    fn handle_message(&mut self, received: &ServiceMessage) {
        // A sender chooses the topic of its reply, and that reply is neither a command nor a report.
        if received.interface == Some(Interface::Setpoint) {
            return;
        }
        if let Some(name) = received.held.message.address.strip_prefix(COMMAND_PREFIX) {
            let Setpoints { has_passwords, arrivals, .. } = &*self.state;
            return self.submit(Command::of_message(self.context, name, received, *has_passwords, arrivals));
        }
        self.state.arrivals.note(self.context.now.mono, received);
        for (name, value) in self.state.reports.take(received) {
            self.take_report(&name, value, received.interface);
        }
    }
}

impl Services {
    /// Calls the set-points, and then does what has become due.
    pub(crate) fn with_setpoints<T>(
        &mut self,
        context: &mut ServiceContext<'_>,
        call: impl FnOnce(&mut Run<'_, '_>) -> T,
    ) -> T {
        let mut run = Run {
            state: &mut self.setpoints,
            context,
            buses: &mut self.buses,
            drivers: &mut self.drivers,
            uplinks: &mut self.uplinks,
        };
        let result = call(&mut run);
        run.advance();
        for (sender, device) in self.setpoints.unsent.drain(..) {
            note_unsent_command(&mut self.rules.rules, &sender, &device);
        }
        // A write advances its bus, which may finish the visit of a poll.
        publish_readings(&mut self.buses, context);
        result
    }

    /// A repair, an import or a rehearsal writes to no device.
    pub(crate) fn configure_setpoints(
        &mut self,
        context: &mut ServiceContext<'_>,
        settings: SiteSettings<'_>,
    ) {
        if settings.uplinks == UplinkMode::Connect {
            self.with_setpoints(context, |run| run.configure(settings));
            self.resume_failed_commands(context);
        }
    }

    /// A problem is on flash, but its rule counts in memory. A rule that starts anew has to learn of it, or would not
    /// report its recovery or command again. If the rule is gone, so is the cause.
    fn resume_failed_commands(&mut self, context: &mut ServiceContext<'_>) {
        let mut ended = Vec::new();
        for (name, device) in &self.setpoints.devices.by_name {
            let Some((_, text)) = &device.problem else { continue };
            if let Some(sender) = problems::refused_rule(text) {
                note_unsent_command(&mut self.rules.rules, sender, name);
            }
            if let Some(sender) = problems::uncomputing_rule(text)
                && !resume_uncomputed_command(&mut self.rules.rules, sender, name)
            {
                ended.push((name.clone(), sender.to_owned()));
            }
        }
        for (name, sender) in ended {
            self.with_setpoints(context, |run| run.update_uncomputed(&name, &sender, None));
        }
    }

    pub(crate) fn handle_setpoint_message(
        &mut self,
        context: &mut ServiceContext<'_>,
        message: &ServiceMessage,
    ) {
        self.with_setpoints(context, |run| run.handle_message(message));
    }

    /// Follows each turn of the rules.
    #[inline]
    pub(crate) fn report_uncomputed_commands(&mut self, context: &mut ServiceContext<'_>) {
        while !self.setpoints.tables.is_empty()
            && let Some(UncomputedCommand { sender, device, reason }) =
                next_uncomputed_command(&mut self.rules.rules)
        {
            self.with_setpoints(context, |run| run.update_uncomputed(&device, &sender, reason));
        }
    }

    /// Follows each timeout, and each event of a bus or a driver.
    #[inline]
    pub(crate) fn advance_setpoints(&mut self, context: &mut ServiceContext<'_>) {
        if !self.setpoints.pending.is_empty() || !self.setpoints.verifiers.is_empty() {
            self.with_setpoints(context, |_| ());
        }
    }

    /// Comes before the other services stop, so that uplinks still carry the results.
    pub(crate) fn stop_setpoints(&mut self, context: &mut ServiceContext<'_>) {
        self.with_setpoints(context, |run| run.stop());
        self.setpoints.wake_at = None;
    }
}
