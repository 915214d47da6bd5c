//! Everything that an operator sets: the configuration, and the users, rules and certificates in the files
//! that it names. A start, `check-config` and a reload all call [`LoadedSettings::load`], which succeeds as a whole
//! or not at all. Only the files of uplinks, bridges and drivers may have faults, which the result lists.

mod credentials;
mod digests;
mod faults;
mod login;
pub(crate) mod rights;
mod setpoints;
mod synced;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use self::digests::SecretDigests;
use self::faults::read_file;
pub use self::faults::{FileFault, file_faults, refuse_new_faults};
pub use self::login::{LoginChange, SavedLogin, noted_removals};
use self::synced::SyncedFiles;
use crate::tls::{Certificates, ClientCertificates};
use gatewayd_auth::{Acl, LineError, Users};
use gatewayd_base::text::Charset;
use gatewayd_config::uplink::Uplink;
use gatewayd_config::{Config, ConfigSource, Files, KeyLocations, OnCorrupt, files};
use gatewayd_gateway::DeniedInbound;
use gatewayd_store::{self as store, StoreOptions};

/// A configuration and what its files hold.
#[derive(Clone, Debug)]
pub struct LoadedSettings {
    pub config: Config,
    /// The configuration files, in the order in which they apply.
    pub files: Vec<PathBuf>,
    /// Where each key was set.
    pub places: KeyLocations,
    /// `None` without a password file.
    pub users: Option<Users>,
    /// `None` without an ACL file, which allows everything.
    pub acl: Option<Acl>,
    /// The text of `acl`, in which [`SavedLogin`] replaces the rules of one user.
    acl_text: Arc<str>,
    /// The certificates that enabled listeners use, by the name of their `[tls.*]` table.
    pub certificates: BTreeMap<String, Certificates>,
    /// A digest of the users and the access rules, which stays equal while neither changes.
    pub lists: [u8; 32],
    pub secrets: SecretDigests,
    /// What keeps uplinks, bridges and drivers from using their files.
    pub faults: Vec<FileFault>,
    /// Warnings about settings that are valid but probably not meant, one line each.
    pub warnings: Vec<String>,
}

/// Where the settings are read from, at the start and at each reload.
#[derive(Clone, Debug)]
pub struct SettingsSource {
    /// The configuration file. `None` takes the default path.
    pub path: Option<PathBuf>,
    pub files: Files,
}

/// The store's options under a configuration, for the gateway and for the verbs that work on its folder.
#[must_use]
pub fn store_options(config: &Config) -> StoreOptions {
    StoreOptions {
        gateway_bytes_max: config.storage.gateway_bytes_max,
        backlog_bytes_max: config.storage.backlog_bytes_max,
        reserve_free: config.storage.reserve_free,
        on_corrupt: match config.storage.on_corrupt {
            OnCorrupt::Quarantine => store::OnCorrupt::Quarantine,
            OnCorrupt::Stop => store::OnCorrupt::Stop,
        },
        ..StoreOptions::default()
    }
}

/// The changed keys that take effect only at the next start.
pub fn needs_restart(old: &Config, new: &Config) -> Vec<&'static str> {
    let before = &old.storage;
    let after = &new.storage;
    let takes_id = old.is_id_provisional() && new.gateway.id != gatewayd_config::GatewayId::Auto;
    let keys = [
        ("gateway.id", old.gateway.id != new.gateway.id && !takes_id),
        ("storage.path", before.path != after.path),
        ("storage.gateway_bytes_max", before.gateway_bytes_max != after.gateway_bytes_max),
        ("storage.backlog_bytes_max", before.backlog_bytes_max != after.backlog_bytes_max),
        ("storage.series_bytes_max", before.series_bytes_max != after.series_bytes_max),
        ("storage.reserve_free", before.reserve_free != after.reserve_free),
        ("storage.on_corrupt", before.on_corrupt != after.on_corrupt),
        ("log.format", old.log.format != new.log.format),
    ];
    keys.into_iter().filter(|(_, changed)| *changed).map(|(name, _)| name).collect()
}

impl SettingsSource {
    /// Reads the configuration and the files that it names, and syncs them to flash.
    ///
    /// # Errors
    /// As [`LoadedSettings::load`].
    pub fn read(&self) -> Result<LoadedSettings, Vec<String>> {
        LoadedSettings::load(self.path.as_deref(), &SyncedFiles(&self.files))
    }

    /// Reads the files of the uplinks, bridges and drivers in `settings` again, and syncs them to flash.
    #[must_use]
    pub fn read_parts(&self, settings: &LoadedSettings) -> (Vec<FileFault>, SecretDigests) {
        let faults = file_faults(&settings.config, &settings.places, &SyncedFiles(&self.files));
        let secrets = SecretDigests::read(&settings.config, &faults, &self.files);
        (faults, secrets)
    }
}

