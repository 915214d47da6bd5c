//! The items of the core's crates that the library of 0.4.0 offered, by name. The list never grows.
//!
//! When an item moves, is renamed or is replaced by its old shape from a `compat` module, only the source of its
//! name changes here. docs/decisions/0037-frozen-library.md says why.

#![cfg_attr(clippy, expect(deprecated, reason = "the list offers the old shapes"))]

pub mod amqp {
    pub use gatewayd_protocols::amqp::{
        ALSO_MAX, Context, End, GENERATED, Next, PropertiesOf, REPLY_TO, Reserve, Reserved,
    };
    pub mod rights {
        pub use gatewayd_protocols::amqp::rights::{
            Refused, may_bind, may_dead_letter, may_publish, may_use,
        };
        pub use gatewayd_protocols::compat::may_receive;
    }
}

pub mod amqp091 {
    pub use gatewayd_protocols::amqp091::{
        Fault, Topology, dead_letter_headers, neutral, with_headers, with_number,
    };
    pub mod codec {
        pub use gatewayd_codec::amqp091::{
            Arguments, BasicProperties, ContentHeader, Decoded, EncodeError, FRAME_END, FRAME_OVERHEAD_BYTES,
            FieldArray, FieldArrayBuilder, FieldTable, FieldTableBuilder, FieldValue, Frame, FrameHeader,
            FrameType, LongString, Method, MethodId, PROTOCOL_HEADER, ProtocolError, ProtocolHeader,
            ReplyCode, ShortString, Writer, decode, encode_body_frame, encode_body_frame_head,
            encode_content, encode_content_header, encode_heartbeat, encode_method, encode_properties,
        };
        pub mod method {
            pub use gatewayd_codec::amqp091::method::{Arguments, Method, MethodId, encode_method};
            pub mod access {
                pub use gatewayd_codec::amqp091::method::access::{CLASS_ID, Method, Request, RequestOk};
            }
            pub mod basic {
                pub use gatewayd_codec::amqp091::method::basic::{
                    Ack, CLASS_ID, Cancel, CancelOk, Consume, ConsumeOk, Deliver, Get, GetEmpty, GetOk,
                    Method, Nack, Publish, Qos, QosOk, Recover, RecoverAsync, RecoverOk, Reject, Return,
                };
            }
            pub mod channel {
                pub use gatewayd_codec::amqp091::method::channel::{
                    CLASS_ID, Close, CloseOk, Flow, FlowOk, Method, Open, OpenOk,
                };
            }
            pub mod confirm {
                pub use gatewayd_codec::amqp091::method::confirm::{CLASS_ID, Method, Select, SelectOk};
            }
            pub mod connection {
                pub use gatewayd_codec::amqp091::method::connection::{
                    Blocked, CLASS_ID, Close, CloseOk, Method, Open, OpenOk, Secure, SecureOk, Start,
                    StartOk, Tune, TuneOk, Unblocked, UpdateSecret, UpdateSecretOk,
                };
            }
            pub mod exchange {
                pub use gatewayd_codec::amqp091::method::exchange::{
                    Bind, BindOk, CLASS_ID, Declare, DeclareOk, Delete, DeleteOk, Method, Unbind, UnbindOk,
                };
            }
            pub mod queue {
                pub use gatewayd_codec::amqp091::method::queue::{
                    Bind, BindOk, CLASS_ID, Declare, DeclareOk, Delete, DeleteOk, Method, Purge, PurgeOk,
                    Unbind, UnbindOk,
                };
            }
            pub mod tx {
                pub use gatewayd_codec::amqp091::method::tx::{
                    CLASS_ID, Commit, CommitOk, Method, Rollback, RollbackOk, Select, SelectOk,
                };
            }
        }
    }
    pub mod connection {
        pub use gatewayd_protocols::amqp091::connection::Connection;
    }
}

