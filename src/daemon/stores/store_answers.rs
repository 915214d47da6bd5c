//! The task that passes the answers of the store thread to the gateway.

use std::rc::Rc;

use tokio::sync::mpsc;
use tokio::task::yield_now;

use super::store_thread::Answer;
use crate::core::Core;

/// Takes the thread's answers until it has closed the store. Returns whether it closed cleanly.
pub(crate) async fn take_answers(core: Rc<Core>, mut answers: mpsc::Receiver<Answer>) -> bool {
    while let Some(answer) = answers.recv().await {
        core.store().note_answer();
        match answer {
            Answer::Alive => core.store().ping_answered(),
            Answer::Store(answer, lent) => {
                if let Some(lent) = lent {
                    core.store().take(lent);
                }
                core.with_gateway(|gateway, now| answer.deliver(gateway, now));
            }
            Answer::Stalled(persisted) => {
                // A repeat is only recognised while its PUBACK is owed, so the sockets are read first. The runtime
                // polls them during the first pause, and their readers have run after the second.
                yield_now().await;
                yield_now().await;
                core.with_gateway(|gateway, now| gateway.persisted(now, persisted));
            }
            Answer::Closed(Ok(())) => return true,
            Answer::Closed(Err(error)) => {
                tracing::error!(%error, "the store did not close cleanly");
                return false;
            }
        }
    }
    false
}
