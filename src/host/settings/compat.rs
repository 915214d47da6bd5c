//! The settings as the library of 0.4.0 has them: without the keys that are newer.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{LoadedSettings, SecretDigests, SettingsSource};
use crate::tls::Certificates;
use gatewayd_auth::{Acl, Users};
use gatewayd_config::{Config, ConfigSource, KeyLocations, SiteConfig};

/// A configuration and what its files hold.
#[derive(Clone, Debug)]
pub struct Settings {
    pub config: Config,
    /// The configuration files, in the order in which they apply.
    pub files: Vec<PathBuf>,
    /// Where each key was set.
    pub places: KeyLocations,
    /// `None` without a password file.
    pub users: Option<Users>,
    /// `None` without an ACL file, which allows everything.
    pub acl: Option<Acl>,
    /// The certificates that enabled listeners use, by the name of their `[tls.*]` table.
    pub certificates: BTreeMap<String, Certificates>,
    /// A digest of the password file and the ACL file, which stays equal while neither changes.
    pub lists: [u8; 32],
    /// Warnings about settings that are valid but probably not meant, one line each.
    pub warnings: Vec<String>,
}

impl Settings {
    /// Reads the configuration at `path`, else the usual one, and the files that it names.
    ///
    /// # Errors
    /// Everything that is wrong, a line each, in the form `FILE:LINE:COLUMN: WHAT`.
    pub fn load(path: Option<&Path>, source: &dyn ConfigSource) -> Result<Self, Vec<String>> {
        LoadedSettings::load(path, source).map(Self::of)
    }

    fn of(loaded: LoadedSettings) -> Self {
        let LoadedSettings { config, files, places, users, acl, certificates, lists, warnings, .. } = loaded;
        Self { config: config.base, files, places, users, acl, certificates, lists, warnings }
    }
}

impl SettingsSource {
    /// Reads the configuration and the files that it names, and syncs them to flash.
    ///
    /// # Errors
    /// As [`Settings::load`].
    pub fn load(&self) -> Result<Settings, Vec<String>> {
        self.read().map(Settings::of)
    }

    /// Reads the certificates that `settings` name.
    ///
    /// # Errors
    /// Everything that is wrong, a line each.
    pub fn load_certificates(
        &self,
        settings: &Settings,
    ) -> Result<BTreeMap<String, Certificates>, Vec<String>> {
        super::read_certificates(self, &with_later_keys(settings.clone(), SiteConfig::default()))
    }
}

/// The settings, with the newer keys of `later`.
pub fn with_later_keys(settings: Settings, mut later: SiteConfig) -> LoadedSettings {
    let Settings { config, files, places, users, acl, certificates, lists, warnings } = settings;
    later.base = config;
    LoadedSettings {
        config: later,
        files,
        places,
        users,
        acl,
        certificates,
        lists,
        secrets: SecretDigests::default(),
        warnings,
    }
}
