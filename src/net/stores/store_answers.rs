//! The task that passes the answers of the store thread to the gateway.

use std::rc::Rc;

use tokio::sync::mpsc;

use super::store_thread::Answer;
use crate::net::core::Core;
use gatewayd_gateway::StoreCondition;

/// Takes the thread's answers until it has closed the store. Returns whether it closed cleanly.
pub(in crate::net) async fn take_answers(core: Rc<Core>, mut answers: mpsc::Receiver<Answer>) -> bool {
    while let Some(answer) = answers.recv().await {
        core.store().note_answer();
        match answer {
            Answer::Alive => core.store().ping_answered(),
            Answer::Persisted(persisted, lent) => {
                if let Some(lent) = lent {
                    core.store().take(lent);
                }
                core.with_gateway(|gateway, now| gateway.persisted(now, persisted));
            }
            Answer::Failing(why) => {
                tracing::error!(%why, "the flash fails; acknowledgements wait");
                core.with_gateway(|gateway, _| gateway.store_condition(StoreCondition::Failing(why)));
            }
            Answer::Recovered => {
                tracing::warn!("the flash works again");
                core.with_gateway(|gateway, _| gateway.store_condition(StoreCondition::Working));
            }
            Answer::Damaged(salvaged) => {
                for damage in &salvaged.damage {
                    tracing::error!(%damage, "the store is damaged and written anew");
                }
                core.with_gateway(|gateway, now| {
                    gateway.store_condition(StoreCondition::Working);
                    gateway.write_anew(now, salvaged);
                });
            }
            Answer::BacklogChanged(changed) => {
                core.with_gateway(|gateway, now| gateway.backlog_changed(now, changed));
            }
            Answer::BacklogRead(rows) => core.with_gateway(|gateway, now| gateway.backlog_read(now, rows)),
            Answer::Closed(Ok(())) => return true,
            Answer::Closed(Err(error)) => {
                tracing::error!(%error, "the store did not close cleanly");
                return false;
            }
        }
    }
    false
}