pub mod amqp10 {
    pub use gatewayd_protocols::amqp10::{Connection, Product, is_selected};
    pub mod address {
        pub use gatewayd_codec::amqp10::address::{Address, decode_part};
    }
    pub mod codec {
        pub use gatewayd_codec::amqp10::{
            Attach, Begin, BodyKind, Close, Compound, DecodeError, Decoded, DeliveryState, Detach,
            Disposition, Encoded, End, Error, FRAME_BYTES_MIN, Field, Flow, Frame, FrameType, HEARTBEAT,
            Header, Items, Modified, Open, PLAIN_HEADER, Performative, Properties, Reader, Rejected, Role,
            SASL_HEADER, SaslInit, SaslMechanisms, SaslOutcome, Sections, Source, Target, Transfer, Value,
            decode, put_binary_head, put_descriptor, put_frame, put_sasl_frame, put_transfer_head,
            window_left,
        };
        pub mod address {
            pub use gatewayd_codec::amqp10::address::{Address, decode_part};
        }
        pub mod condition {
            pub use gatewayd_codec::amqp10::condition::{
                DECODE_ERROR, DETACH_FORCED, FORCED, FRAME_SIZE_TOO_SMALL, FRAMING_ERROR, HANDLE_IN_USE,
                ILLEGAL_STATE, INTERNAL_ERROR, INVALID_FIELD, MESSAGE_SIZE_EXCEEDED, NOT_ALLOWED, NOT_FOUND,
                NOT_IMPLEMENTED, PRECONDITION_FAILED, RESOURCE_DELETED, RESOURCE_LIMIT_EXCEEDED,
                RESOURCE_LOCKED, STOLEN, TRANSFER_LIMIT_EXCEEDED, UNATTACHED_HANDLE, UNAUTHORIZED_ACCESS,
                WINDOW_VIOLATION,
            };
        }
        pub mod container {
            pub use gatewayd_codec::amqp10::container::Container;
        }
        pub mod descriptor {
            pub use gatewayd_codec::amqp10::descriptor::{
                ACCEPTED, AMQP_SEQUENCE, AMQP_VALUE, APPLICATION_PROPERTIES, APPLICATION_PROPERTIES_FILTER,
                ATTACH, BEGIN, CLOSE, COORDINATOR, DATA, DELETE_ON_CLOSE, DELIVERY_ANNOTATIONS, DETACH,
                DISPOSITION, END, ERROR, FLOW, FOOTER, HEADER, MESSAGE_ANNOTATIONS, MODIFIED, OPEN,
                PROPERTIES, PROPERTIES_FILTER, RECEIVED, REJECTED, RELEASED, SASL_INIT, SASL_MECHANISMS,
                SASL_OUTCOME, SOURCE, SQL_FILTER, TARGET, TRANSFER, of_symbol,
            };
        }
        pub mod settle_mode {
            pub use gatewayd_codec::amqp10::settle_mode::{FIRST, MIXED, SETTLED, UNSETTLED};
        }
    }
    pub mod container {
        pub use gatewayd_codec::amqp10::container::Container;
    }
    pub mod management {
        pub use gatewayd_protocols::amqp10::management::{Manage, Request, Response};
    }
}

pub mod auth {
    pub use gatewayd_auth::{
        Acl, AclLine, BANS_MAX, Banned, Bans, Challenge, DEFAULT_EXCHANGE, DELAY_EXCHANGE, Denial, Denials,
        Denied, ITERATIONS_DEFAULT, Identity, LineError, LineProblem, Lockout, Login, LoginHistory, Network,
        PasswordFile, PasswordHash, Report, Resource, Right, Rights, Role, SALT_BYTES, Users, Whose,
        address_of, check_user_name, hash_password, is_local_peer, replace_private,
    };
}

