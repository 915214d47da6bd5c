//! `publish`: one message from the command line.

use std::io::{self, Read};

use crate::argument::{Kind, parameter, word};
use crate::command::{Command, Publish};
use crate::discovery::OnInvalidConfig::AskIfRunning;
use crate::job::Job;
use crate::target::Target;
use crate::verb::{Given, Verb, routed};
use gatewayd_documents::Published;
use gatewayd_host::terminal::{Exit, Io};
use gatewayd_http::routes::{Operation, Route};

/// The largest payload that `publish` reads. This is MQTT's largest packet, so no gateway accepts more.
const PAYLOAD_BYTES_MAX: u64 = 256 << 20;

pub(super) const PUBLISH: Verb = routed("publish", Operation::Publish, read)
    .summary("Publish one message")
    .with(&[parameter("TOPIC").of(Kind::Word), word("PAYLOAD", "The message; - for standard input")])
    .examples(&[
        "gatewayd publish sensors/hall/temp 21.5",
        "gatewayd publish config/plc-7 - --retain < plc-7.json",
    ]);

fn read(given: Given<'_>) -> Command {
    Command::Publish(Publish {
        config: given.config(),
        parameters: given.parameters(),
        payload: Some(given.word("PAYLOAD")).filter(|payload| payload != "-"),
        json: given.flag("json"),
    })
}

impl Publish {
    pub fn job(&self) -> Job<'_> {
        let job = Job::gateway(self.config.as_deref(), AskIfRunning, |target, io| self.run(target, io));
        if self.payload.is_some() {
            job
        } else {
            job.one_url("standard input is read once: name one gateway")
        }
    }

    fn run(&self, target: &Target, io: &mut Io<'_>) -> io::Result<Exit> {
        let mut payload = self.payload.clone().unwrap_or_default().into_bytes();
        if self.payload.is_none() {
            (&mut *io.input).take(PAYLOAD_BYTES_MAX + 1).read_to_end(&mut payload)?;
        }
        let route = Route::of(Operation::Publish);
        let answer = target.send(route.method, &route.target(&[], &self.parameters), &payload);
        let Ok((200, body)) = &answer else { return target.failed(answer, io) };
        let Ok(Published { received, retained, .. }) = serde_json::from_str(body) else {
            return target.failed(answer, io);
        };
        let text = match received {
            _ if self.json => body,
            _ if retained == Some(false) => {
                "published, but not retained: see limits.retained_max and retained_bytes_max\n"
            }
            Some(true) => "published\n",
            Some(false) => "published, but no subscriber, queue, collection or uplink takes this topic\n",
            None => "accepted\n",
        };
        io.out.write_all(text.as_bytes()).map(|()| Exit::Ok)
    }
}
