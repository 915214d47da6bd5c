//! Modbus polls as a service: publishes what they read, and makes problems of their troubles.

use gatewayd_base::interface::Interface;
use gatewayd_base::time::{Mono, Now};
use gatewayd_broker::{Broker, FlashFaults};
use gatewayd_documents::Problem;
use gatewayd_modbus::{BusOutput, Buses, Context, Trouble, TroubleKind};

use super::{Service, ServiceContext, Setup};
use crate::problem::ProblemKind;
use crate::{Gateway, SiteSettings, UplinkMode};

impl Service for Buses {
    fn new(_: &mut Setup<'_>) -> Self {
        Self::default()
    }

    /// A repair, an import or a rehearsal asks no device.
    fn configure(&mut self, context: &mut ServiceContext<'_>, settings: SiteSettings<'_>) {
        if settings.uplinks == UplinkMode::Connect {
            self.configure(context.for_polling(), settings.config, &context.policy.id);
        }
    }

    #[inline]
    fn poll_timeout(&self, broker: &Broker) -> Option<Mono> {
        self.poll_timeout(|| broker.is_congested_but_working())
    }

    fn handle_timeout(&mut self, context: &mut ServiceContext<'_>) {
        self.advance(context.for_polling());
        publish_readings(self, context);
    }

    fn shut_down(&mut self, _: &mut ServiceContext<'_>) {
        self.shut_down();
    }

    fn problems(&self, now: Now, _: &Broker) -> Vec<Problem> {
        self.troubles(now.mono).into_iter().map(problem_of).collect()
    }
}

fn problem_of(Trouble { kind, about, what, advice }: Trouble) -> Problem {
    let kind = match kind {
        TroubleKind::BusDown => ProblemKind::BusDown,
        TroubleKind::UnitSilent => ProblemKind::UnitSilent,
        TroubleKind::FieldsFailing => ProblemKind::FieldsFailing,
        TroubleKind::PollSkipping => ProblemKind::PollSkipping,
    };
    kind.about(&about, what, &advice)
}

pub(super) fn publish_readings(buses: &mut Buses, context: &mut ServiceContext<'_>) {
    while let Some(reading) = buses.poll_reading() {
        context.publish_reading(Interface::Poll, &reading);
    }
}

impl Gateway {
    /// The buses and their polls, for reading.
    #[doc(hidden)]
    #[must_use]
    pub const fn buses(&self) -> &Buses {
        &self.services.buses
    }

    /// Calls the buses, and publishes what they have read.
    #[doc(hidden)]
    pub fn with_buses<T>(&mut self, now: Now, call: impl FnOnce(&mut Buses, Context) -> T) -> T {
        self.with_services(now, |services, context| {
            let result = call(&mut services.buses, context.for_polling());
            publish_readings(&mut services.buses, context);
            services.advance_setpoints(context);
            result
        })
    }

    /// The next request of the buses to the shell.
    #[doc(hidden)]
    #[inline]
    pub fn poll_bus_output(&mut self) -> Option<BusOutput> {
        self.services.buses.poll_output()
    }
}