pub mod broker {
    pub use gatewayd_broker::compat::{ExchangeKind, ExchangeOptions, ExchangeView};
    pub use gatewayd_broker::{
        AccessRules, BacklogRequest, BindingArguments, BindingView, Broker, BrokerStatus, Client,
        CollectionPlan, ConsumeRefused, Counters, Credit, CreditPool, DeadLetter, Delivery, EXPIRY_NEVER,
        Envelope, Event, ExchangeIndex, FlashBudget, Flushable, Gate, Got, HashOn, HeaderMatch, Held,
        Imported, LastMessage, Level, LossReason, LossReceipt, MessageReader, Opened, Outlet, Overflow,
        PassedOver, Peeked, Policy, Publisher, QueueBounds, QueueFacts, QueueIndex, QueueKind, QueueOptions,
        QueuePolicy, QueueSettings, QueueStatus, ReadRules, ReadyOverflow, Recovered, RecoverySummary,
        Replay, Routed, SEVERAL_IDENTIFIERS, STREAM_PREFIX, Seen, Service, SessionPart, SessionRefused,
        SessionTerms, SessionView, Settlement, SpoolAccount, SpoolIndex, SpoolLane, SpoolPlan, SpoolQueues,
        StreamFacts, StreamLimits, StreamNews, StreamRun, SubscribeOptions, Subscriber, Target, TopicIndex,
        TopicView, TopologyRefused, TraceExample, TraceStep, Traced, WATCHED_FOR, WantedFigures, Watch, Will,
        WillNumber, mqtt_levels, pattern_levels,
    };
    pub mod mutation {
        pub use gatewayd_broker::mutation::{Mutation, inject, is_injected};
        #[doc(hidden)]
        pub use gatewayd_broker::mutation::{inject as make, is_injected as is_made};
    }
}

#[doc(hidden)]
pub mod collections {
    pub use gatewayd_base::hash_map::{Map, Set, map, set};
}

pub mod config {
    pub use gatewayd_config::compat::warnings;
    pub use gatewayd_config::{
        Auth, Bind, ClientCert, Collection, Config, ConfigError, ConfigSource, DEFAULT_PATH, DefaultRole,
        EXPIRIES, FILE_BYTES_MAX, Files, GatewayId, Identity, KeyLocations, Limits, Listener, ListenerKind,
        Location, Log, LogFormat, LogLevel, LoopbackAdmin, MESSAGE_BYTES, OnCorrupt, Overflow, Problem,
        QueueBounds, QueueClasses, Reader, SECTIONS, STATE_PATH, Secret, SecretError, SecretForm, Storage,
        TlsFiles, TlsVersion, Unnamed, UsernameFromCert, Written, default_state_path, files, key_path,
        show_bytes, show_duration,
    };
    #[doc(hidden)]
    pub use gatewayd_config::{KeyLocations as Places, Location as Place, SecretForm as SecretPlace};
    pub mod form {
        pub use gatewayd_config::form::{
            Count, Description, FilePath, Flag, Form, Labels, List, NAME, Nested, OrEmpty, Required, Size,
            TEXT, Text, Time, Words, quoted,
        };
    }
    pub mod reference {
        pub use gatewayd_config::reference::INTRODUCTION;
    }
    pub mod rules {
        pub use gatewayd_config::rules::{
            Band, Formula, Parsed, Presence, Rule, RuleKind, SUMMARY_REVISION, SUMMARY_TAGS, SUMMARY_TIME,
            Template, has_payload_tags,
        };
    }
    pub mod table {
        pub use gatewayd_config::table::{Entry, Key, Section, Shape, Table, entries};
    }
    pub mod topology {
        pub use gatewayd_config::topology::{
            Argument, Arguments, Binding, Exchange, exchange_kind, show_arguments,
        };
    }
    pub mod uplink {
        pub use gatewayd_config::uplink::{
            Auth, Backoff, Batch, Body, Bridge, BridgeTopic, Credential, Crossing, Downlink, Drain, Password,
            Protocol, Source, TOPIC_PLACEHOLDER, TopicSide, Uplink, Url, is_free_http_header,
        };
    }
}

