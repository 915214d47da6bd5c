//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::{Config, SiteConfig, UplinkSettings};

use crate::line_protocol::Take;
use crate::{Context, Replay, Uplinks};

impl Uplinks {
    /// Applies `config`. An uplink whose settings changed reconnects; every spool stays.
    pub fn configure(&mut self, context: &mut Context<'_>, config: &Config) {
        let mut wanted = Vec::new();
        for uplink in config.all_uplinks() {
            // `config` says nothing of the later keys, so they stay as they are.
            let base = uplink.filled(&self.shared.gateway_id, &config.gateway.labels);
            wanted.push(match self.entries.get(&uplink.name) {
                Some(entry) => UplinkSettings { base, ..entry.config.clone() },
                None => base.into(),
            });
        }
        self.set_routes(config);
        self.configure_entries(context, config, &wanted);
    }

    /// As [`Uplinks::configure`], with the later keys.
    #[doc(hidden)]
    pub fn configure_site(&mut self, context: &mut Context<'_>, config: &SiteConfig) {
        let wanted: Vec<_> = config.uplink_settings(&self.shared.gateway_id).collect();
        self.set_routes(config);
        self.configure_entries(context, config, &wanted);
    }

    /// Applies the keys of line protocol, after [`Uplinks::configure`]. `take` is the collections' own.
    #[doc(hidden)]
    pub fn configure_lines(&mut self, context: &mut Context<'_>, config: &SiteConfig, take: Take) {
        for (name, entry) in &mut self.entries {
            entry.config.field_names = config.lines.of(name).field_names;
        }
        self.prepare_lines(context, config, take);
    }

    #[cfg_attr(clippy, expect(deprecated, reason = "one old call makes another"))]
    fn set_routes(&mut self, config: &Config) {
        self.shared.lines.collector.set_routes(config.routes.clone());
        self.shared.lines.routes.clone_from(&config.routes);
    }

    #[doc(hidden)]
    pub fn tend(&mut self, context: &mut Context<'_>) {
        self.poll(context);
    }

    #[doc(hidden)]
    pub fn nudge(&mut self, now: Now) {
        self.retry_soon(now);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn hungry_replay(&self, broker: &Broker) -> Option<(String, Replay)> {
        self.replay_needing_page(broker)
    }
}
