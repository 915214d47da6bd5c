//! Where readings come from, and its stored form.

use gatewayd_base::message::record::{Reader, put_bytes};

/// The tag that holds the measurement of a reading that came as line protocol.
pub const MEASUREMENT_TAG: &str = "_measurement";
/// The tag of a series that was parted from another. Its value is the ID of the first gateway of its readings.
pub const SITE_TAG: &str = "from_site";

/// A write to InfluxDB's HTTP API is a message on this topic and the name of its database.
pub const DATABASE_TOPICS: &str = "influx/";

/// An origin with more bytes of topic and tags than this gets no series of its own.
const ORIGIN_BYTES_MAX: usize = 1024;

/// Where readings come from: one topic with one set of tags.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Origin {
    pub topic: Box<str>,
    /// Names and values, sorted by name.
    pub tags: Vec<(Box<str>, Box<str>)>,
}

impl Origin {
    /// The value of a tag.
    #[must_use]
    pub fn tag(&self, name: &str) -> Option<&str> {
        self.tags.iter().find(|(tag, _)| &**tag == name).map(|(_, value)| &**value)
    }

    /// True if its readings came by a write to InfluxDB's API, so that its topic only repeats database and measurement.
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.topic.starts_with(DATABASE_TOPICS) && self.tag(MEASUREMENT_TAG).is_some()
    }

    /// Bytes of the topic and of the tags.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.topic.len() + self.tags.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
    }

    /// True when its readings go to the shared series however few series there are.
    #[must_use]
    pub fn is_long(&self) -> bool {
        self.bytes() > ORIGIN_BYTES_MAX
    }

    /// Appends the stored form: topic, then name and value of each tag (bytes each).
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        put_bytes(out, self.topic.as_bytes());
        for (name, value) in &self.tags {
            put_bytes(out, name.as_bytes());
            put_bytes(out, value.as_bytes());
        }
    }

    /// Reads what [`Origin::put`] wrote, to the end.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let topic = reader.string()?.into();
        let mut tags = Vec::new();
        while !reader.is_empty() {
            tags.push((reader.string()?.into(), reader.string()?.into()));
        }
        Some(Self { topic, tags })
    }
}
