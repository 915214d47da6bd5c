//! The sockets and serial ports of Modbus buses: a task for each link that the gateway asks for.

mod link;
mod serial;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::oneshot;

use super::core::Core;
use gatewayd_documents::PollTest;
use gatewayd_modbus::{BusOutput, LinkId, TestId, TestRefused, TestRequest};
use link::{Frame, Link};

/// Carries out what the buses want done.
#[derive(Default)]
pub(super) struct BusLinks {
    links: RefCell<BTreeMap<LinkId, Link>>,
    /// The requests that wait for the result of a test.
    testers: RefCell<BTreeMap<TestId, oneshot::Sender<PollTest>>>,
}

impl BusLinks {
    /// Does the buses' part of a round.
    #[inline]
    pub fn round(&self, core: &Rc<Core>) {
        loop {
            let output = core.gateway_mut().poll_bus_output();
            let Some(output) = output else { return };
            self.carry_out(core, output);
        }
    }

    fn carry_out(&self, core: &Rc<Core>, output: BusOutput) {
        let mut links = self.links.borrow_mut();
        match output {
            BusOutput::Open { link, bus } => drop(links.insert(link, Link::start(core, link, bus))),
            BusOutput::Send { link, frame, expires_at } => {
                if let Some(link) = links.get(&link) {
                    link.send(Frame { bytes: frame, expires_at });
                }
            }
            BusOutput::Close { link } => drop(links.remove(&link)),
            BusOutput::Tested { test, result } => {
                if let Some(tester) = self.testers.borrow_mut().remove(&test) {
                    // The request may have gone away.
                    drop(tester.send(*result));
                }
            }
        }
    }

    /// Begins `poll test`. Returns where its result arrives.
    pub fn test(
        &self,
        core: &Core,
        request: TestRequest<'_>,
    ) -> Result<oneshot::Receiver<PollTest>, TestRefused> {
        let test = core.with_gateway(|gateway, now| {
            gateway.with_buses(now, |buses, context| buses.test(context, request))
        })?;
        let (tester, result) = oneshot::channel();
        self.testers.borrow_mut().insert(test, tester);
        Ok(result)
    }
}
