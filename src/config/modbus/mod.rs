//! `[bus.NAME]` and `[poll.NAME]`: where Modbus devices are, and what is read from them.

mod line;
mod url;

use std::collections::BTreeSet;
use std::time::Duration;

use gatewayd_base::topic::TopicName;
use gatewayd_ingest::binary::{Field, Fields, Placed};

use super::SiteConfig;
use super::fields::{FieldTable, Optional, Place};
use super::findings::{Findings, key_path};
use super::form::{Count, Flag, List, NAME, OrEmpty, Required, Text, Time};
use super::rules::{TOPIC, Template, unknown_placeholder};
use super::spelling::nearest;
use super::table::table;
pub use line::{Line, Parity};
pub use url::BusUrl;

const BUSES_MAX: usize = 32;
/// Of all polls together.
const UNITS_MAX: usize = 1024;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(24 * 3600);

const URL: Text<BusUrl> = Text("a URL", BusUrl::parse, BusUrl::to_string);
const LINE: Text<Line> = Text("a line such as \"9600 8E1\"", Line::parse, Line::to_string);
const ADDRESS: Optional<Count> = Optional(Count(0, 65_535));

table! {
    /// `[bus.NAME]`.
    pub struct Bus {
        /// `tcp://HOST:502`, `rtu:/dev/ttyUSB0` for a serial port, or `rtu+tcp://HOST:PORT` for a converter that passes
        /// bytes on.
        url: BusUrl = BusUrl::Rtu("".into()), Required(URL, url::FORMS);
        /// Speed, data bits, parity and stop bits. A serial port needs it; behind a converter it only tells how long
        /// frames take.
        line: Option<Line> = None, OrEmpty(LINE, "none");
        /// Lets the kernel switch the RS-485 driver of a serial port.
        rs485: bool = false, Flag;
        /// Wait for an answer, beyond its time on the line.
        timeout: Duration = Duration::from_secs(1), Time(Duration::from_millis(10), MINUTE);
        /// Rest between an answer and the next request.
        pause: Duration = Duration::ZERO, Time(Duration::ZERO, MINUTE);
        /// Closes a connection that was idle so long, for a device that has only one. `"0s"`: never.
        idle_close: Duration = Duration::ZERO, Time(Duration::ZERO, DAY);
    }
}

table! {
    /// `[poll.NAME]`.
    pub struct Poll {
        /// The bus of its units.
        bus: String = String::new(), Required(NAME, "the name of a [bus.NAME]");
        /// The addresses of the devices, which all have these fields.
        units: Vec<u8> = Vec::new(), Required(List(Count(0, 255)), "the addresses of the devices, such as [1]");
        /// Time from one turn to the next.
        every: Duration = Duration::from_secs(10), Time(Duration::from_millis(100), DAY);
        /// Topic of a unit's values. It also expands `{bus}`, `{id}` and labels.
        publish: Template = Template::parse("sensors/{poll}/{unit}").expect("it is a topic"), TOPIC;
        /// Longest request. Sixteen coils count as one register.
        registers_max: u16 = 125, Count(1, 125);
        /// The values that are read, by name.
        fields: Fields<Register> = Fields::new(), FieldTable;
    }
}

table! {
    /// Where a field of a poll is. Exactly one address is set.
    pub struct Register {
        /// Address of a coil (function 1), as it is sent, from 0.
        coil: Option<u16> = None, ADDRESS;
        /// Address of a discrete input (function 2).
        discrete: Option<u16> = None, ADDRESS;
        /// Address of the first holding register (function 3).
        holding: Option<u16> = None, ADDRESS;
        /// Address of the first input register (function 4).
        input: Option<u16> = None, ADDRESS;
    }
}

/// A field of a poll.
pub type PollField = Placed<Register>;

/// One of the four tables of a device.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DataTable {
    Coil,
    Discrete,
    Holding,
    Input,
}

impl DataTable {
    /// The key that names an address in it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Coil => "coil",
            Self::Discrete => "discrete",
            Self::Holding => "holding",
            Self::Input => "input",
        }
    }

    /// Whether it holds single bits, and no registers.
    #[must_use]
    pub const fn has_bits(self) -> bool {
        matches!(self, Self::Coil | Self::Discrete)
    }
}

impl Register {
    /// Its table and its address there. A checked configuration has exactly one.
    pub fn addresses(&self) -> impl Iterator<Item = (DataTable, u16)> + use<> {
        let tables = [DataTable::Coil, DataTable::Discrete, DataTable::Holding, DataTable::Input];
        let addresses = [self.coil, self.discrete, self.holding, self.input];
        tables.into_iter().zip(addresses).filter_map(|(table, address)| Some((table, address?)))
    }
}

impl Place for Register {
    const EXAMPLE: &'static str = "{ volts = { input = 0, type = \"f32\" } }";

    fn check(&self, field: &Field) -> Result<(), String> {
        let [(table, address)] = self.addresses().collect::<Vec<_>>()[..] else {
            return Err("needs exactly one of coil, discrete, input and holding".to_owned());
        };
        if table.has_bits() && !field.is_plain() {
            return Err("is one bit, which has no type, order, bit, scale, offset or missing".to_owned());
        }
        if address.checked_add(field.kind.registers() - 1).is_none() {
            return Err("ends beyond the last address, which is 65535".to_owned());
        }
        Ok(())
    }
}