pub mod documents {
    pub use gatewayd_documents::compat::{Alarm, Alarms, Loss, Queue, Reloaded, Trace, UplinkStatus};
    pub use gatewayd_documents::compat::{Problem, Published, QueuedMessage, RuleRun, RuleStatus, Status};
    pub use gatewayd_documents::{
        Acknowledged, AclLines, Ban, BanAdded, Binding, Caller, Certificate, Cleared, Client, Clock,
        Collection, Configuration, Connections, Death, Declared, Deleted, Denial, Disconnect, Document,
        Error, ErrorLane, Example, Exchange, FailingRoute, Finding, Flash, FollowedMessage, Forgotten,
        Kicked, LatestReading, Lifted, Listener, Login, Logout, Lost, MalformedPayload, Member, NearMiss,
        Overview, Page, Pager, Publisher, Purged, QueueFill, QueueMinute, Readings, Recovery, ReloadRefused,
        Remedy, Removals, Report, Retained, RetainedMessage, RetainedValue, RuleMessage, Selection, Series,
        Session, SessionDetails, SessionRemoved, Sessions, Settled, Shape, Step, Subscription, TakenMessage,
        Topic, TopicNode, Topology, TracedPayload, TracedSeries, Traffic, TrafficPeriod, UplinkTest,
        UplinkTestStep, User,
    };
    pub mod json {
        pub use gatewayd_documents::json::{Object, float, put_array, quoted};
    }
}

pub mod endpoint {
    pub use gatewayd_protocols::endpoint::{CONNECT_TIMEOUT, Cause, Peer};
}

pub mod gateway {
    #[doc(hidden)]
    pub use gatewayd_gateway::ConnectionInfo as Entrance;
    pub use gatewayd_gateway::compat::{
        End, Figures, Output, Protocol, ProtocolFamily, SeriesRequest, Tally, add_series, recover_broker,
    };
    pub use gatewayd_gateway::{
        Accept, CertificateFacts, ClassFigures, ConnectionInfo, Declaration, DirectPublish, Facts, Gateway,
        GatewayCounters, GatewayPolicy, Inspector, ListenerFacts, Listing, LogState, LoginCheck, LoginPolicy,
        LossReport, PendingPeek, PublishRefused, RecoveredBroker, Refusal, ServiceEvent, StoreCondition,
        StoreFigures, TakeId, Ticket, Undeclared, Verdict, WorkRefused, WorkSource, age_ms, broker_policy,
        check_series_transaction, check_topology, collection_rules, default_limits, fill, followed_json,
        full_in_s, reconcile_series, reconcile_series_age, series_options,
    };
    pub mod mosquitto_db {
        pub use gatewayd_gateway::mosquitto_db::read;
    }
}

pub mod glob {
    pub use gatewayd_base::glob::matches;
}

pub mod hash_map {
    pub use gatewayd_base::hash_map::{Map, Set, map, set};
}

pub mod http {
    pub use gatewayd_http::Response;
    pub mod admission {
        pub use gatewayd_http::admission::{Ban, BanAdded, Lifted};
    }
    pub mod collections {
        pub use gatewayd_http::compat::collection_query as query;
    }
    pub mod influx {
        pub use gatewayd_http::compat::{influx_query as query, influx_write as write};
        pub use gatewayd_http::influx::{error_of_2, health, is_influx};
    }
    pub mod metrics {
        pub use gatewayd_http::metrics::{
            CONTENT_TYPE, FAMILIES, Family, ProcessFigures, SeriesFigures, Type, render,
        };
    }
    pub mod openapi {
        pub use gatewayd_http::openapi::description;
    }
    pub mod page {
        pub use gatewayd_http::page::{MEDIA_TYPE, PAGE, policy};
    }
    pub mod query_string {
        pub use gatewayd_http::query_string::pairs;
    }
    pub mod routes {
        pub use gatewayd_http::compat::{Call, InventoryOperation, Operation, Route, call, find, routes};
        pub use gatewayd_http::routes::{Access, Answer, Kind, PAGE_ROWS_MAX, Parameter};
    }
    pub mod rules {
        pub use gatewayd_http::compat::RuleOperation;
    }
    pub mod uplinks {
        pub use gatewayd_http::compat::UplinkOperation;
    }
}

pub mod ids {
    pub use gatewayd_base::ids::{BatchNumber, ChunkNumber, ConnectionId, QueueId, RowKey};
}

