//! The verbs about the gateway as a whole, and about the program itself.

use super::{Argument, JSON, Kind, SHELLS, VERB, Verb};
use gatewayd_http::routes::Operation;

pub(super) const RUN: Verb = Verb {
    name: "run",
    summary: "Run the gateway (the default)",
    examples: &["gatewayd run", "gatewayd run --config plant.toml"],
    arguments: &[],
    ..VERB
};

pub(super) const DEMO: Verb = Verb {
    name: "demo",
    summary: "Try it out with a simulated plant, on a temporary folder",
    examples: &["gatewayd demo", "gatewayd demo --for 30s"],
    arguments: &[Argument {
        name: "for",
        kind: Kind::Text,
        summary: "Run this long, such as 30s: cut the line, kill the gateway, and exit 1 if a reading is missing",
    }],
    ..VERB
};

pub(super) const CHECK_CONFIG: Verb = Verb {
    name: "check-config",
    summary: "Check the configuration and its files",
    examples: &["gatewayd check-config", "gatewayd check-config --config plant.toml --show-effective"],
    arguments: &[Argument {
        name: "show-effective",
        kind: Kind::Flag,
        summary: "Print every setting with the value that holds, as TOML",
    }],
    ..VERB
};

pub(super) const STATUS: Verb = Verb {
    name: "status",
    summary: "Show health and counters",
    examples: &[
        "gatewayd status",
        "gatewayd status --check",
        "gatewayd --url https://plant-7:8443 --ca ca.pem --user ann status",
    ],
    arguments: &[
        JSON,
        Argument {
            name: "check",
            kind: Kind::Flag,
            summary: "For monitoring: exit 0 when healthy, 1 when not or while a loss is unacknowledged, 3 when unreachable",
        },
        Argument {
            name: "ignore-losses",
            kind: Kind::Flag,
            summary: "With --check, for a probe that restarts the gateway: losses do not count",
        },
        Argument { name: "watch", kind: Kind::Flag, summary: "Show it again every two seconds" },
    ],
    asks: Some(Operation::Status),
    ..VERB
};

pub(super) const DOCTOR: Verb = Verb {
    name: "doctor",
    summary: "Diagnose problems and suggest fixes",
    examples: &["gatewayd doctor", "gatewayd doctor --json"],
    arguments: &[JSON],
    asks: Some(Operation::Status),
    ..VERB
};

pub(super) const SUPPORT: Verb = Verb {
    name: "support",
    summary: "Write versions, configuration, findings and log into one file, without secrets",
    examples: &["gatewayd support plant-7.txt"],
    arguments: &[Argument {
        name: "FILE",
        kind: Kind::Word,
        summary: "File to write; - for standard output",
    }],
    ..VERB
};

pub(super) const RELOAD: Verb = Verb {
    name: "reload",
    summary: "Reload the configuration, all or nothing",
    examples: &["gatewayd reload"],
    asks: Some(Operation::Reload),
    ..VERB
};

pub(super) const MANUAL: Verb = Verb {
    name: "manual",
    summary: "Write the manual pages",
    examples: &["gatewayd manual /usr/local/share/man/man8"],
    arguments: &[Argument {
        name: "FOLDER",
        kind: Kind::Word,
        summary: "Where, such as /usr/share/man/man8",
    }],
    ..VERB
};

pub(super) const OPENAPI: Verb = Verb {
    name: "openapi",
    summary: "Describe the HTTP API",
    examples: &["gatewayd openapi > openapi.json"],
    ..VERB
};

pub(super) const COMPLETIONS: Verb = Verb {
    name: "completions",
    summary: "Print shell completions",
    examples: &["gatewayd completions bash > /etc/bash_completion.d/gatewayd"],
    arguments: &[Argument { name: "SHELL", kind: Kind::OneOf(&SHELLS), summary: "Which shell" }],
    ..VERB
};
