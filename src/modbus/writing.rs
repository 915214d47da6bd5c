//! The calls by which a set-point writes a register. No other call can make a write leave.

use gatewayd_base::write::{WriteEvent, WriteId};
use gatewayd_ingest::binary::Scalar;

use crate::bus::Bus;
use crate::poll::{Poll, Unit};
use crate::write::{RegisterWrite, Write};
use crate::{Buses, Context};

impl Buses {
    /// The index of the endpoint, the poll and the unit that a field on a topic comes from. The configuration's checks
    /// have made sure that a set-point has only one.
    fn source_of(&self, order: RegisterWrite<'_>) -> Result<(usize, &Poll, &Unit), String> {
        for (index, bus) in self.buses.iter().enumerate() {
            for poll in bus.polls.iter().filter(|poll| poll.config.fields.contains_key(order.field)) {
                if let Some(unit) = poll.units.iter().find(|unit| *unit.topic == *order.topic) {
                    return Ok((index, poll, unit));
                }
            }
        }
        Err(format!("no poll reads {} for {}", order.field, order.topic))
    }

    fn plan_write(&self, id: WriteId, order: RegisterWrite<'_>) -> Result<(usize, Write), String> {
        let (index, poll, unit) = self.source_of(order)?;
        if unit.address == 0 && self.buses[index].master.config.has_serial_line() {
            return Err("on a serial line, unit 0 addresses all devices".to_owned());
        }
        Ok((index, Write::new(id, poll, unit, order)?))
    }

    /// The name of the poll that reads what `order` writes.
    #[must_use]
    pub fn poll_of(&self, order: RegisterWrite<'_>) -> Option<&str> {
        self.source_of(order).ok().map(|(_, poll, _)| poll.name.as_str())
    }

    /// The request that would be sent, in words and bytes.
    ///
    /// # Errors
    /// Why the value cannot be written.
    pub fn describe_write(&self, order: RegisterWrite<'_>) -> Result<String, String> {
        let (index, write) = self.plan_write(WriteId(0), order)?;
        Ok(write.describe(self.buses[index].master.framing()))
    }

    /// Reads the register. [`WriteEvent::Ready`] then asks for [`Buses::release_write`].
    ///
    /// # Errors
    /// Why the value cannot be written.
    pub fn begin_write(
        &mut self,
        context: Context,
        id: WriteId,
        order: RegisterWrite<'_>,
    ) -> Result<(), String> {
        let (index, write) = self.plan_write(id, order)?;
        self.buses[index].writes.push(write);
        self.buses[index].advance(context, &mut self.outbox);
        Ok(())
    }

    /// Lets the write leave.
    pub fn release_write(&mut self, context: Context, id: WriteId) {
        for bus in &mut self.buses {
            if let Some(write) = bus.writes.get_mut(id) {
                write.release();
                return bus.advance(context, &mut self.outbox);
            }
        }
    }

    /// Reads a written register once more. Returns whether the write is still known.
    pub fn read_back_write(&mut self, context: Context, id: WriteId) -> bool {
        for bus in &mut self.buses {
            if let Some(write) = bus.writes.get_mut(id) {
                write.read_back();
                bus.advance(context, &mut self.outbox);
                return true;
            }
        }
        false
    }

    /// Has the polls publish the values of a written device.
    pub fn poll_after_write(&mut self, id: WriteId) {
        if let Some(bus) = self.bus_of_write(id) {
            bus.poll_after_write(id);
        }
    }

    /// Forgets a write that needs no further read.
    pub fn close_write(&mut self, id: WriteId) {
        if let Some(bus) = self.bus_of_write(id) {
            bus.remove_write(id);
        }
    }

    fn bus_of_write(&mut self, id: WriteId) -> Option<&mut Bus> {
        let index = self.buses.iter_mut().position(|bus| bus.writes.get_mut(id).is_some())?;
        self.buses.get_mut(index)
    }

    /// Whether a write still waits for its first request.
    pub fn is_write_queued(&mut self, id: WriteId) -> bool {
        self.buses.iter_mut().any(|bus| bus.writes.get_mut(id).is_some_and(|write| !write.has_begun))
    }

    /// Forgets a write unless it has left or ended. Returns whether it did.
    pub fn cancel_write(&mut self, id: WriteId) -> bool {
        self.buses.iter_mut().any(|bus| bus.cancel_write(id))
    }

    pub fn poll_write_event(&mut self) -> Option<(WriteId, WriteEvent<Scalar>)> {
        self.outbox.write_events.pop_front()
    }
}
