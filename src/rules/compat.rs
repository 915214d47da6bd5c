//! What the library of 0.4.0 offers of this crate, and the daemon no longer uses.

#![cfg_attr(clippy, expect(deprecated, reason = "these methods return the old shapes"))]

use std::ops::Range;

use gatewayd_base::time::Now;
use gatewayd_broker::Broker;
use gatewayd_config::Config;
use gatewayd_documents::compat::{Alarm, Alarms, reshaped};
use gatewayd_documents::{Page, Selection};
use gatewayd_series::Allowed;

use crate::{AlarmFilter, Feed, Rules, SeriesFilter, Trial};

impl Rules {
    /// Makes the rules those of the configuration. A rule keeps its state while its name, its collection and
    /// its kind stay the same.
    pub fn configure(
        &mut self,
        now: Now,
        broker: &mut Broker,
        feed: &mut dyn Feed,
        config: &Config,
        gateway_id: &str,
    ) {
        self.configure_site(now, broker, feed, &config.clone().into(), gateway_id);
    }

    /// A test of a rule of any configuration, running or not. `None` when it has no such rule.
    #[must_use]
    pub fn test(&self, config: &Config, gateway_id: &str, name: &str, span: Range<i64>) -> Option<Trial> {
        self.trial(&config.clone().into(), gateway_id, name, span)
    }

    /// Makes a rule forget the series whose topics match a filter, and returns their number. `None` when there
    /// is no such rule.
    pub fn forget(&mut self, now: Now, broker: &mut Broker, name: &str, filter: &str) -> Option<usize> {
        self.forget_series(now, broker, name, (&SeriesFilter::of_topics(filter), None)).ok()
    }

    /// The numbers of open alarms alone, which show no reading.
    #[must_use]
    pub fn alarm_counts(&self) -> Alarms {
        reshaped(&self.counts())
    }

    /// The numbers of open alarms, and the newest of those that `allowed` lets the caller read.
    #[must_use]
    pub fn alarm_overview(&self, allowed: Option<&Allowed>) -> Alarms {
        reshaped(&self.overview(allowed))
    }

    /// The alarms that are raised or silent, the one that changed last first.
    #[must_use]
    pub fn open_alarms(&self, filter: AlarmFilter<'_>, selection: &Selection) -> Page<Alarm> {
        released(&self.alarms(filter, selection))
    }

    /// The last changes of all alarms, the newest first.
    #[must_use]
    pub fn alarm_history(broker: &Broker, filter: AlarmFilter<'_>, selection: &Selection) -> Page<Alarm> {
        released(&Self::history(broker, filter, selection))
    }
}

fn released(page: &Page<gatewayd_documents::Alarm>) -> Page<Alarm> {
    Page { rows: page.rows.iter().map(reshaped).collect(), total: page.total }
}
