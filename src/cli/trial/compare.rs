//! `trial compare`: checks that the inputs that worked before a software update work again.
//!
//! The saved list is the output of three subcommands that every release has, so any release can be the older one.

use std::io;
use std::path::Path;

use serde_json::Value;

use crate::printer::unreadable_answer;
use crate::target::Target;
use gatewayd_gateway::trial::Inputs;
use gatewayd_host::display::printable;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::drivers::DriverOperation;
use gatewayd_http::polls::PollOperation;
use gatewayd_http::routes::{Operation, Route};

const SOURCES: [Operation; 3] =
    [Operation::Status, Operation::Poll(PollOperation::List), Operation::Driver(DriverOperation::List)];

/// Prints a line for each input of `file` that is broken now, unless `excepted` names it.
pub(super) fn compare(
    target: &Target,
    file: &Path,
    excepted: &[String],
    io: &mut Io<'_>,
) -> io::Result<Exit> {
    let before = match std::fs::read_to_string(file).and_then(|text| Ok(parse(&text)?)) {
        Ok(before) => before,
        Err(error) => {
            let form = "it must hold the output of `status --json`, `poll ls --json` and `driver ls --json`";
            return writeln!(io.err, "{}: {error}; {form}", file.display()).map(|()| Exit::Failed);
        }
    };
    for name in excepted.iter().filter(|name| before.names().all(|known| known != **name)) {
        writeln!(io.err, "warning: {} does not list \"{}\"", file.display(), printable(name))?;
    }

    let mut answers = String::new();
    for operation in SOURCES {
        match target.send("GET", Route::of(operation).path, &[]) {
            Ok((200, body)) => answers += &body,
            answer => return target.failed(answer, io),
        }
    }
    let now = parse(&answers).map_err(|error| io::Error::other(unreadable_answer(&error)))?;

    let mut faults = before.faults_of_update(&now);
    faults.retain(|fault| !excepted.iter().any(|name| fault.splitn(3, ' ').take(2).eq(name.split(' '))));
    faults.iter().try_for_each(|fault| writeln!(io.out, "{}", printable(fault)))?;
    Ok(if faults.is_empty() { Exit::Ok } else { Exit::Failed })
}

/// Reads the documents of [`SOURCES`], which follow each other in `text`.
fn parse(text: &str) -> serde_json::Result<Inputs> {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let mut next = || documents.next().unwrap_or(Ok(Value::Null));
    Ok(Inputs {
        listeners: serde_json::from_value(next()?.get("listeners").cloned().unwrap_or_default())?,
        polls: serde_json::from_value(next()?)?,
        drivers: serde_json::from_value(next()?)?,
    })
}
