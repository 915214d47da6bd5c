//! Keeps one session with the server, and opens a new one when it is needed and the back-off allows.

use std::time::Duration;

use tokio::time::Instant;

use crate::failure::Failure;
use crate::session::Session;
use crate::settings::Access;
use crate::{endpoint, stdio};

pub struct Link {
    pub access: Access,
    session: Option<Session>,
    last_used: Instant,
    /// When to try again, and the failure to report until then.
    retry: Option<(Instant, Failure)>,
    backoff: Duration,
}

impl Link {
    pub fn new(access: Access) -> Self {
        Self { access, session: None, last_used: Instant::now(), retry: None, backoff: BACKOFF_MIN }
    }

    pub async fn session(&mut self) -> Result<&mut Session, Failure> {
        let session = match self.session.take().filter(|session| session.channel.is_open()) {
            Some(session) => session,
            None => self.connect().await?,
        };
        self.last_used = Instant::now();
        Ok(self.session.insert(session))
    }

    pub async fn keep_alive(&mut self) {
        self.last_used = Instant::now();
        if let Some(session) = &mut self.session
            && session.refresh_namespaces().await.is_err()
        {
            self.close().await;
        }
    }

    pub async fn close(&mut self) {
        if let Some(session) = self.session.take() {
            session.close().await;
        }
    }

    pub fn keep_alive_at(&self) -> Option<Instant> {
        self.session.as_ref().map(|session| self.last_used + session.idle_max())
    }

    async fn connect(&mut self) -> Result<Session, Failure> {
        if let Some((_, failure)) = self.retry.as_ref().filter(|(at, _)| Instant::now() < *at) {
            return Err(failure.clone());
        }

        let opened = self.open().await;
        match &opened {
            Ok(_) => self.backoff = BACKOFF_MIN,
            Err(failure) => {
                let wait = if failure.is_refused_login() { LOGIN_BACKOFF } else { self.backoff };
                self.retry = Some((Instant::now() + wait, failure.clone()));
                self.backoff = BACKOFF_MAX.min(2 * self.backoff);
            }
        }
        opened
    }

    async fn open(&self) -> Result<Session, Failure> {
        let target = &self.access.target;
        let endpoint = endpoint::discover(target).await?;
        let session = Session::open(&self.access, &endpoint).await?;
        stdio::log(&format!(
            "{}: connected, security: {}",
            target.host_and_port,
            endpoint::describe(&endpoint)
        ));
        Ok(session)
    }
}

const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(10);
/// A server may lock an account whose password is wrong too often.
const LOGIN_BACKOFF: Duration = Duration::from_secs(60);