impl Poll {
    /// The topic of one unit, if this poll is `name` in `config`.
    #[must_use]
    pub fn topic(&self, name: &str, unit: u8, config: &SiteConfig, gateway_id: &str) -> String {
        let unit = unit.to_string();
        self.publish.expand(|placeholder, topic| {
            let value = match placeholder {
                "unit" => &unit,
                "poll" => name,
                "bus" => &self.bus,
                "id" => gateway_id,
                label => config.gateway.labels.get(label).map_or("", String::as_str),
            };
            Template::put_level(topic, value);
        })
    }
}

pub(super) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    for (index, (name, bus)) in config.buses.iter().enumerate() {
        if index == BUSES_MAX {
            findings.refuse(
                &key_path(&["bus", name]),
                format!("is one too many: there may be {BUSES_MAX} buses"),
            );
        }
        check_bus(config, name, bus, findings);
    }
    let mut units = 0;
    for (name, poll) in config.polls.iter() {
        if units <= UNITS_MAX && units + poll.units.len() > UNITS_MAX {
            let text = format!("are too many: all polls together may have {UNITS_MAX} units");
            findings.refuse(&key_path(&["poll", name, "units"]), text);
        }
        units += poll.units.len();
        check_units(config, name, poll, findings);
        check_topic(config, name, poll, findings);
        check_fields(name, poll, findings);
    }
}

fn check_bus(config: &SiteConfig, name: &str, bus: &Bus, findings: &mut Findings) {
    let key = |key| key_path(&["bus", name, key]);
    if !findings.is_sound(&key("url")) {
        return;
    }
    let is_serial = bus.url.serial_port().is_some();
    if is_serial && bus.line.is_none() {
        findings.refuse(
            &key("line"),
            "is missing: a serial port wants its speed and parity, such as \"9600 8E1\"",
        );
    }
    if !is_serial && bus.rs485 {
        findings.refuse(&key("rs485"), "is only for a serial port, whose url begins with rtu:");
    }
    let mut earlier = config.buses.iter().take_while(|(other, _)| *other != name);
    if let Some((other, _)) = earlier.find(|(_, other)| other.url == bus.url && bus.url.is_rtu()) {
        findings.refuse(
            &key("url"),
            format!("is that of [bus.{other}] too: a line has one master, so use one bus"),
        );
    }
}

fn check_units(config: &SiteConfig, name: &str, poll: &Poll, findings: &mut Findings) {
    let key = |key| key_path(&["poll", name, key]);
    let mut seen = BTreeSet::new();
    if let Some(unit) = poll.units.iter().find(|unit| !seen.insert(**unit)) {
        findings.refuse(&key("units"), format!("has {unit} twice"));
    }
    let Some((_, bus)) = config.buses.iter().find(|(bus, _)| *bus == poll.bus) else {
        let known: Vec<&str> = config.buses.iter().map(|(name, _)| name).collect();
        let advice = nearest(&poll.bus, &known).map(|meant| format!("; did you mean \"{meant}\"?"));
        return findings
            .refuse(&key("bus"), format!("there is no [bus.{}]{}", poll.bus, advice.unwrap_or_default()));
    };
    let is_rtu = bus.url.is_rtu() && findings.is_sound(&key_path(&["bus", &poll.bus, "url"]));
    if is_rtu && poll.units.contains(&0) {
        findings.refuse(&key("units"), "has 0, which on RTU addresses all devices, and none answers");
    }
}

fn check_topic(config: &SiteConfig, name: &str, poll: &Poll, findings: &mut Findings) {
    let key = key_path(&["poll", name, "publish"]);
    let mut known = vec!["unit", "poll", "bus", "id"];
    known.extend(config.gateway.labels.keys().map(String::as_str));
    if let Some(name) = poll.publish.names().find(|name| !known.contains(name)) {
        findings.refuse(&key, unknown_placeholder(name, &known));
    } else if poll.units.len() > 1 && !poll.publish.uses("unit") {
        findings.refuse(&key, "needs {unit}: the values of several units would share one topic");
    } else if let Err(error) = TopicName::parse(&poll.topic(name, u8::MAX, config, "id")) {
        findings.refuse(&key, format!("makes no topic: {error}"));
    }
}

fn check_fields(name: &str, poll: &Poll, findings: &mut Findings) {
    let key = |key| key_path(&["poll", name, key]);
    if poll.fields.is_empty() {
        findings
            .refuse(&key("fields"), format!("is missing: it wants a table such as {}", Register::EXAMPLE));
    }
    let mut widths = poll.fields.iter().map(|(name, placed)| (name, placed.field.kind.registers()));
    if let Some((field, registers)) = widths.find(|(_, registers)| *registers > poll.registers_max) {
        let text = format!("is less than the {registers} registers of {field}, and a value is never split");
        findings.refuse(&key("registers_max"), text);
    }
}
