//! The state that all tasks of the core thread share: the gateway, the clock and the handles of the other
//! threads.
//!
//! `Core` knows none of the tasks that use it. A task that has changed the gateway asks for a round, and
//! `rounds` then carries out what the gateway wants done.

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::futures::Notified;
use tokio::sync::{Notify, oneshot};
use tokio::time::timeout;

use super::guard::Guard;
use super::stores::series_thread::SeriesThread;
use super::stores::store_thread::StoreThread;
use gatewayd_base::limits;
use gatewayd_base::time::Now;
use gatewayd_gateway::{Gateway, ServiceContext, Services, Ticket};
use gatewayd_host::clock::Clock;

/// The longest time for which an HTTP request waits until its change is on flash.
const KEPT_TIMEOUT: Duration = Duration::from_secs(15);

/// The gateway and what every task needs to drive it. No borrow that it hands out may be held across an
/// await.
pub(super) struct Core {
    gateway: RefCell<Gateway>,
    clock: Cell<Clock>,
    /// The one buffer into which all sockets are read, so that an idle connection owns none.
    read_buffer: RefCell<Box<[u8]>>,
    store: StoreThread,
    series: SeriesThread,
    guard: Guard,
    /// HTTP requests that wait until their change is on flash.
    flash_waiters: RefCell<HashMap<Ticket, oneshot::Sender<()>>>,
    round_request: Notify,
    /// The start is over, and this is the daemon and no verb that works on its folder.
    is_serving: Cell<bool>,
    is_stopping: Cell<bool>,
    stop_begun: Notify,
}

impl Core {
    pub fn new(
        gateway: Gateway,
        clock: Clock,
        store: StoreThread,
        series: SeriesThread,
        guard: Guard,
    ) -> Rc<Self> {
        Rc::new(Self {
            gateway: RefCell::new(gateway),
            clock: Cell::new(clock),
            read_buffer: RefCell::new(vec![0; limits::READ_BYTES_MAX].into()),
            store,
            series,
            guard,
            flash_waiters: RefCell::default(),
            round_request: Notify::new(),
            is_serving: Cell::new(false),
            is_stopping: Cell::new(false),
            stop_begun: Notify::new(),
        })
    }

    /// Notes that the listeners are open and the settings in force.
    pub fn begin_serving(&self) {
        self.is_serving.set(true);
    }

    pub const fn is_serving(&self) -> bool {
        self.is_serving.get()
    }

    /// From now on no work is taken from clients, who could otherwise keep the last batch from being the last.
    pub fn begin_stopping(&self) {
        self.is_stopping.set(true);
        self.stop_begun.notify_waiters();
    }

    /// Completes when a stop has begun.
    pub async fn stopping(&self) {
        if !self.is_stopping() {
            self.stop_begun.notified().await;
        }
    }

    pub const fn is_stopping(&self) -> bool {
        self.is_stopping.get()
    }

    /// Borrows the gateway for reading.
    #[inline]
    #[track_caller]
    pub fn gateway(&self) -> Ref<'_, Gateway> {
        self.gateway.borrow()
    }

    /// Borrows the gateway without asking for a round. Use [`Self::with_gateway`] for a change that has
    /// output.
    #[inline]
    #[track_caller]
    pub fn gateway_mut(&self) -> RefMut<'_, Gateway> {
        self.gateway.borrow_mut()
    }

    /// Changes the gateway at the present time, and asks for the round that carries out the consequences.
    #[track_caller]
    pub fn with_gateway<T>(&self, change: impl FnOnce(&mut Gateway, Now) -> T) -> T {
        let result = change(&mut self.gateway_mut(), self.now());
        self.request_round();
        result
    }

    /// [`Self::with_gateway`] for a call of a service.
    #[track_caller]
    pub fn with_services<T>(&self, call: impl FnOnce(&mut Services, &mut ServiceContext<'_>) -> T) -> T {
        self.with_gateway(|gateway, now| gateway.with_services(now, call))
    }

    /// Asks for a round, which runs after the tasks that are ready now.
    #[inline]
    pub fn request_round(&self) {
        self.round_request.notify_one();
    }

    /// Completes when a round has been asked for.
    pub fn round_requested(&self) -> Notified<'_> {
        self.round_request.notified()
    }

    #[inline]
    pub fn now(&self) -> Now {
        self.clock().now()
    }

    #[inline]
    pub const fn clock(&self) -> Clock {
        self.clock.get()
    }

    /// Asks the system again whether the wall clock can be trusted.
    pub fn refresh_clock_trust(&self) {
        let mut clock = self.clock();
        clock.look_for_trust();
        self.clock.set(clock);
        if clock.now().wall_trusted {
            self.request_round();
        }
    }

    #[inline]
    pub fn read_buffer(&self) -> RefMut<'_, Box<[u8]>> {
        self.read_buffer.borrow_mut()
    }

    pub const fn store(&self) -> &StoreThread {
        &self.store
    }

    pub const fn series(&self) -> &SeriesThread {
        &self.series
    }

    pub const fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Waits until the change that `ticket` names is on flash. Returns false when that takes too long.
    pub async fn wait_kept(&self, ticket: Ticket) -> bool {
        let (sender, kept) = oneshot::channel();
        self.flash_waiters.borrow_mut().insert(ticket, sender);
        // The output that names the ticket is taken in this round or in a later one.
        self.request_round();
        let is_kept = timeout(KEPT_TIMEOUT, kept).await.is_ok();
        self.flash_waiters.borrow_mut().remove(&ticket);
        is_kept
    }

    /// Wakes the request that waits in [`Self::wait_kept`] for `ticket`.
    pub fn notify_kept(&self, ticket: Ticket) {
        let Some(waiter) = self.flash_waiters.borrow_mut().remove(&ticket) else { return };
        if waiter.send(()).is_err() {
            tracing::debug!("the request that waited for the flash has gone away");
        }
    }
}
