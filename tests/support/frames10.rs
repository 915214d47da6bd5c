//! Frames of AMQP 1.0 on channel 0, for test clients.

use gatewayd_codec::amqp10::{
    Attach, Encoded, Field, Flow, Role, Source, Target, Transfer, Value, put_frame, put_transfer_head,
};

pub fn frame<'a>(performative: &impl Field<'a>) -> Vec<u8> {
    let mut out = Vec::new();
    put_frame(&mut out, 0, performative);
    out
}

pub fn transfer(transfer: &Transfer<'_>, payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_transfer_head(&mut out, 0, transfer, payload.len(), usize::MAX);
    [&out, payload].concat()
}

pub fn section(code: u64, value: Value<'_>) -> Vec<u8> {
    let mut described = vec![0];
    Value::Ulong(code).put(&mut described);
    value.put(&mut described);
    described
}

pub fn attach(name: &str, handle: u32, role: Role, address: &str) -> Vec<u8> {
    let capabilities = Value::symbol("topic");
    let source = Encoded::of(&Source { address: Some(address), capabilities, ..Source::default() });
    let target = Encoded::of(&Target { address: Some(address), capabilities, ..Target::default() });
    frame(&Attach { name, handle, role, source: source.value(), target: target.value(), ..Attach::default() })
}

pub fn credit(handle: u32, credit: u32) -> Vec<u8> {
    frame(&Flow {
        incoming_window: 1 << 20,
        handle: Some(handle),
        link_credit: Some(credit),
        ..Flow::default()
    })
}
