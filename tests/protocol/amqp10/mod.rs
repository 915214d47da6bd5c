//! AMQP 1.0 without sockets: what needs a clock, a flash that waits, or much bad input. Conversations that
//! RabbitMQ can hold too are in `transcripts/amqp10`.
#![allow(clippy::unwrap_used, reason = "test code")]

mod client;
mod codec;
mod endpoint;

use std::io::IoSlice;

use gatewayd_base::output::OutputBuffer;
use gatewayd_base::time::{Mono, Now, Wall};
use gatewayd_codec::amqp10::*;
use gatewayd_test_support::frames10::{attach, credit, frame, section, transfer};

const START: Now = Now { mono: Mono(1_000_000), wall: Wall(1_700_000_000_000), wall_trusted: true };

const fn after(seconds: u64) -> Now {
    Now { mono: Mono(START.mono.0 + seconds * 1_000_000), wall: Wall(START.wall.0 + seconds * 1000), ..START }
}

fn waiting(output: &OutputBuffer) -> Vec<u8> {
    let mut slices = [IoSlice::new(&[]); 256];
    output.slices(&mut slices);
    slices.iter().flat_map(|slice| slice.iter().copied()).collect()
}

/// A few words for each frame.
fn summary(mut bytes: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    loop {
        bytes =
            bytes.strip_prefix(&PLAIN_HEADER).or_else(|| bytes.strip_prefix(&SASL_HEADER)).unwrap_or(bytes);
        let Decoded::Frame { frame, consumed } = decode(bytes, usize::MAX).unwrap() else { return lines };
        bytes = &bytes[consumed..];
        lines.push(if frame.body.is_empty() {
            "heartbeat".into()
        } else {
            words(&Performative::decode(frame.body).unwrap().0)
        });
    }
}

fn words(performative: &Performative<'_>) -> String {
    let name = format!("{performative:?}").split('(').next().unwrap().to_lowercase();
    match *performative {
        Performative::Flow(Flow { link_credit: Some(credit), .. }) => format!("credit {credit}"),
        Performative::Flow(flow) => format!("window {}", flow.incoming_window),
        Performative::SaslOutcome(outcome) => format!("outcome {}", outcome.code),
        Performative::Disposition(Disposition { first, last, state, .. }) => {
            format!("{:?} {first}..{}", state.unwrap(), last.unwrap_or(first))
        }
        Performative::Detach(Detach { error: Some(error), .. })
        | Performative::End(End { error: Some(error) })
        | Performative::Close(Close { error: Some(error) }) => {
            format!("{name} {}", error.condition.as_str().unwrap())
        }
        _ => name,
    }
}