pub mod influx {
    pub use gatewayd_influx::compat::{Changes, answer, answer_with_changes};
    pub use gatewayd_influx::{DATABASE_OF_ALL, Refusal, Request, VERSION, unit_ns};
    pub mod write {
        pub use gatewayd_influx::write::{BODY_BYTES_MAX, Batch, inflate};
    }
}

pub mod ingest {
    pub use gatewayd_ingest::compat::{Decoded, Forwarded, Taken};
    pub use gatewayd_ingest::{Collector, DATABASE_TOPICS, Durability, Fault, Lane, Route, fault};
    pub mod collector {
        pub use gatewayd_ingest::collector::{Collector, Example, Lane, fault};
        pub use gatewayd_ingest::compat::Taken;
    }
    pub mod last_values {
        pub use gatewayd_ingest::last_values::Latest;
    }
    pub mod line_protocol {
        pub use gatewayd_ingest::line_protocol::{Line, Lines, Point, WRITE_MESSAGE_BYTES, points};
    }
    pub mod overview {
        pub use gatewayd_ingest::overview::{collection, collections};
    }
    pub mod route {
        pub use gatewayd_ingest::route::{
            Decimal, Durability, Filter, Path, Pattern, PayloadFormat, Route, TimeFormat, TimePattern, Zone,
            parse_pattern, references, tag_name,
        };
    }
}

pub mod invariant {
    pub use gatewayd_base::invariant::{Sure, broken, broken_count};
}

pub mod limits {
    pub use gatewayd_base::limits::{
        ARGUMENTS_BYTES_MAX, BATCH_BYTES_SOFT, BATCH_ROWS_MAX, CLIENT_IDENTIFIER_BYTES_MAX,
        CONNECT_BYTES_MAX, FIELD_TABLE_DEPTH_MAX, FILTER_BYTES_PER_SESSION_MAX,
        FILTER_LEVELS_PER_SESSION_MAX, OUTPUT_BYTES_HIGH, OUTPUT_BYTES_LOW, OWED_BYTES_MAX,
        PENDING_RECORDS_MAX, PUBLISHER_WINDOW_SURE, READ_BYTES_MAX, RECEIVE_MAXIMUM, ROW_BYTES_MAX,
        SHARED_ADDRESS_BYTES_MAX, STEP_WORK, SUBSCRIPTIONS_PER_SESSION_MAX, TOPIC_ALIAS_BYTES_MAX,
        TOPIC_ALIASES_MAX, TOPIC_BYTES_MAX, TOPIC_LEVELS_MAX, UNPERSISTED_BYTES_MAX,
    };
}

pub mod message {
    pub use gatewayd_base::message::{
        Annotations, Assurance, Death, DeathReason, Message, PROPERTIES_AMQP10, PROPERTIES_AMQP091,
        PROPERTIES_MQTT5, Publisher, SHARED_EXCHANGE, Value, is_reserved, swap_separators,
    };
    pub mod record {
        pub use gatewayd_base::message::record::{
            Reader, put_bytes, put_integer, put_message, put_optional, read_message, read_optional,
        };
    }
}

