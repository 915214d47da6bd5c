//! A program drives a link of the gateway, or gives the uplinks a link of its own.

use gatewayd::amqp10::codec::{
    Begin, Field, Open, PLAIN_HEADER, Properties, Role, SASL_HEADER, SaslMechanisms, SaslOutcome, Transfer,
    Value, descriptor, put_sasl_frame,
};
use gatewayd::auth::Denials;
use gatewayd::broker::Broker;
use gatewayd::config::Config;
use gatewayd::gateway::broker_policy;
use gatewayd::ids::BatchNumber;
use gatewayd::message::Message;
use gatewayd::time::{Mono, Now, Wall};
use gatewayd::uplink::link::amqp10::Amqp10Link;
use gatewayd::uplink::link::{
    Command, Failure, Link, LinkEvent, LinkSetup, Offer, Outcome, Outgoing, Step, Token, Verdict, Wire,
};
use gatewayd::uplink::{Context, DialEvent, Protocols, UplinkOutput, Uplinks};
use gatewayd_test_support::frames10::{attach, frame, section, transfer};
use gatewayd_test_support::setup::parse_config;

const NOW: Now = Now { mono: Mono(1_000_000), wall: Wall(1_700_000_000_000), wall_trusted: true };

fn config() -> Config {
    let text =
        "[uplink.u]\nurl = 'amqp://cloud.test'\nprotocol = 'amqp10'\naddress = 'a'\ndownlink.queue = 'q'";
    parse_config(text).unwrap().base
}

/// Confirms every message, takes any input for an old command, and writes one byte for each verdict.
#[derive(Debug)]
struct OwnLink;

impl Link for OwnLink {
    fn open(&mut self, _: Now, wire: &mut Wire) {
        wire.tell(LinkEvent::LoggedIn);
        wire.tell(LinkEvent::Ready);
    }

    fn receive(&mut self, now: Now, input: &[u8], wire: &mut Wire) -> Result<usize, Failure> {
        let message = Message::received(now, "valve", input);
        let command = Command { token: Token(1), message, id: None, sent_at: Some(Wall(0)), waited: true };
        wire.tell(LinkEvent::Command(Box::new(command)));
        Ok(input.len())
    }

    fn offer(&mut self, _: Now, token: Token, _: &Outgoing<'_>, wire: &mut Wire) -> Offer {
        wire.tell(LinkEvent::Answered(token, Outcome::Confirmed));
        Offer::Taken
    }

    fn settle(&mut self, _: Now, _: Token, _: Verdict, wire: &mut Wire) {
        wire.output.append(|out| out.push(b'!'));
    }

    fn poll_timeout(&self) -> Option<Mono> {
        None
    }

    fn handle_timeout(&mut self, _: Now, _: &mut Wire) -> Result<(), Failure> {
        Ok(())
    }

    fn close(&mut self, _: &mut Wire) {}
}

fn uplinks() -> Uplinks {
    Uplinks::new("g".to_owned(), Protocols { open_link: |_| Box::new(OwnLink), header: |_, _| None }, 1)
}

#[test]
fn uplinks_run_on_the_link_of_a_program() {
    let config = config();
    let broker = &mut Broker::new(broker_policy(&config, 1 << 28, 0), 1, NOW, BatchNumber(0), 1);
    let context =
        &mut Context { now: NOW, broker, acl: None, denials: &Denials::default(), flash_works: true };
    let mut uplinks = uplinks();
    uplinks.configure(context, &config);
    uplinks.tend(context);
    let dial = loop {
        if let UplinkOutput::Connect { dial, .. } = uplinks.poll_output().unwrap() {
            break dial;
        }
    };

    uplinks.handle(context, dial, DialEvent::Reached(Step::Login));
    for _ in 0..2 {
        uplinks.handle(context, dial, DialEvent::Received(b"open"));
        uplinks.tend(context);
    }
    assert_eq!(uplinks.status(NOW, context.broker)[0].commands["expired"], 2);
    assert_eq!(uplinks.output(dial).unwrap().len(), 2);
}

#[test]
fn a_probe_reports_the_events_of_its_link() {
    let (uplinks, uplink) = (uplinks(), &config().uplinks["u"]);
    for open in [Uplinks::probe, Uplinks::sending_probe] {
        let mut link = open(&uplinks, uplink, &uplink.urls[0]);
        let mut wire = Wire::default();
        link.open(NOW, &mut wire);
        assert_eq!(uplinks.offer_test(NOW, uplink, &mut *link, &mut wire), Offer::Taken);
        let confirmed = LinkEvent::Answered(Token(0), Outcome::Confirmed);
        assert_eq!(wire.events, [LinkEvent::LoggedIn, LinkEvent::Ready, confirmed]);
    }
}

#[test]
fn a_command_that_is_past_its_expiry_time_has_waited_since_1970() {
    let uplink = &config().uplinks["u"];
    let setup =
        LinkSetup { uplink, url: &uplink.urls[0], gateway_id: "g", message_bytes_max: 999, is_probe: false };
    let mut link = Amqp10Link::new(setup, |message| message.properties[..].into());
    let mut wire = Wire::default();
    link.open(NOW, &mut wire);

    let mut input = SASL_HEADER.to_vec();
    put_sasl_frame(&mut input, &SaslMechanisms { mechanisms: Value::symbol("ANONYMOUS") });
    put_sasl_frame(&mut input, &SaslOutcome::default());
    input.extend([PLAIN_HEADER.into(), frame(&Open::default()), frame(&Begin::default())].concat());
    link.receive(NOW, &input, &mut wire).unwrap();
    let attaches = [attach("g.u-1", 7, Role::Sender, ""), attach("g.u-2", 8, Role::Receiver, "")];
    link.receive(NOW, &attaches.concat(), &mut wire).unwrap();

    for (id, left_ms, sent_at) in [(0, 1, None), (1, 0, Some(Wall(0)))] {
        let absolute_expiry_time = Value::Timestamp(NOW.wall.0.cast_signed() + left_ms);
        let mut message = Vec::new();
        Properties { absolute_expiry_time, ..Properties::default() }.write(&mut message);
        message.extend(section(descriptor::DATA, Value::Binary(b"open")));
        let head = Transfer { handle: 7, delivery_id: Some(id), ..Transfer::default() };
        link.receive(NOW, &transfer(&head, &message), &mut wire).unwrap();

        let Some(LinkEvent::Command(command)) = wire.events.pop_back() else { panic!("no command") };
        assert_eq!(command.sent_at, sent_at);
    }
}