/// Reads the certificates that `settings` name.
///
/// # Errors
/// Everything that is wrong, a line each.
pub fn read_certificates(
    source: &SettingsSource,
    settings: &LoadedSettings,
) -> Result<BTreeMap<String, Certificates>, Vec<String>> {
    load_certificates(&settings.config, &settings.places, &SyncedFiles(&source.files))
}

impl LoadedSettings {
    /// Reads the configuration at `path`, else the usual one, and the files that it names.
    ///
    /// # Errors
    /// Everything that is wrong, a line each, in the form `FILE:LINE:COLUMN: WHAT`.
    pub fn load(path: Option<&Path>, source: &dyn ConfigSource) -> Result<Self, Vec<String>> {
        let (mut config, places) = Config::load_with_locations(path, source)
            .map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        credentials::locate_credentials(&mut config);
        Self::read_files(config, places, path, source)
    }

    /// Reads the files that a loaded configuration names.
    pub(crate) fn read_files(
        config: Config,
        places: KeyLocations,
        path: Option<&Path>,
        source: &dyn ConfigSource,
    ) -> Result<Self, Vec<String>> {
        let reader = Reader { source, places: &places };
        let mut acl_text = Arc::default();
        let password_file = config.auth.password_file.as_deref();
        let users = password_file.map(|file| reader.lines(file, "auth.password_file", Users::parse));
        let acl_file = config.auth.acl_file.as_deref();
        let acl = acl_file.map(|file| {
            reader.lines(file, "auth.acl_file", |bytes| {
                acl_text = Arc::<str>::from(&*Charset::UTF_8.decode(bytes).text);
                Acl::parse(bytes)
            })
        });
        let users = users.transpose();
        let acl = acl.transpose();
        let certificates = load_certificates(&config, &places, source);
        let failures = [users.as_ref().err(), acl.as_ref().err(), certificates.as_ref().err()];
        let mut errors: Vec<String> = failures.into_iter().flatten().flatten().cloned().collect();
        let undeclared = gatewayd_gateway::check_topology(&config).into_iter();
        errors.extend(undeclared.map(|refused| format!("{}: {}", places.show(&refused.key), refused.why)));
        match (users, acl, certificates) {
            (Ok(users), Ok(acl), Ok(certificates)) if errors.is_empty() => {
                let lists = digests::of_lists(users.as_ref(), &acl_text);
                let mut warnings = gatewayd_config::site_warnings(&config, &places, path, source);
                warnings.extend(
                    acl.iter().flat_map(|acl| rights::warnings(&config, acl, users.as_ref(), source)),
                );
                let denied = DeniedInbound::find(&config, acl.as_ref());
                warnings.extend(denied.iter().map(|denied| rights::denied_inbound(denied, &places)));
                warnings.extend(unexpanded_labels(&config, &places));
                warnings.extend(uplinks_without_roots(&config, &places, source));
                warnings.extend(gatewayd_modbus::warnings(&config, &places));
                warnings.extend(setpoints::warnings(&config, &places, acl.as_ref(), users.as_ref()));
                let faults = file_faults(&config, &places, source);
                Ok(Self {
                    secrets: SecretDigests::read(&config, &faults, source),
                    faults,
                    config,
                    files: files(path, source),
                    places,
                    users,
                    acl,
                    acl_text,
                    certificates,
                    lists,
                    warnings,
                })
            }
            _ => Err(errors),
        }
    }

    /// Whether the file of the ID or of a label is unusable. Filters may then differ from those that are meant.
    #[must_use]
    pub fn has_stand_ins(&self) -> bool {
        self.config.identity_files.iter().any(|file| file.fault.is_some())
    }

    /// Refuses the inbound filters that the ACL denies wholly, unless they are among the `known` ones of the running
    /// gateway. So an old mistake blocks no other change, and a right can always be taken away.
    ///
    /// # Errors
    /// A line for each such filter, with the lines that the ACL lacks.
    pub fn refuse_new_denied_filters(
        &self,
        known: &BTreeMap<String, Vec<String>>,
    ) -> Result<(), Vec<String>> {
        let mut denied = DeniedInbound::find(&self.config, self.acl.as_ref());
        denied.retain(|one| !known.get(&one.user).is_some_and(|filters| filters.contains(&one.filter)));
        if denied.is_empty() || self.has_stand_ins() {
            return Ok(());
        }
        Err(denied.iter().map(|denied| rights::denied_inbound(denied, &self.places)).collect())
    }

    /// The faults of a gateway that runs with these settings. A secret that it has read outlasts its file, but a
    /// certificate does not.
    pub fn faults_in_force(&self, source: &dyn ConfigSource) -> Vec<FileFault> {
        let mut faults = file_faults(&self.config, &self.places, source);
        faults.retain(FileFault::is_of_tls);
        faults.extend(self.faults.iter().filter(|fault| !fault.is_of_tls()).cloned());
        faults
    }
}

