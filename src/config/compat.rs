//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use std::path::Path;

use crate::{Config, ConfigError, ConfigSource, KeyLocations};

impl Config {
    #[doc(hidden)]
    pub fn load_with_places(
        path: Option<&Path>,
        source: &dyn ConfigSource,
    ) -> Result<(Self, KeyLocations), Vec<ConfigError>> {
        Self::load_with_locations(path, source)
    }
}
