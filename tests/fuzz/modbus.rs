//! The Modbus master against a peer that sends anything, at any time.

use std::time::Duration;

use gatewayd_base::time::Mono;
use gatewayd_base::write::{WriteEvent, WriteId, WriteTerms};
use gatewayd_codec::modbus::crc;
use gatewayd_ingest::binary::Scalar;
use gatewayd_modbus::{BusOutput, Buses, Context, LinkEvent, RegisterWrite, TestRequest};
use gatewayd_test_support::setup::parse_config;

const URLS: [&str; 3] = ["tcp://h", "rtu:/dev/ttyS0", "rtu+tcp://h:1"];
const POLL: &str = "[poll.p]\nbus = 'b'\nunits = [1, 2]\nevery = '3s'\nfields.a.coil = 0\nfields.b.coil = 1\n\
                    fields.c = { holding = 0, type = 'f32' }\nfields.d = { holding = 1, type = 'i64', scale = 0.1 }\n";
/// The action that begins a write. Its bytes are the letter of a field, and the value.
const WRITE: u8 = 255;

/// The first byte chooses the kind of bus. Each step is a byte for its action, a length, and so many bytes.
/// True if a poll gave a reading, and all writes succeeded.
pub fn answers(input: &[u8]) -> bool {
    let Some((choice, mut steps)) = input.split_first() else { return false };
    let url = URLS[usize::from(*choice) % URLS.len()];
    let config =
        parse_config(&format!("[bus.b]\nurl = '{url}'\nline = '9600 8N1'\n{POLL}")).expect("it is sound");
    let mut context = Context { now: Mono(1), is_held_back: false };
    let mut buses = Buses::default();
    buses.configure(context, &config, "gw");
    context.now = buses.poll_timeout(|| false).expect("there is a poll") + Duration::from_secs(2);
    let mut open = None;
    let mut writes = Writes::default();
    while let [action, length, rest @ ..] = steps {
        let (bytes, later) = rest.split_at(rest.len().min(usize::from(*length)));
        steps = later;
        buses.advance(context);
        while let Some(output) = buses.poll_output() {
            match output {
                BusOutput::Open { link, .. } => {
                    open = Some(link);
                    buses.handle(context, link, LinkEvent::Opened);
                }
                BusOutput::Send { frame, .. } => {
                    let function = frame[if url.starts_with("rtu") { 1 } else { 7 }];
                    writes.sent += u64::from(!(1..=4).contains(&function));
                    assert!(
                        writes.sent <= writes.released,
                        "a write leaves only after its release, and once"
                    );
                }
                BusOutput::Close { .. } | BusOutput::Tested { .. } => {}
            }
        }
        let Some(link) = open else { continue };
        match action % 5 {
            _ if *action == WRITE => writes.begin(&mut buses, context, bytes),
            0 => buses.handle(context, link, LinkEvent::Received(bytes)),
            1 => {
                buses.handle(context, link, LinkEvent::Received(&[bytes, &crc(bytes).to_le_bytes()].concat()))
            }
            2 => buses.handle(context, link, LinkEvent::Ended("reset")),
            3 => {
                _ = buses.test(
                    context,
                    TestRequest { name: "p", unit: bytes.first().copied(), ..TestRequest::default() },
                )
            }
            _ => context.now = context.now + Duration::from_millis(20 * u64::from(*action)),
        }
        writes.take_events(&mut buses, context);
        context.now = context.now + Duration::from_millis(10);
    }
    drop((buses.status(context.now), buses.troubles(context.now)));
    buses.shut_down();
    buses.poll_reading().is_some() && writes.succeeded == writes.begun
}

/// Stands in for the set-points, and counts their writes.
#[derive(Default)]
struct Writes {
    begun: u64,
    released: u64,
    sent: u64,
    succeeded: u64,
}

impl Writes {
    fn begin(&mut self, buses: &mut Buses, context: Context, bytes: &[u8]) {
        let text = String::from_utf8_lossy(bytes);
        let Some((field, value)) = text.split_at_checked(1) else { return };
        let timeout = Duration::from_secs(5);
        let terms = WriteTerms {
            expires_at: context.now + timeout,
            verify: timeout,
            always: false,
            waiting_since: context.now,
            polls_after: true,
        };
        let order = RegisterWrite {
            topic: "sensors/p/1",
            field,
            value: &Scalar::parse(value),
            function: None,
            terms,
        };
        self.begun += 1;
        drop(buses.begin_write(context, WriteId(self.begun), order));
    }

    fn take_events(&mut self, buses: &mut Buses, context: Context) {
        while let Some((id, event)) = buses.poll_write_event() {
            match event {
                WriteEvent::Ready { .. } => {
                    self.released += 1;
                    buses.release_write(context, id);
                }
                WriteEvent::Ended(end) => self.succeeded += u64::from(end.result.is_success()),
                WriteEvent::Shown { is_equal: Some(true), .. } => {
                    self.succeeded += 1;
                    buses.poll_after_write(id);
                    buses.close_write(id);
                }
                WriteEvent::Shown { .. } => drop(buses.read_back_write(context, id)),
                WriteEvent::ReadFailed => buses.close_write(id),
                WriteEvent::Previous(_) | WriteEvent::Written { .. } => {}
            }
        }
    }
}

pub fn examples() -> Vec<Vec<u8>> {
    let coils: &[u8] = &[1, 1, 1, 2];
    let registers: &[u8] = &[1, 3, 10, 0x43, 0x66, 0x19, 0x9a, 0, 0, 0, 0, 0, 1];
    let tcp = [&[0, 0, 10, 0, 1, 0, 0, 0, 4], coils, &[0, 19, 0, 2, 0, 0, 0, 13], registers].concat();
    let rtu = |choice| [&[choice, 1, 4], coils, &[1, 13], registers].concat();

    // Both units answer their poll. Then a coil is read, switched on, and read back.
    let second_unit = [&[1, 4, 2], &coils[1..], &[1, 13, 2], &registers[1..]].concat();
    let answers = [1, 4, 1, 1, 1, 0, 1, 6, 1, 5, 0, 0, 0xff, 0, 1, 4, 1, 1, 1, 1];
    let write = [&rtu(2)[..], &second_unit, &[WRITE, 5], b"atrue", &answers].concat();
    vec![tcp, rtu(1), rtu(2), write]
}
