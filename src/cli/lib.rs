//! The command line. `parser` makes a [`Command`] from the table in `verbs`, `dispatch` turns that into a job, and
//! `program` runs the job on this machine or on the gateways of `--url`.
//!
//! Only [`main`] is for the program. The other public items are those of the frozen library.

mod add;
mod argument;
mod backup;
mod cell;
mod collection;
mod command;
#[cfg_attr(clippy, deprecated)]
pub mod compat;
mod completeness;
mod control;
pub mod demo;
mod device;
mod discovery;
mod dispatch;
mod document;
mod driver;
mod export;
mod failure;
mod fit;
mod import;
mod job;
mod local_time;
mod losses;
mod manual;
mod parser;
mod peek;
mod plant;
mod plot;
mod point;
mod poll;
mod printer;
mod profile;
mod program;
mod progress;
mod publish;
mod queue;
mod record;
mod reload;
mod remote;
mod report;
mod request;
mod restore;
mod rule;
mod screen;
mod selection;
mod setpoint;
mod settings_page;
mod setup;
mod site;
mod state_folder;
mod state_view;
mod status;
mod storage;
mod support;
mod table;
mod target;
#[cfg(test)]
mod tests;
mod trace;
mod transfer;
mod trial;
mod uplink;
mod uplink_steps;
mod verb;
mod verbs;

pub use backup::{Online, backup};
pub use command::Command;
pub use control::{SYSTEM_SOCKET, control_socket, no_answer};
pub use import::mosquitto_db::import_mosquitto_db;
pub use import::readings::ReadingsImport;
pub use import::{MosquittoImport, RabbitMqImport, import_mosquitto, import_rabbitmq};
pub use parser::read_command;
pub use printer::Printer;
pub use program::main;
pub use reload::render_reload;
pub use remote::{Remote, exit_of};
pub use request::ApiRequest;
pub use restore::{Restore, restore};
pub use selection::Get;
pub use setup::{CertificateCommand, Setup, certificate, setup};
pub use storage::{StorageCommand, compact, refuse_repair, verify, verify_running};
