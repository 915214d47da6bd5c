//! `import rabbitmq`: the definitions that RabbitMQ exports, as a gateway.toml with a password file and an ACL
//! file. Where a right cannot be said here, the user gets less, never more.

mod definitions;
mod mqtt;
mod patterns;
mod permissions;
mod policies;
mod reach;
mod shovels;
mod topology;
mod users;
mod virtual_hosts;

use std::io;
use std::path::{Path, PathBuf};

use super::draft::Draft;
use definitions::Definitions;
use gatewayd_config::ConfigSource;
use gatewayd_host::terminal::{Exit, Io};

/// The arguments of `import rabbitmq`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RabbitMqImport {
    /// The file that `rabbitmqctl export_definitions` wrote.
    pub source: PathBuf,
    /// The file to write. `None` writes to standard output.
    pub output: Option<PathBuf>,
    /// The virtual hosts to take. All are taken if it is empty.
    pub virtual_hosts: Vec<String>,
}

/// Reads, converts, writes, and says what is left to do.
///
/// # Errors
/// Writing to the terminal failed.
pub fn import_rabbitmq(command: &RabbitMqImport, io: &mut Io<'_>) -> io::Result<Exit> {
    super::import(command.output.as_deref(), io, |folder, files| convert(command, folder, files))
}

fn convert(command: &RabbitMqImport, folder: &Path, files: &dyn ConfigSource) -> Result<Draft, String> {
    let source = command.source.to_string_lossy().escape_debug().to_string();
    let bytes = files.read(&command.source).map_err(|error| format!("{source}: cannot be read: {error}"))?;
    let mut definitions = Definitions::parse(&bytes).map_err(|why| format!("{source}: {why}"))?;
    let mut draft = Draft::default();
    draft.text = format!("# Made from {source} by gatewayd import rabbitmq.\n");
    users::leave_out_guest(&mut definitions, &mut draft);
    virtual_hosts::choose(&mut definitions, &command.virtual_hosts, &mut draft)?;
    // Sessions count when virtual hosts are merged, since their topics would mix. They give no user a right.
    let mqtt_exchanges = mqtt::leave_out_sessions(&mut definitions, &mut draft);
    draft.table("listener.amqp");
    draft.plain("announce", Some("\"rabbitmq\" # RabbitMQ's own AMQP 1.0 libraries accept no other name"));
    users::convert(&definitions, &mqtt_exchanges, folder, &mut draft);
    topology::convert(&definitions, &mut draft);
    shovels::convert(&definitions, folder, &mut draft);
    mqtt::remark(&mqtt_exchanges, &mut draft);
    draft.note("messages are no part of the definitions: let consumers empty RabbitMQ's queues first");
    draft.note("every queue is bounded here, by [queue.default] unless its own table says otherwise");
    draft.note("the listeners stay on loopback until you open them");
    Ok(draft)
}
