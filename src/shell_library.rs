//! The released items of `host`, `daemon` and `cli`, under the paths of their release. Like `library.rs`, the list
//! never grows.

#![cfg_attr(clippy, expect(deprecated, reason = "the list offers the old shapes"))]

pub mod backup {
    pub mod archive {
        pub use gatewayd_host::backup::archive::{ArchiveError, Ending, Run, Writer, read};
    }
    pub mod restore {
        pub use gatewayd_host::backup::restore::{Bounds, Contents, RestoreError, check, restore};
    }
}

pub mod cli {
    pub use gatewayd_cli::compat::{Invocation, Request, Show, parse, render_status, run_local};
    pub use gatewayd_cli::{
        ApiRequest, CertificateCommand, Command, MosquittoImport, Online, Printer, RabbitMqImport, Restore,
        SYSTEM_SOCKET, Setup, StorageCommand, backup, certificate, compact, control_socket, import_mosquitto,
        import_rabbitmq, no_answer, read_command, refuse_repair, render_reload, restore, setup, verify,
        verify_running,
    };
    #[doc(hidden)]
    pub use gatewayd_cli::{Printer as Shower, ReadingsImport};
    pub use gatewayd_host::admin::acl_test::{AclTest, acl_test};
    pub use gatewayd_host::admin::check_config::check_config;
    pub use gatewayd_host::admin::ingest_test::{IngestTest, ingest_test};
    pub use gatewayd_host::admin::user::{UserAction, UserCommand, user};
    pub use gatewayd_host::doctor::{doctor, findings, show_findings};
    pub use gatewayd_host::files::own_state;
    pub use gatewayd_host::terminal::{Ask, Exit, Io};
    pub mod remote {
        pub use gatewayd_cli::compat::{invocation, request, request_on_files};
        pub use gatewayd_cli::{Remote, exit_of};
    }
    pub mod selection {
        pub use gatewayd_cli::Get;
        pub use gatewayd_cli::compat::announce;
    }
}

pub mod net {
    pub use gatewayd_cli::import_mosquitto_db;
    pub use gatewayd_daemon::compat::{repair, run};
    pub use gatewayd_daemon::{BindError, RunError, foreseen_removals, repair_state, run_daemon};
    pub use gatewayd_host::clock::Clock;
    pub mod client {
        pub use gatewayd_cli::compat::target::Client;
        pub use gatewayd_host::client::{Body, pause, refusal};
    }
    pub mod demo {
        pub use gatewayd_cli::demo::{end_with_demo, run};
    }
    pub mod log {
        pub use gatewayd_daemon::log::{set_level, start};
    }
    pub mod target {
        pub use gatewayd_cli::compat::target::Target;
    }
}

pub mod settings {
    pub use gatewayd_host::settings::compat::Settings;
    pub use gatewayd_host::settings::{LoadedSettings, SettingsSource, store_options};
}

pub mod tls {
    pub use gatewayd_host::tls::{Certificates, ClientCertificates, TlsError, Validity, client_name};
}
