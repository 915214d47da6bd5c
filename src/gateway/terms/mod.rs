//! The types that all folders share: problems, notices, outputs, policies and facts. None of them drives anything.

mod close_reason;
mod facts;
mod notice;
mod outputs;
pub(crate) mod payload;
mod policy;
mod problem;
mod publish_refused;
mod redaction;
mod tickets;

pub use close_reason::CloseReason;
pub use facts::{
    CertificateFacts, Facts, GatewayCounters, ListenerFacts, StoreCondition, StoreFigures,
    is_certificate_ending,
};
pub use notice::{Notice, Severity};
pub use outputs::GatewayOutput;
pub(crate) use policy::keep_intervals;
pub use policy::{GatewayPolicy, SiteSettings, UplinkMode, broker_policy};
pub(crate) use problem::{CHECK_DISK, FILL_WARNING, NAMED_MAX, REST, WAS_OFF, with_remedies};
pub use problem::{MINOR_LOSSES_HINT, ProblemKind};
pub use publish_refused::PublishRefused;
pub use tickets::Ticket;
pub(crate) use tickets::Tickets;