/// A line for each label with `${NAME}`. Only `check-config` refuses these, because a gateway that has run with one must
/// still start.
pub(crate) fn unexpanded_labels(config: &Config, places: &KeyLocations) -> Vec<String> {
    config.unexpanded_labels().iter().map(|why| format!("{}: {why}", places.show("gateway.labels"))).collect()
}

/// The certificates that the enabled listeners of `config` name.
fn load_certificates(
    config: &Config,
    places: &KeyLocations,
    source: &dyn ConfigSource,
) -> Result<BTreeMap<String, Certificates>, Vec<String>> {
    let mut certificates = BTreeMap::new();
    let mut errors = Vec::new();
    for (name, files) in &config.tls {
        if !config.enabled_listeners().any(|listener| listener.tls.as_ref() == Some(name)) {
            continue;
        }
        match Certificates::load(files, source) {
            Ok(found) => {
                certificates.insert(name.clone(), found);
            }
            Err(wrong) => errors.extend(
                wrong
                    .iter()
                    .map(|error| format!("{}: {error}", places.show(&format!("tls.{name}.{}", error.key)))),
            ),
        }
    }
    if errors.is_empty() { Ok(certificates) } else { Err(errors) }
}

/// The uplink with the URLs that its files hold.
fn with_urls_of_files(uplink: &Uplink, source: &dyn ConfigSource) -> Result<Uplink, (&'static str, String)> {
    let mut uplink = uplink.clone();
    uplink.read_secrets(&|secret| read_file(secret, source))?;
    Ok(uplink)
}

/// A warning for each uplink that would check its far end against the system's roots, if the system has none.
fn uplinks_without_roots(config: &Config, places: &KeyLocations, source: &dyn ConfigSource) -> Vec<String> {
    let has_own_roots = |name: &String| config.tls[name].ca.is_some();
    let uplinks: Vec<_> = config
        .all_uplinks()
        .filter(|uplink| uplink.enabled && !uplink.tls.as_ref().is_some_and(has_own_roots))
        .filter_map(|uplink| with_urls_of_files(uplink, source).ok())
        .filter(|uplink| uplink.urls.iter().any(|url| url.tls))
        .collect();
    if uplinks.is_empty() || ClientCertificates::has_system_roots(source) {
        return Vec::new();
    }
    let warning = |uplink: &Uplink| {
        let is_certain = uplink.urls.iter().any(|url| url.tls && url.place().is_none());
        format!(
            "{}: cannot connect{}, because this system has no root certificates; install ca-certificates, or \
             set ca in a [tls.*] table",
            places.show(&format!("{}.url", uplink.path())),
            if is_certain { "" } else { " if it begins with https://" }
        )
    };
    uplinks.iter().map(warning).collect()
}

/// Reads the password file and the ACL file.
struct Reader<'a> {
    source: &'a dyn ConfigSource,
    places: &'a KeyLocations,
}

impl Reader<'_> {
    fn lines<T>(
        &self,
        file: &Path,
        key: &str,
        parse: impl FnOnce(&[u8]) -> Result<T, Vec<LineError>>,
    ) -> Result<T, Vec<String>> {
        let bytes = self.source.read(file).map_err(|error| {
            vec![format!("{}: {} cannot be read: {error}", self.places.show(key), file.display())]
        })?;
        parse(&bytes)
            .map_err(|errors| errors.iter().map(|error| format!("{}:{error}", file.display())).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// A system whose only files are this configuration and two URLs, as in a container that is made from nothing.
    struct OnlyConfig(&'static str);

    impl ConfigSource for OnlyConfig {
        fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
            match path.to_str() {
                Some("/etc/gateway.toml") => Ok(self.0.into()),
                Some("/plain.url") => Ok("http://localhost/hook".into()),
                Some("/tls.url") => Ok("https://localhost/hook".into()),
                _ => Err(io::ErrorKind::NotFound.into()),
            }
        }

        fn list(&self, _folder: &Path) -> io::Result<Vec<PathBuf>> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn an_uplink_that_needs_roots_which_the_system_lacks_is_warned_of() {
        for (text, count) in [
            ("[uplink.a]\nurl = 'amqps://localhost'", 1),
            ("[bridge.a]\nurl = 'mqtts://localhost'\ntopics = ['a/# out 1']", 1),
            ("[uplink.a]\nurl = 'amqp://localhost'", 0),
            ("[uplink.a]\nurl = 'amqps://localhost'\nenabled = false", 0),
            ("[uplink.a]\nurl = { file = '/plain.url' }", 0),
            ("[uplink.a]\nurl = { file = '/tls.url' }", 1),
            ("[uplink.a]\nurl = { env = 'URL' }", 1),
        ] {
            let warnings = LoadedSettings::load(None, &OnlyConfig(text)).unwrap().warnings;
            let found = warnings.iter().filter(|warning| warning.contains("no root certificates"));
            assert_eq!(found.count(), count, "{text}: {warnings:?}");
            assert_eq!(warnings.concat().contains("if it begins with"), text.contains("env"), "{warnings:?}");
        }
    }
}
