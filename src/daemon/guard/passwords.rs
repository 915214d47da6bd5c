//! Password checks of all protocols. Two threads compute the slow hashes, and logins wait for them in a fair
//! queue.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use super::audit::{Actor, Event};
use super::events;
use super::fair_queue::{FAILURE_COST, FairQueue};
use super::socket_pool::SlotPermit;
use crate::core::Core;
use crate::socket::active_listener::ActiveListener;
use crate::socket::handshake::{lower_priority, yield_processor};
use crate::spawn::spawn_local;
use gatewayd_auth::{Challenge, Login};
use gatewayd_base::ids::ConnectionId;
use gatewayd_gateway::LoginCheck;

const WORKERS: usize = 2;

/// Who waits for the verdict on a password.
pub(crate) enum Requester {
    /// An MQTT or AMQP connection.
    Connection(ConnectionId),
    HttpRequest {
        listener: Rc<ActiveListener>,
        /// The connection's slot stays taken while its check waits, even if the client hangs up.
        _slot: Rc<SlotPermit>,
        verdict: oneshot::Sender<bool>,
    },
}

/// A login that waits for its password to be checked.
struct Check {
    requester: Requester,
    user: Box<str>,
    peer: Box<str>,
    client: Box<str>,
    password: Box<[u8]>,
}

/// A password for a worker thread to hash and compare.
struct HashJob {
    challenge: Challenge,
    password: Box<[u8]>,
    verdict: oneshot::Sender<bool>,
}

/// The queue of logins that wait for a password check, and the tasks that feed it to the worker threads.
pub(crate) struct Passwords {
    core: Rc<Core>,
    queue: RefCell<FairQueue<Check>>,
    has_work: Notify,
    /// How long the last hash took.
    hash_time: Cell<Duration>,
}

impl Passwords {
    /// Starts the worker threads, each with a task on the core thread that feeds it.
    pub fn start(core: &Rc<Core>) -> io::Result<Rc<Self>> {
        let passwords = Rc::new(Self {
            core: Rc::clone(core),
            queue: RefCell::default(),
            has_work: Notify::new(),
            hash_time: Cell::default(),
        });
        for _ in 0..WORKERS {
            let (worker, jobs) = mpsc::channel();
            thread::Builder::new().name("worker".into()).spawn(move || {
                lower_priority();
                for HashJob { challenge, password, verdict } in jobs {
                    // Sending fails only when the gateway is stopping.
                    let _stopping = verdict.send(challenge.verify(&password));
                    yield_processor();
                }
            })?;
            spawn_local(Rc::clone(&passwords).feed(worker));
        }
        Ok(passwords)
    }

    /// Queues the password of an MQTT or AMQP connection. The gateway gets the verdict.
    pub fn check_connection(&self, id: ConnectionId, password: Box<[u8]>) {
        if let Some(info) = self.core.gateway().connection_info(id) {
            self.check(Requester::Connection(id), info.login(), password);
        }
    }

    /// Queues a password. `requester` gets the verdict.
    pub fn check(&self, requester: Requester, login: Login<'_>, password: Box<[u8]>) {
        let mut queue = self.queue.borrow_mut();
        queue.prune(|check| check.is_awaited(&self.core));
        let check = Check {
            requester,
            user: login.user.into(),
            peer: login.peer.into(),
            client: login.client.into(),
            password,
        };
        queue.push(login, check);
        self.has_work.notify_one();
    }

    async fn feed(self: Rc<Self>, worker: mpsc::Sender<HashJob>) {
        loop {
            let next = self.queue.borrow_mut().pop();
            let Some((accounts, check)) = next else {
                self.has_work.notified().await;
                continue;
            };
            if check.is_awaited(&self.core) {
                let is_genuine = self.decide(&worker, check).await;
                if !is_genuine {
                    accounts.charge(FAILURE_COST);
                }
            }
            yield_now().await;
        }
    }

    /// Finds the verdict on a password and has it delivered. Returns whether the password is genuine.
    async fn decide(&self, worker: &mpsc::Sender<HashJob>, check: Check) -> bool {
        let others_wait = !self.queue.borrow().is_empty();
        let is_genuine = match check.ask_gateway(&self.core) {
            LoginCheck::Known => true,
            LoginCheck::Refused(_) => false,
            LoginCheck::Verify(challenge) if others_wait && !challenge.can_succeed() => {
                // An unknown user is refused after the time of a hash, but does not occupy a worker.
                let core = Rc::clone(&self.core);
                let hash_time = self.hash_time.get();
                spawn_local(async move {
                    sleep(hash_time).await;
                    check.deliver(&core, false);
                });
                return false;
            }
            LoginCheck::Verify(challenge) => {
                let matches = self.hash(worker, challenge.clone(), check.password.clone()).await;
                // A new password, a ban or a lockout may have come meanwhile.
                match check.ask_gateway(&self.core) {
                    LoginCheck::Known => true,
                    LoginCheck::Verify(current) => matches && current == challenge,
                    LoginCheck::Refused(_) => false,
                }
            }
        };
        check.deliver(&self.core, is_genuine);
        is_genuine
    }

    /// Has a worker hash the password. Returns whether it matches the challenge.
    async fn hash(&self, worker: &mpsc::Sender<HashJob>, challenge: Challenge, password: Box<[u8]>) -> bool {
        let began = Instant::now();
        let (verdict, hashed) = oneshot::channel();
        drop(worker.send(HashJob { challenge, password, verdict }));
        let matches = hashed.await.unwrap_or(false);
        self.hash_time.set(began.elapsed());
        matches
    }
}

impl Check {
    fn ask_gateway(&self, core: &Core) -> LoginCheck {
        let login = Login { user: &self.user, peer: &self.peer, client: &self.client };
        core.gateway().password_challenge(core.now(), login, &self.password)
    }

    fn is_awaited(&self, core: &Core) -> bool {
        match &self.requester {
            Requester::Connection(id) => core.gateway().connection_info(*id).is_some(),
            Requester::HttpRequest { verdict, .. } => !verdict.is_closed(),
        }
    }

    fn deliver(self, core: &Core, is_genuine: bool) {
        match self.requester {
            Requester::Connection(id) => {
                core.with_gateway(|gateway, now| gateway.verified(now, id, is_genuine, &self.password));
                events::record_denials(core, Some(id));
            }
            Requester::HttpRequest { listener, verdict, .. } => {
                let login = Login { user: &self.user, peer: &self.peer, client: &self.client };
                let is_locked_out =
                    core.gateway_mut().password_checked(core.now(), login, &self.password, is_genuine);
                if is_locked_out {
                    let actor = Actor::at(Some(&listener), login.peer, Some(login.user));
                    core.guard().audit.record(Event::LockedOut, actor, &"");
                }
                // Sending fails only when the client has hung up.
                let _gone = verdict.send(is_genuine);
            }
        }
    }
}
