//! The HTTP connections of listeners. Each keeps the claim of its request for as long as the answer lasts, so that a
//! reload or a ban can judge it again.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll};

use hyper::body::{Body, Frame, SizeHint};
use rustls::pki_types::CertificateDer;

use super::access::Claim;
use crate::net::core::Core;
use crate::net::guard::audit::{Actor, Event};
use crate::net::guard::lobby::{Phase, Place};
use crate::net::socket::listeners::Active;

/// One connection.
pub(in crate::net) struct Visitor {
    /// Its listener as it was when the connection came.
    pub entered_by: Rc<Active>,
    pub peer: String,
    /// The user name that its certificate proves.
    pub certified_user: Option<String>,
    pub place: Place,
    chain: Vec<CertificateDer<'static>>,
    claim: RefCell<Option<Claim>>,
}

impl Visitor {
    pub fn new(
        entered_by: Rc<Active>,
        peer: String,
        (chain, certified_user): (Vec<CertificateDer<'static>>, Option<String>),
        place: Place,
    ) -> Rc<Self> {
        Rc::new(Self { entered_by, peer, certified_user, place, chain, claim: RefCell::new(None) })
    }

    pub fn actor<'a>(&'a self, user: Option<&'a str>) -> Actor<'a> {
        Actor::at(Some(&self.entered_by), &self.peer, user)
    }

    /// A request was let in.
    pub(super) fn admit(self: &Rc<Self>, claim: Claim) -> Admission {
        self.claim.replace(Some(claim));
        self.place.set_phase(Phase::Busy);
        Admission(Rc::clone(self))
    }

    fn may_stay(&self, core: &Core) -> bool {
        let listener = core.guard.listener(self.entered_by.index);
        listener.is_some_and(|listener| self.entered_by.passes_on(Some(&listener), &self.chain))
            && self.claim.borrow().as_ref().is_none_or(|claim| claim.still_holds(core, self))
    }
}

/// All of them.
#[derive(Default)]
pub(in crate::net) struct Visitors(RefCell<Vec<Weak<Visitor>>>);

impl Visitors {
    pub fn add(&self, visitor: &Rc<Visitor>) {
        let mut visitors = self.0.borrow_mut();
        visitors.retain(|visitor| visitor.strong_count() > 0);
        visitors.push(Rc::downgrade(visitor));
    }

    /// Ends the connections that would not be let in now. Answers how many.
    pub fn review(&self, core: &Core) -> usize {
        let visitors = self.0.borrow();
        let distrusted: Vec<_> =
            visitors.iter().filter_map(Weak::upgrade).filter(|one| !one.may_stay(core)).collect();
        for visitor in &distrusted {
            let user =
                visitor.claim.take().and_then(|claim| claim.user).or_else(|| visitor.certified_user.clone());
            core.guard.record_traffic(
                Event::Disconnected,
                visitor.actor(user.as_deref()),
                &"access was revoked",
            );
            visitor.place.end();
        }
        distrusted.len()
    }
}

/// A request from its admission to the end of its answer.
pub(super) struct Admission(Rc<Visitor>);

impl Drop for Admission {
    fn drop(&mut self) {
        self.0.claim.take();
        self.0.place.set_phase(Phase::Idle);
    }
}

/// The body of an answer, which holds its request's admission.
pub(super) struct AdmittedBody<B> {
    pub body: B,
    pub _admission: Option<Admission>,
}

impl<B: Body + Unpin> Body for AdmittedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
