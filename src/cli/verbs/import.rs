//! The verbs that take over what another server had.

use super::{Argument, Kind, VERB, Verb};

pub(super) const IMPORT: Verb = Verb {
    name: "import",
    summary: "Migrate from Mosquitto or RabbitMQ",
    verbs: &[
        Verb {
            name: "mosquitto",
            summary: "Convert a mosquitto.conf",
            examples: &["gatewayd import mosquitto --output /etc/gateway.d/10-mosquitto.toml"],
            arguments: &[
                Argument {
                    name: "source",
                    kind: Kind::Path,
                    summary: "File to read [default: /etc/mosquitto/mosquitto.conf]",
                },
                Argument {
                    name: "output",
                    kind: Kind::Path,
                    summary: "File to write, which must not be there [default: standard output]",
                },
            ],
            ..VERB
        },
        Verb {
            name: "mosquitto-db",
            summary: "Import retained messages and sessions into a stopped gateway",
            examples: &["gatewayd import mosquitto-db /var/lib/mosquitto/mosquitto.db"],
            arguments: &[Argument { name: "FILE", kind: Kind::Word, summary: "Its mosquitto.db" }],
            ..VERB
        },
        Verb {
            name: "rabbitmq",
            summary: "Convert RabbitMQ's exchanges, queues, users, policies and shovels",
            arguments: &[
                Argument {
                    name: "FILE",
                    kind: Kind::Word,
                    summary: "What rabbitmqctl export_definitions wrote",
                },
                Argument {
                    name: "output",
                    kind: Kind::Path,
                    summary: "File to write, which must not be there; users go beside it [default: standard output]",
                },
                Argument { name: "vhost", kind: Kind::List, summary: "Virtual hosts to take [default: all]" },
            ],
            examples: &["gatewayd import rabbitmq definitions.json --output /etc/gateway.d/rabbitmq.toml"],
            ..VERB
        },
    ],
    ..VERB
};
