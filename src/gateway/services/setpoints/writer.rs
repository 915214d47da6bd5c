//! A way to write to a device. The checks, records and results of commands are the same for all.

use std::rc::Rc;
use std::time::Duration;

use gatewayd_base::write::{WriteEvent, WriteId, WriteTerms};
use gatewayd_config::setpoints::Setpoint;
use gatewayd_drivers::{DriverWrite, Drivers};
use gatewayd_ingest::binary::Scalar;
use gatewayd_modbus::{Buses, RegisterWrite};

use crate::services::ServiceContext;

/// A permitted value for one device.
#[derive(Clone, Debug)]
pub(super) struct Order {
    pub setpoint: Rc<Setpoint>,
    /// Such as `supply/3`.
    pub name: String,
    /// The topic on which the device reports.
    pub topic: String,
    pub value: Scalar,
    pub terms: WriteTerms,
}

impl Order {
    pub fn for_register(&self) -> RegisterWrite<'_> {
        let Self { setpoint, topic, value, terms, .. } = self;
        RegisterWrite { topic, field: &setpoint.field, value, function: setpoint.function, terms: *terms }
    }

    fn for_driver(&self) -> DriverWrite<'_> {
        let Self { setpoint, topic, value, terms, .. } = self;
        let driver = setpoint.driver.as_deref().unwrap_or_default();
        DriverWrite { driver, topic, field: &setpoint.field, value, terms: *terms }
    }
}

/// A write leaves at most once, and only after `release`. It ends with a successful `cancel`, or with exactly one
/// [`WriteEvent::Ended`]. An error says why nothing can be written.
pub(super) trait Writer {
    /// What would be sent.
    fn describe(&self, order: &Order) -> Result<String, String>;

    /// Checks that the device is there, and then reports [`WriteEvent::Ready`].
    fn begin(&mut self, context: &mut ServiceContext<'_>, id: WriteId, order: &Order) -> Result<(), String>;

    fn release(&mut self, context: &mut ServiceContext<'_>, id: WriteId);

    /// Shortens the time that the device has to show the value, which counts from the write.
    fn limit_verify(&mut self, id: WriteId, verify_max: Duration);

    /// Whether no work has been spent on a write yet.
    fn is_queued(&mut self, id: WriteId) -> bool;

    /// Forgets a write unless it has left or ended. Returns whether it did.
    fn cancel(&mut self, id: WriteId) -> bool;

    fn next_event(&mut self) -> Option<(WriteId, WriteEvent<Scalar>)>;
}

impl Writer for Buses {
    fn describe(&self, order: &Order) -> Result<String, String> {
        self.describe_write(order.for_register())
    }

    fn begin(&mut self, context: &mut ServiceContext<'_>, id: WriteId, order: &Order) -> Result<(), String> {
        self.begin_write(context.for_polling(), id, order.for_register())
    }

    fn release(&mut self, context: &mut ServiceContext<'_>, id: WriteId) {
        self.release_write(context.for_polling(), id);
    }

    fn limit_verify(&mut self, id: WriteId, verify_max: Duration) {
        self.limit_write_verify(id, verify_max);
    }

    fn is_queued(&mut self, id: WriteId) -> bool {
        self.is_write_queued(id)
    }

    fn cancel(&mut self, id: WriteId) -> bool {
        self.cancel_write(id)
    }

    fn next_event(&mut self) -> Option<(WriteId, WriteEvent<Scalar>)> {
        self.poll_write_event()
    }
}

impl Writer for Drivers {
    fn describe(&self, order: &Order) -> Result<String, String> {
        self.describe_write(order.for_driver())
    }

    fn begin(&mut self, _: &mut ServiceContext<'_>, id: WriteId, order: &Order) -> Result<(), String> {
        self.begin_write(id, order.for_driver())
    }

    fn release(&mut self, context: &mut ServiceContext<'_>, id: WriteId) {
        self.release_write(context.for_polling(), id);
    }

    fn limit_verify(&mut self, id: WriteId, verify_max: Duration) {
        self.limit_write_verify(id, verify_max);
    }

    fn is_queued(&mut self, _: WriteId) -> bool {
        false
    }

    fn cancel(&mut self, id: WriteId) -> bool {
        self.cancel_write(id)
    }

    fn next_event(&mut self) -> Option<(WriteId, WriteEvent<Scalar>)> {
        self.poll_write_event()
    }
}
