//! The verbs that let devices in: `setup` and `cert`.

use super::access::PASSWORD_STDIN;
use super::{Argument, Kind, VERB, Verb};

const NAMES: Argument = Argument {
    name: "name",
    kind: Kind::List,
    summary: "A host name or address by which clients reach the gateway; repeat it for several [default: this machine's]",
};
const FOLDER: Argument = Argument {
    name: "folder",
    kind: Kind::Folder,
    summary: "Folder of the CA [default: gateway/certs beside the configuration file]",
};
const DAYS: Kind = Kind::Number { min: 1, max: 10_000 };

pub(super) const SETUP: Verb = Verb {
    name: "setup",
    summary: "Let devices in: make certificates, an administrator and TLS listeners",
    examples: &[
        "gatewayd setup --admin ann",
        "gatewayd setup --admin ann --name gw.plant.example --name 10.0.0.5",
    ],
    arguments: &[
        Argument {
            name: "admin",
            kind: Kind::Required,
            summary: "Name of the first user, who can administer",
        },
        PASSWORD_STDIN,
        NAMES,
    ],
    ..VERB
};

pub(super) const CERT: Verb = Verb {
    name: "cert",
    summary: "Issue and revoke certificates with the site's own CA",
    verbs: &[
        Verb {
            name: "gateway",
            summary: "Issue or renew the gateway's certificate; make the CA if there is none",
            examples: &["gatewayd cert gateway", "gatewayd cert gateway --name gw.plant.example,10.0.0.5"],
            arguments: &[
                NAMES,
                Argument { name: "days", kind: DAYS, summary: "How long it holds [default: 820]" },
                FOLDER,
            ],
            ..VERB
        },
        Verb {
            name: "device",
            summary: "Issue certificates with which devices log in",
            examples: &["gatewayd cert device boiler", "gatewayd cert device pump-1 pump-2 --output pumps"],
            arguments: &[
                Argument { name: "DEVICE", kind: Kind::Words, summary: "The user name that the device gets" },
                Argument {
                    name: "output",
                    kind: Kind::Folder,
                    summary: "Where DEVICE.pem, DEVICE.key and ca.pem go [default: the current folder]",
                },
                Argument { name: "days", kind: DAYS, summary: "How long they hold [default: 3650]" },
                FOLDER,
            ],
            ..VERB
        },
        Verb {
            name: "revoke",
            summary: "Revoke all certificates of a lost or retired device",
            examples: &["gatewayd cert revoke boiler"],
            arguments: &[
                Argument {
                    name: "DEVICE",
                    kind: Kind::Words,
                    summary: "The name that cert device was given",
                },
                FOLDER,
            ],
            ..VERB
        },
    ],
    ..VERB
};