pub mod mqtt {
    pub mod codec {
        #[doc(hidden)]
        pub use gatewayd_codec::mqtt::PropertyOwner as Place;
        pub use gatewayd_codec::mqtt::{
            Acknowledgement, Auth, ConnAck5, Connect, ConnectReturnCode, ControlPacket, Decoded, Disconnect,
            EncodeError, Fault, FixedHeader, PacketIdentifier, PacketType, Properties, PropertyId,
            PropertyList, PropertyOwner, PropertyType, PropertyValue, ProtocolError, ProtocolVersion,
            Publish, QualityOfService, REMAINING_LENGTH_MAX, ReasonCode, RetainHandling, Subscribe,
            SubscribeReturnCode, SubscriptionRequest, Subscriptions, TopicFilters, Unsubscribe, Will, decode,
            encode_acknowledgement, encode_connack, encode_connack5, encode_disconnect_reason,
            encode_empty_suback, encode_pingresp, encode_puback, encode_pubcomp, encode_publish,
            encode_publish_head, encode_pubrec, encode_pubrel, encode_suback, encode_unsuback,
            encode_unsuback5, publish_bytes, stray_answer, version_of_answer,
        };
        pub mod client {
            pub use gatewayd_codec::mqtt::client::{
                Acknowledgement, Auth, ConnAck, ConnAck5, Connect, ConnectReturnCode, Disconnect, Publish,
                RetainHandling, ServerPacket, SubAck, SubscribeReturnCode, SubscribeReturnCodes,
                SubscriptionRequest, UnsubAck, Will, decode_server_packet, encode_acknowledgement,
                encode_connect, encode_disconnect, encode_disconnect_reason, encode_pingreq, encode_puback,
                encode_pubcomp, encode_publish, encode_publish_head, encode_pubrec, encode_pubrel,
                encode_subscribe, encode_unsubscribe,
            };
        }
    }
    pub mod connection {
        pub use gatewayd_protocols::mqtt::connection::{Connection, Context, End, Next, ServerPolicy};
    }
    pub mod delivery {
        pub use gatewayd_protocols::mqtt::delivery::{Delivered, Delivering};
    }
}

pub mod output {
    pub use gatewayd_base::output::{OutputBuffer, SHARED_BYTES_MIN};
}

pub mod percent {
    pub use gatewayd_base::percent::{decoded, decoded_leniently, encoded};
}

pub mod random {
    pub use gatewayd_base::random::Random;
}

pub mod rules {
    pub use gatewayd_rules::compat::Feed;
    pub use gatewayd_rules::{
        AlarmFilter, Job as SummaryJob, JobResult as SummaryPage, Output, Presence, ReplayRefused, Rules,
        Trial, Visitor,
    };
}

pub mod series {
    pub use gatewayd_series::compat::{
        Account, Aggregate, Charge, Function, Query, QueryError, Reading, Scan, Source, StreamPage,
        StreamReading, Writer, gauges, run, wants,
    };
    pub use gatewayd_series::{
        Alignment, Allowed, Bucket, Cause, Condition, ConditionError, DefaultLimits, Dialect, EstimatedBy,
        Extent, Field, FieldRef, FieldType, FlushTo, Format, Item, Limit, MEASUREMENT_TAG, Member,
        OpenReport, Origin, Out, Outlook, Path, Removal, Report, Rules, Series, SeriesCounters, SeriesId,
        SeriesOptions, SeriesStore, Sink, Snapshot, Start, StreamStart, Twins, UNCONFIGURED_MAX, Value,
        check_collection_name, elements, field_types, line_name, members, put_json, put_label_value,
    };
    #[doc(hidden)]
    pub use gatewayd_series::{FieldRef as Place, OpenReport as Found};
    pub mod condition {
        #[doc(hidden)]
        pub use gatewayd_series::condition::FieldRef as Place;
        pub use gatewayd_series::condition::{
            Arithmetic, Condition, ConditionError, Expression, Field, FieldRef, Node, Operand, Operator,
            Pattern, PatternBudget,
        };
        pub mod tokenizer {
            pub use gatewayd_series::condition::tokenizer::{Language, Token, Unclosed, tokens, unquoted};
        }
    }
    pub mod copy {
        #[doc(hidden)]
        pub use gatewayd_series::copy::CopyPage as SeriesBite;
        pub use gatewayd_series::copy::{
            CopyPage, Restoring, SeriesEntry, compact, for_each, verifies, verify,
        };
    }
    pub mod document {
        pub use gatewayd_series::document::{
            DEPTH_MAX, DOCUMENT_BYTES_MAX, Malformed, Payload, check, unescape,
        };
    }
}

