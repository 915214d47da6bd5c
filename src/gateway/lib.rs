//! The whole gateway as one deterministic machine: connections, endpoints and broker, without I/O.
//!
//! `daemon` drives it in the program and the simulator drives it in tests, with the same calls: bytes go in with
//! the time of their arrival, bytes come out by connection, and batches go to the store, which answers them.
//! It reads no clock and knows no socket. Each folder uses only those before it in this table, and only the last two
//! name [`Gateway`], as `tests/tidy.rs` checks:
//!
//! | folder | job |
//! |---|---|
//! | `terms` | shared types: kinds of problem, notices, outputs, policies, facts |
//! | `conversions` | converts messages and declarations between protocols |
//! | `connections` | the table of connections, their endpoints, deadlines and logins |
//! | `stores` | the store worker and the series worker |
//! | `maintenance` | paces the scrub, the backlog's repair and the essentials |
//! | `health` | when each problem began; its lines in the log, and its alarm |
//! | [`trial`] | the state of a configuration on trial, and the installation of its files |
//! | `services` | the parts that consume or publish without a connection |
//! | `insight` | records refusals, disconnects, losses and samples |
//! | `view` | reads these parts for status, problems, lists and devices; fills the samples and a trial's baseline |
//! | `machine` | joins these parts: input, deliveries, backpressure, deadlines and `$SYS` |
//! | `calls` | the start, reloads, and what else the daemon, the API and operators call |

mod calls;
mod connections;
mod conversions;
mod health;
mod insight;
mod machine;
mod maintenance;
mod services;
mod stores;
mod terms;
pub mod trial;
mod view;

pub use calls::direct_publish::{AcceptedPublish, DirectPublish, PublishRights, forwards_imports};
pub use calls::dry_run::DryRun;
pub use calls::flush_goal::{FlushGoal, announce_deletion};
pub use calls::inline_stores::InlineStores;
pub use calls::listings::Listing;
pub use calls::listings::topics::Inspector;
pub use calls::listings::unstored::unstored_topics;
pub use calls::operator::moves::{MoveRequest, PendingMove};
pub use calls::operator::trace::trace_topic;
pub use calls::operator::{PendingPeek, Retired, end_peek, followed_json, purge_awaits_rows};
pub use calls::readings::{ReadingsAudience, deliver_page, page_requests};
pub use calls::reconfigure::apply_settings;
pub use calls::retention_policies::{MeasurementPolicies, policy_key};
pub use calls::start::{Findings, Host, StartError, Started, overdue_at_start, start};
pub use calls::uplinks::{escalation_counts, is_replayed, prepare_replay, skipped_messages};
pub use connections::endpoint::ListenerTerms;
pub use connections::logins::{LoginCheck, LoginPolicy};
pub use connections::refusal::Refusal;
pub use connections::{Accept, ConnectionInfo};
pub use conversions::mosquitto_db;
pub use conversions::topology::{Undeclared, check_topology};
pub use gatewayd_protocols::client_error::{ErrorKind, RefusalCause};
pub use health::CollectionHealth;
pub use insight::client_errors::{ErrorLines, ListedError, ListedKind};
pub use insight::denied_inbound::{DeniedInbound, inbound_filters};
pub use insight::device_topics::topic_command;
pub use insight::disconnects::Visit;
pub use insight::losses::LossReport;
pub use insight::receivers::*;
pub use insight::refusals::{RefusalKind, RefusedClient, RefusedRequest};
pub use insight::unstored::{new_routes, taken_filters};
pub use machine::Gateway;
pub use maintenance::{MaintenanceRequest, ScrubFigures, ScrubTarget};
pub use services::captions::{CaptionService, NotKept, caption_as_toml, overridden_settings, tile_id};
pub use services::displays::{DisplayChoice, Displays};
pub use services::readings::{Readings, SeriesBatch};
pub use services::rules::RuleService;
pub use services::setpoints::Setpoints;
pub use services::setpoints::command::{CommandSender, SetpointRequest};
pub use services::setpoints::payload::CommandPayload;
pub use services::setpoints::replies::{CommandRejection, SetpointOutput};
pub use services::sites::Sites;
pub use services::sites::own_report::OwnReports;
pub use services::sites::report::{REPORT_BYTES_MAX, parse_loss_receipt, parse_report};
pub use services::workers::{Declaration, TakeId, Unbinding, Verdict, WorkRefused, WorkSource, Workers};
pub use services::{ServiceContext, ServiceEvent, Services};
pub use stores::collections::{
    LogState, check_series_transaction, collection_rules, default_limits, series_options,
};
pub use stores::recovery::RecoveredBroker;
pub use stores::series_answer::SeriesAnswer;
pub use stores::series_request::SeriesRequest;
pub use stores::series_worker::{SeriesSettings, SeriesWorker};
pub use stores::store_worker::{StoreAnswer, StoreRequest, StoreWorker};
pub use terms::{
    CertificateFacts, CloseReason, Facts, GatewayCounters, GatewayOutput, GatewayPolicy, ListenerFacts,
    MINOR_LOSSES_HINT, Notice, ProblemKind, PublishRefused, Severity, SiteSettings, StoreCondition,
    StoreFigures, Ticket, UplinkMode, broker_policy, is_certificate_ending,
};
pub use view::View;
pub use view::devices::suggestions::*;
pub use view::devices::*;
pub use view::lists::trace::add_series;
pub use view::problems::acknowledgements::Acknowledgements;
pub use view::status::figures::{ClassFigures, Figures, age_ms, fill, full_in_s};
