//! Receives the bodies of requests, and bounds the memory that they take.
//!
//! A small body is bounded by the number of connections. A larger one needs one of a few permits, of which each
//! user has a share. So a client whose body is late delays only its own user's large requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::body::{Bytes, Incoming};
use tokio::io::{AsyncRead, copy, sink};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout, timeout_at};

/// The time within which a body must arrive. The wait for a permit does not count.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the body of a refused request is read.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Bytes of a body that needs no permit.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// Larger bodies in memory, and those of one user or anonymous address. Further requests wait.
const LARGE_MAX: usize = 8;
const LARGE_SHARE: usize = 2;

/// Why a body was not received.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BodyError {
    TooLarge,
    BrokeOff,
    Late,
}

/// Counts a body among those in memory until it is dropped.
#[derive(Debug)]
pub(super) struct BodyPermit<'a> {
    _share: OwnedSemaphorePermit,
    _common: SemaphorePermit<'a>,
}

/// The permits for large bodies.
#[derive(Debug)]
pub(super) struct RequestBodies {
    common: Semaphore,
    shares: RefCell<BTreeMap<Box<str>, Weak<Semaphore>>>,
}

impl RequestBodies {
    pub fn new() -> Self {
        Self { common: Semaphore::new(LARGE_MAX), shares: RefCell::default() }
    }

    /// Reads a body of at most `bytes_max`, which counts against `holder`.
    pub async fn receive(
        &self,
        holder: &str,
        mut body: Incoming,
        bytes_max: usize,
    ) -> Result<(Bytes, Option<BodyPermit<'_>>), BodyError> {
        let mut deadline = Instant::now() + BODY_TIMEOUT;
        let mut bytes = Vec::new();
        let mut permit = None;
        while let Some(frame) = timeout_at(deadline, body.frame()).await.map_err(|_| BodyError::Late)? {
            let data = frame.map_err(|_| BodyError::BrokeOff)?.into_data().unwrap_or_default();
            let length = bytes.len() + data.len();
            if length > bytes_max {
                return Err(BodyError::TooLarge);
            }
            if length > SMALL_BYTES_MAX && permit.is_none() {
                let began = Instant::now();
                permit = Some(self.acquire(holder).await.ok_or(BodyError::BrokeOff)?);
                deadline += began.elapsed();
            }
            bytes.extend_from_slice(&data);
        }
        Ok((bytes.into(), permit))
    }

    async fn acquire(&self, holder: &str) -> Option<BodyPermit<'_>> {
        let share = self.share_of(holder).acquire_owned().await.ok()?;
        let common = self.common.acquire().await.ok()?;
        Some(BodyPermit { _share: share, _common: common })
    }

    fn share_of(&self, holder: &str) -> Arc<Semaphore> {
        let mut shares = self.shares.borrow_mut();
        shares.retain(|_, share| share.strong_count() > 0);
        shares.get(holder).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(Semaphore::new(LARGE_SHARE));
            shares.insert(holder.into(), Arc::downgrade(&share));
            share
        })
    }
}

/// Reads the body of a refused request without keeping it, so that its connection can serve the next one.
pub(super) async fn discard(mut body: Incoming) {
    let reading = async { while let Some(Ok(_)) = body.frame().await {} };
    timeout(DISCARD_TIMEOUT, reading).await.unwrap_or_default();
}

/// Reads on from a connection that has ended with a refusal. A client that is still sending when its connection closes
/// would see a reset instead, and try the same request for ever (RFC 9112 section 9.6).
pub(super) async fn linger(stream: &mut (impl AsyncRead + Unpin)) {
    drop(timeout(DISCARD_TIMEOUT, copy(stream, &mut sink())).await);
}
