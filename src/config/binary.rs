//! The keys of `[ingest.NAME]` that decode binary payloads.

use gatewayd_base::sort::CollectTree;
use gatewayd_ingest::binary::{Criterion, Encoding, Field, Fields, Layout, Layouts, Position};
use gatewayd_ingest::route::{Path, PayloadFormat};
use gatewayd_series::Condition;

use super::SiteConfig;
use super::fields::{FieldTable, Optional, Place};
use super::findings::{Findings, key_path};
use super::form::{Count, OrEmpty, Text, Words};
use super::ingest::FIELD;
use super::table::keys;

const CRITERION: Text<Criterion> = Text("a condition", parse_criterion, |criterion| criterion.text.clone());

keys! {
    for Layout {
        /// The values in a binary payload: `{ temp = { byte = 0, type = "i16", scale = 0.1 } }`.
        fields: Fields<Position>, FieldTable;
        /// The field of a document that has the bytes. If empty, they are the whole payload.
        bytes_from: Option<Path>, OrEmpty(FIELD, "none");
        /// How the bytes are written.
        encoding: Encoding, Words(&[("raw", Encoding::Raw), ("hex", Encoding::Hex), ("base64", Encoding::Base64)]);
        /// A condition as for `--where`. Other payloads are stored without `fields`.
        decode_if: Option<Criterion>, OrEmpty(CRITERION, "none");
    }
}

keys! {
    for Position {
        /// Position of the first byte, from 0.
        byte: Option<u16>, Optional(Count(0, 65_535));
    }
}

impl Place for Position {
    const EXAMPLE: &'static str = "{ temp = { byte = 0, type = \"i16\" } }";

    fn check(&self, _: &Field) -> Result<(), String> {
        match self.byte {
            Some(_) => Ok(()),
            None => Err("needs `byte`, the position of its first byte from 0".to_owned()),
        }
    }
}

impl SiteConfig {
    /// How the routes that have `fields` decode their payloads.
    #[must_use]
    pub fn layouts(&self) -> Layouts {
        self.binary.iter().map(|(name, layout)| (name.to_owned(), layout.clone())).collect_tree()
    }
}

pub(super) fn check(config: &mut SiteConfig, findings: &mut Findings) {
    for route in &config.routes {
        let layout = config.binary.of(&route.name);
        let key = |name| key_path(&["ingest", &route.name, name]);
        if *layout == Layout::default() || !findings.is_sound(&key("bytes_from")) {
            continue;
        }
        if layout.fields.is_empty() {
            findings.refuse(&key("fields"), format!("is missing: it wants {}", Position::EXAMPLE));
        } else if layout.bytes_from.is_some() {
            if layout.encoding == Encoding::Raw {
                findings
                    .refuse(&key("encoding"), "must be \"hex\" or \"base64\" for the text in `bytes_from`");
            }
            if !matches!(route.format, PayloadFormat::Json | PayloadFormat::Cbor) {
                findings.refuse(&key("bytes_from"), "only JSON and CBOR have such a field");
            }
        } else {
            let of_documents = [
                ("format", route.format != PayloadFormat::Json),
                ("each", route.each.is_some()),
                ("tags_from", route.tags_from.is_some()),
            ];
            for (name, _) in of_documents.into_iter().filter(|(_, is_set)| *is_set) {
                findings.refuse(
                    &key(name),
                    "with `fields` the whole payload is bytes, unless `bytes_from` is set",
                );
            }
        }
    }
}

fn parse_criterion(text: &str) -> Result<Criterion, String> {
    match Condition::parse(text) {
        Ok(condition) => Ok(Criterion { text: text.to_owned(), condition }),
        Err(error) => Err(format!("is no condition: at character {}, {}", error.at + 1, error.what)),
    }
}
