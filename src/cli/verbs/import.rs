//! The verbs that take over what another server had.

use super::{Kind, Verb, group, local, option, word};
use crate::cli::parser::Given;
use crate::cli::{Command, MosquittoImport, RabbitMqImport};

pub(super) const IMPORT: Verb = group(
    "import",
    "Migrate from Mosquitto or RabbitMQ",
    &[
        local("mosquitto", "Convert a mosquitto.conf", mosquitto)
            .with(&[
                option("source", Kind::Path, "File to read [default: /etc/mosquitto/mosquitto.conf]"),
                option(
                    "output",
                    Kind::Path,
                    "File to write, which must not be there [default: standard output]",
                ),
            ])
            .examples(&["gatewayd import mosquitto --output /etc/gateway.d/10-mosquitto.toml"]),
        local("mosquitto-db", "Import retained messages and sessions into a stopped gateway", mosquitto_db)
            .with(&[word("FILE", "Its mosquitto.db")])
            .examples(&["gatewayd import mosquitto-db /var/lib/mosquitto/mosquitto.db"]),
        local("rabbitmq", "Convert RabbitMQ's exchanges, queues, users, policies and shovels", rabbitmq)
            .with(&[
                word("FILE", "What rabbitmqctl export_definitions wrote"),
                option(
                    "output",
                    Kind::Path,
                    "File to write, which must not be there; users go beside it [default: standard output]",
                ),
                option("vhost", Kind::List, "Virtual hosts to take [default: all]"),
            ])
            .examples(&["gatewayd import rabbitmq definitions.json --output /etc/gateway.d/rabbitmq.toml"]),
    ],
);

fn mosquitto(given: Given<'_>) -> Command {
    let source = given.value("source").unwrap_or_else(|| "/etc/mosquitto/mosquitto.conf".into());
    Command::ImportMosquitto(MosquittoImport { source, output: given.value("output") })
}

fn mosquitto_db(given: Given<'_>) -> Command {
    Command::ImportMosquittoDb { config: given.config(), file: given.word("FILE").into() }
}

fn rabbitmq(given: Given<'_>) -> Command {
    Command::ImportRabbitMq(RabbitMqImport {
        source: given.word("FILE").into(),
        output: given.value("output"),
        virtual_hosts: given.words("vhost"),
    })
}
