//! Takes the digests of a summary to its archive in the message's properties. So they reach flash in one row with the
//! summary, and its other receivers get the same body and headers as without them.

use bytes::Bytes;
use gatewayd_base::message::record::{Reader, put_bytes};

/// The first byte of such properties. The lower ones stand for the protocols, as `PROPERTIES_MQTT5` does.
const PROPERTIES_SUMMARY: u8 = 4;

/// The properties of a summary that has digests.
#[derive(Clone, Copy, Debug)]
pub struct SummaryProperties<'p> {
    /// What its receivers see, as properties of MQTT 5.
    pub headers: &'p [u8],
    /// The name of the archive's collection.
    pub collection: &'p str,
    /// A JSON object.
    pub digests: &'p [u8],
}

impl<'p> SummaryProperties<'p> {
    /// `None` for the properties of any other message.
    #[must_use]
    #[inline]
    pub fn read(properties: &'p [u8]) -> Option<Self> {
        let mut reader = Reader::new(properties.strip_prefix(&[PROPERTIES_SUMMARY])?);
        Some(Self { headers: reader.bytes()?, collection: reader.string()?, digests: reader.bytes()? })
    }

    #[must_use]
    pub fn to_stored(self) -> Bytes {
        let mut stored = vec![PROPERTIES_SUMMARY];
        for part in [self.headers, self.collection.as_bytes(), self.digests] {
            put_bytes(&mut stored, part);
        }
        stored.into()
    }
}
