//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use std::path::Path;

use crate::reference::flattened;
use crate::table::{Entry, Section};
use crate::{Config, ConfigError, ConfigSource, KeyLocations, Schema, site_warnings};

/// A line for each doubt about `config`, which was read from `path`.
#[must_use]
pub fn warnings(
    config: &Config,
    locations: &KeyLocations,
    path: Option<&Path>,
    source: &dyn ConfigSource,
) -> Vec<String> {
    site_warnings(&config.clone().into(), locations, path, source)
}

impl Config {
    #[doc(hidden)]
    pub fn load_with_places(
        path: Option<&Path>,
        source: &dyn ConfigSource,
    ) -> Result<(Self, KeyLocations), Vec<ConfigError>> {
        Self::load_with_locations(path, source)
    }
}

impl Section {
    /// `[limits]`, or `[listener.NAME]`.
    #[must_use]
    pub fn header(&self) -> String {
        Schema::of(self).header()
    }

    /// The line that opens its table `name`.
    #[must_use]
    pub fn header_line(&self, name: &str) -> String {
        Schema::of(self).header_line(name)
    }

    /// Its keys for a manual, those of nested tables as `batch.wait`. A key without a default has no value.
    #[must_use]
    pub fn manual(&self) -> Vec<(String, Entry)> {
        flattened("", (self.keys)())
    }
}
