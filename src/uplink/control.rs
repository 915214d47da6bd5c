//! The calls of [`Uplinks`] that are newer than the frozen library.

use gatewayd_config::SiteConfig;

use super::line_protocol::Take;
use super::{Context, Uplinks};

/// Sets the uplinks up. It is a trait so that the library, which offers [`Uplinks`], does not gain these calls.
pub trait UplinkControl {
    /// Puts `config` in force. An uplink whose connection it concerns reconnects; every spool stays. `take` is the
    /// collections' own, so that line protocol has the readings that they have.
    fn apply_settings(&mut self, context: &mut Context<'_>, config: &SiteConfig, take: Take);
}

impl UplinkControl for Uplinks {
    fn apply_settings(&mut self, context: &mut Context<'_>, config: &SiteConfig, take: Take) {
        let wanted: Vec<_> = config.uplink_settings(&self.shared.gateway_id).collect();
        self.configure_entries(context, config, &wanted);
        self.prepare_lines(context, config, take);
    }
}
