//! Serves a client that is refused: reads until its protocol allows an answer, sends the reason, and closes.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::layers::Layers;
use super::stream::Stream;
use crate::guard::socket_pool::{Phase, SlotPermit};
use gatewayd_gateway::Refusal;

/// The time that a client gets to send its first packet and to read the answer.
const TIMEOUT: Duration = Duration::from_secs(5);
const READ_BYTES: usize = 1024;

/// Tells the client why it gets no connection.
pub(crate) async fn tell(stream: Stream, layers: Option<Box<Layers>>, refusal: Refusal, slot: SlotPermit) {
    // A client that is too slow is closed all the same.
    drop(slot.run_until_evicted(timeout(TIMEOUT, answer_and_close(stream, layers, refusal, &slot))).await);
}

async fn answer_and_close(
    mut stream: Stream,
    mut layers: Option<Box<Layers>>,
    refusal: Refusal,
    slot: &SlotPermit,
) -> io::Result<()> {
    let mut input = Vec::new();
    let mut read = Vec::with_capacity(READ_BYTES);
    let mut sent_bytes = 0;
    loop {
        // The first pass takes what came right behind a TLS handshake.
        match &mut layers {
            Some(layers) => drop(layers.receive(&mut read, &mut |bytes| input.extend_from_slice(bytes))?),
            None => input.extend_from_slice(&read),
        }
        let mut answer = Vec::new();
        let is_over = refusal.answer(&input, &mut answer);
        send(&mut stream, layers.as_deref_mut(), answer.get(sent_bytes..).unwrap_or_default()).await?;
        sent_bytes = answer.len();
        read.clear();
        if is_over {
            break;
        }
        let count = stream.read_buf(&mut read).await?;
        if count == 0 {
            break;
        }
    }
    slot.set_phase(Phase::Answered);
    // Closing with unread input would reset the connection, and the answer with it.
    stream.shut_down_write();
    while stream.read_buf(&mut read).await? > 0 {
        read.clear();
    }
    Ok(())
}

async fn send(stream: &mut Stream, layers: Option<&mut Layers>, bytes: &[u8]) -> io::Result<()> {
    let Some(layers) = layers else { return stream.write_all(bytes).await };
    layers.send(&[IoSlice::new(bytes)])?;
    while !layers.flush(stream)? {
        poll_fn(|cx| stream.poll_write_ready(cx)).await?;
    }
    Ok(())
}