pub mod store {
    #[doc(hidden)]
    pub use gatewayd_store::RowSpan as Place;
    pub use gatewayd_store::{
        Batch, BatchBuilder, Disk, FILES, FOLDER_FORMAT, File, FileDisk, FolderError, NAME_FILE, OnCorrupt,
        OpenError, Persisted, Recovery, ReplayReport, RowSpan, Salvaged, Store, StoreError, StoreOptions,
        StoredChunk, Usage, compact, last_writer, set_aside, start_migrates, stored_bytes,
    };
    pub mod backend {
        pub use gatewayd_store::backend::{FileDisk, FolderError};
    }
    pub mod batch {
        #[doc(hidden)]
        pub use gatewayd_store::batch::RowSpan as Place;
        pub use gatewayd_store::batch::{Batch, BatchBuilder, Persisted, RowSpan};
    }
    pub mod chunk {
        pub use gatewayd_store::chunk::{
            BacklogChange, BacklogChanged, CHUNK_BYTES, ChunkPlan, ChunkRead, ChunkRows,
        };
    }
    pub mod copy {
        #[doc(hidden)]
        pub use gatewayd_store::copy::CopiedPage as CopiedBite;
        pub use gatewayd_store::copy::{CopiedEntry, CopiedPage, CopiedState, Table};
    }
    pub mod disk {
        pub use gatewayd_store::disk::{Disk, File, PAGE_BYTES};
    }
    pub mod exchange {
        pub use gatewayd_store::exchange::{UNFINISHED, commit, finish};
    }
    pub mod restore {
        pub use gatewayd_store::restore::{Restoring, verifies};
    }
    pub mod shadow {
        pub use gatewayd_store::shadow::Shadow;
    }
}

pub mod stream {
    pub use gatewayd_protocols::compat::{MessageForms, PageRequest};
    pub use gatewayd_protocols::stream::{
        FILTER_VALUE, MessageFilter, Operand, ReaderId, ReaderRefused, START_FORMS, Selector, StreamStart,
        Streams, exists, is_collection, means_collection, parse_start,
    };
}

pub mod text {
    pub use gatewayd_base::text::{
        excerpt, is_invisible, may_be_secret, normalize, replace_controls, shortened,
    };
}

pub mod time {
    pub use gatewayd_base::time::{Mono, Now, Stamp, Wall};
    pub mod calendar {
        pub use gatewayd_base::time::calendar::show;
    }
    pub mod moment {
        pub use gatewayd_base::time::moment::{Assumption, Moment, parse};
    }
    pub mod zone {
        pub use gatewayd_base::time::zone::{local, named};
    }
}

pub mod topic {
    pub use gatewayd_base::topic::{
        FilterLevel, TopicError, TopicFilter, TopicName, covers, doubt, filters_overlap, literal_beginning,
        matches, matches_text, parse_typed,
    };
}

pub mod units {
    pub use gatewayd_base::units::{
        DAY, GIB, HOUR, KIB, MIB, MINUTE, SECOND, TIB, parse_bytes, parse_duration, show_bytes, show_duration,
    };
}

pub mod uplink {
    pub use gatewayd_uplink::compat::{Protocols, advice};
    pub use gatewayd_uplink::{
        Arrival, Context, Dial, DialEvent, MoveRefused, Order, Replay, STEP_TIMEOUT, State, UplinkOutput,
        Uplinks, open_spools, printable,
    };
    pub mod link {
        pub use gatewayd_uplink::compat::{Command, Link, LinkEvent, Wire};
        pub use gatewayd_uplink::link::{
            COMMANDS_IN_FLIGHT, Failure, FailureKind, HeaderValue, LinkSetup, Offer, Outcome, Outgoing, Step,
            Token, Verdict,
        };
        pub mod amqp091 {
            pub use gatewayd_uplink::link::amqp091::{Amqp091Link, Convert};
        }
        pub mod amqp10 {
            pub use gatewayd_uplink::link::amqp10::{Amqp10Link, ContainerOf};
        }
        pub mod http {
            pub use gatewayd_uplink::link::http::HttpLink;
        }
        pub mod mqtt {
            pub use gatewayd_uplink::link::mqtt::{Convert, MqttLink};
        }
    }
}

pub mod websocket {
    pub use gatewayd_codec::websocket::{
        Client, CloseCode, Frames, HEAD_BYTES_MAX, PacketFramer, Refusal, Rules, Site, Upgrade, answer,
        is_loopback_host, put_close, put_data_header,
    };
}
