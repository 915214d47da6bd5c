//! What the HTTP handlers share: the core, the parts of the daemon that they call, and the limits of
//! requests.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use super::compression::Compressors;
use super::connections::HttpConnections;
use super::devices::TileFaults;
use super::error::ApiError;
use super::followers::Followers;
use super::limits::RequestLimits;
use super::request_body::RequestBodies;
use super::tile_cache::TileCache;
use crate::core::Core;
use crate::guard::ban_file::BanFile;
use crate::guard::passwords::Passwords;
use crate::reload::Reloader;
use crate::rounds::Rounds;
use crate::stores::backup::Backups;
use crate::uplink::Dialer;

/// The state of the HTTP server. A handler that needs only the gateway takes [`Core`] instead.
pub(crate) struct HttpState {
    /// The open connections of HTTP listeners.
    pub connections: Rc<HttpConnections>,
    pub(super) rounds: Rc<Rounds>,
    pub(super) passwords: Rc<Passwords>,
    pub(super) dialer: Rc<Dialer>,
    pub(super) followers: Rc<Followers>,
    pub(super) ban_file: Rc<BanFile>,
    pub(super) backups: Backups,
    pub(super) request_limits: RequestLimits,
    pub(super) bodies: RequestBodies,
    pub(super) compressors: Compressors,
    pub(super) tiles: Rc<TileCache>,
    pub(super) tile_faults: TileFaults,
    /// The reference is weak because the reloader owns the listeners, whose accept handler owns this state.
    reloader: RefCell<Weak<Reloader>>,
}

impl HttpState {
    pub fn new(
        rounds: Rc<Rounds>,
        passwords: Rc<Passwords>,
        dialer: Rc<Dialer>,
        followers: Rc<Followers>,
        ban_file: Rc<BanFile>,
    ) -> Rc<Self> {
        Rc::new(Self {
            connections: Rc::default(),
            backups: Backups::new(Rc::clone(&rounds)),
            rounds,
            passwords,
            dialer,
            followers,
            ban_file,
            request_limits: RequestLimits::new(),
            bodies: RequestBodies::new(),
            compressors: Compressors::new(),
            tiles: Rc::default(),
            tile_faults: TileFaults::default(),
            reloader: RefCell::default(),
        })
    }

    pub(super) fn core(&self) -> &Core {
        self.rounds.core()
    }

    /// Enables the routes that read or reload the settings.
    pub fn set_reloader(&self, reloader: &Rc<Reloader>) {
        self.reloader.replace(Rc::downgrade(reloader));
    }

    pub(super) fn reloader(&self) -> Result<Rc<Reloader>, ApiError> {
        self.reloader.borrow().upgrade().ok_or_else(|| ApiError::unavailable("the gateway is starting"))
    }
}
