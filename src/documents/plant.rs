//! Documents about the plant as people see it: captions, tiles and wall displays.

use std::collections::BTreeMap;

use serde_json::Value;

use super::documents;

documents! {
    /// What people call the series of a topic or of a pattern. A member that is null is left to other captions.
    pub struct Caption {
        /// A topic, or a filter whose levels may have names: `sensors/+room/temp`.
        pub topic: String,
        /// The tags that a series must have.
        pub tags: BTreeMap<String, String>,
        /// The name. `{room}` stands for a named level or a tag.
        pub name: Option<String>,
        /// The group of its tile.
        pub group: Option<String>,
        /// The field that its tile shows.
        pub main: Option<String>,
        /// Whether its tile is left out.
        pub hidden: Option<bool>,
        /// What it says of each field.
        pub fields: BTreeMap<String, FieldCaption>,
        /// It stands in the configuration.
        pub declared: bool,
    }

    /// How a field is shown.
    pub struct FieldCaption {
        /// What people call the field.
        pub name: Option<String>,
        /// Its unit.
        pub unit: Option<String>,
        /// The digits after the decimal sign.
        pub decimals: Option<u8>,
        /// Whether it is the total of a meter.
        pub counter: Option<bool>,
    }

    /// The result of setting a caption.
    pub struct CaptionSet {
        /// The caption; null if nothing is left of it.
        pub caption: Option<Caption>,
        /// The series that it covers now.
        pub series: usize,
        /// Why it may not do what was meant.
        pub warning: Option<String>,
    }

    /// The result of removing a caption.
    pub struct CaptionsRemoved {
        /// The captions that are gone.
        pub removed: usize,
    }

    /// A page of tiles.
    pub struct Tiles {
        /// The gateway's time, from which ages count.
        pub now_ms: i64,
        /// The tiles that meet all parameters.
        pub total: usize,
        /// The tiles with an open alarm, whatever `group` and `state` ask for.
        pub alarms: usize,
        /// The stale tiles, counted in the same way.
        pub stale: usize,
        /// When the first point of each line begins.
        pub line_start_ms: i64,
        /// The time that one point stands for.
        pub line_step_ms: i64,
        /// The first 200 groups, counted in the same way.
        pub groups: Vec<TileGroup>,
        /// The tiles of this page.
        pub tiles: Vec<Tile>,
    }

    /// A group of tiles.
    pub struct TileGroup {
        /// Its name; empty for the tiles without a group.
        pub name: String,
        /// Its tiles.
        pub tiles: usize,
        /// Those with an open alarm.
        pub alarms: usize,
        /// Those that are stale.
        pub stale: usize,
    }

    /// A series as people see it.
    pub struct Tile {
        /// Names the series in other requests. It follows from collection, topic and tags.
        pub id: String,
        /// The collection of its readings.
        pub collection: String,
        /// Their topic.
        pub topic: String,
        /// Their tags.
        pub tags: BTreeMap<String, String>,
        /// The name from a caption, or else the topic.
        pub name: String,
        /// A caption has given the name.
        pub named: bool,
        /// Its group; empty for none.
        pub group: String,
        /// It is listed only on request.
        pub hidden: bool,
        /// The value that the tile shows; null if the readings have none.
        pub main: Option<TileValue>,
        /// Up to 32 values, the main one first.
        pub fields: Vec<TileValue>,
        /// The time of the oldest reading.
        pub first_at_ms: i64,
        /// The time of the newest reading.
        pub last_at_ms: i64,
        /// The main value is older than it should be.
        pub stale: bool,
        /// The age from which that is so.
        pub stale_after_ms: i64,
        /// The gravest of its open alarms.
        pub alarm: Option<TileAlarm>,
        /// The last day: means of the main value, or what a counter has added. Null for a text, and until it is computed.
        pub line: Option<Vec<Option<f64>>>,
        /// The sensors that it has replaced, the oldest first.
        pub earlier: Vec<EarlierSeries>,
        /// Readings are missing within its line, or after its value. Left out if false.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub incomplete: bool,
    }

    /// The last value of a field.
    pub struct TileValue {
        /// The field, as a query names it.
        pub field: String,
        /// What people call it.
        pub name: String,
        /// A number, a text or a boolean.
        pub value: Value,
        /// Its unit.
        pub unit: Option<String>,
        /// The digits to show after the decimal sign.
        pub decimals: Option<u8>,
        /// It is the total of a meter.
        pub counter: bool,
        /// The time of the reading that had it.
        pub time_ms: i64,
    }

    /// An open alarm of a tile.
    pub struct TileAlarm {
        /// The rule's name.
        pub rule: String,
        /// raised or silent.
        pub state: String,
        /// When the condition or the silence began.
        pub since_ms: i64,
        /// One sentence for a person.
        pub text: String,
        /// Who has acknowledged it; null if nobody has.
        pub acknowledged_by: Option<String>,
        /// Until when it is muted; null if it is not.
        pub muted_until_ms: Option<i64>,
        /// The open alarms of the series, this one included.
        pub open: usize,
        /// The limits of the rule.
        pub limits: Vec<AlarmLimit>,
    }

    /// A series whose name has gone to another.
    pub struct EarlierSeries {
        /// What its tile's id was.
        pub id: String,
        /// The topic of its readings.
        pub topic: String,
        /// Their tags.
        pub tags: BTreeMap<String, String>,
        /// The time of its newest reading.
        pub last_at_ms: i64,
    }

    /// What a chart shows of the alarms of a series.
    pub struct TileAlarms {
        /// The limits of the rules that watch it.
        pub limits: Vec<AlarmLimit>,
        /// Its times in alarm, the oldest first.
        pub spans: Vec<AlarmSpan>,
        /// The history of alarms begins here; null if it is whole.
        pub known_since_ms: Option<i64>,
    }

    /// A comparison of a field with a number, in the condition that raises an alarm.
    pub struct AlarmLimit {
        /// The rule's name.
        pub rule: String,
        /// The field.
        pub field: String,
        /// `>`, `>=`, `<` or `<=`.
        pub operator: String,
        /// The number.
        pub value: f64,
    }

    /// A time in alarm.
    pub struct AlarmSpan {
        /// The rule's name.
        pub rule: String,
        /// raised or silent.
        pub state: String,
        /// When the condition or the silence began.
        pub since_ms: i64,
        /// When it ended; null while the alarm is open.
        pub until_ms: Option<i64>,
    }

    /// What a rule looks for.
    pub struct RuleConditions {
        /// The rule's name.
        pub rule: String,
        /// alarm, deadband, summary or filter.
        pub kind: String,
        /// The collection that it reads.
        pub collection: String,
        /// Its topic filters.
        pub topics: Vec<String>,
        /// Its key `where`.
        pub condition: Option<String>,
        /// The condition that raises an alarm.
        pub raise: Option<String>,
        /// The condition that clears it.
        pub clear: Option<String>,
        /// How long `raise` must hold.
        pub for_ms: Option<i64>,
        /// How long `clear` must hold.
        pub clear_for_ms: Option<i64>,
        /// The silence that raises an alarm.
        pub silent_ms: Option<i64>,
        /// The interval of reminders.
        pub remind_ms: Option<i64>,
        /// The limits in `raise`.
        pub limits: Vec<AlarmLimit>,
        /// What it does, in sentences.
        pub text: String,
    }

    /// A wall display: a choice of tiles that a key may read.
    pub struct Display {
        /// Its title.
        pub name: String,
        /// Groups of which it shows all tiles.
        pub groups: Vec<String>,
        /// Single tiles, which stand before the groups.
        pub tiles: Vec<ChosenTile>,
        /// The user who chose them, and under whose access rules it reads; null without a login.
        pub by: Option<String>,
        /// When it was made.
        pub created_ms: i64,
        /// When its key was last used; null if not since the gateway's start.
        pub seen_ms: Option<i64>,
    }

    /// A tile on a wall display.
    pub struct ChosenTile {
        /// The tile's id.
        pub id: String,
        /// Its name when it was chosen. The name finds the successor of a series that is gone.
        pub name: String,
        /// Its group at that time.
        pub group: String,
        /// The field that is shown; null for the main one.
        pub field: Option<String>,
    }

    /// A new wall display with its key, which is shown only this once.
    pub struct DisplayKey {
        /// The display.
        pub display: Display,
        /// The key, for `Authorization: Bearer`.
        pub key: String,
        /// The address for a browser, behind that of the gateway.
        pub address: String,
    }

    /// All that the key of a wall display can read.
    pub struct Wall {
        /// The display's title.
        pub name: String,
        /// The gateway's time, from which ages count.
        pub now_ms: i64,
        /// When the first point of each line begins.
        pub line_start_ms: i64,
        /// The time that one point stands for.
        pub line_step_ms: i64,
        /// Tiles beyond the 100 that a display shows.
        pub left_out: usize,
        /// Its tiles.
        pub tiles: Vec<WallTile>,
    }

    /// A tile of a wall display.
    pub struct WallTile {
        /// The name of the series.
        pub name: String,
        /// Its group; empty for none.
        pub group: String,
        /// The chosen value; null if it or its series is gone.
        pub main: Option<TileValue>,
        /// The value is older than it should be, or gone.
        pub stale: bool,
        /// The age from which that is so.
        pub stale_after_ms: i64,
        /// raised or silent; null without an open alarm.
        pub alarm: Option<String>,
        /// When the alarm's condition began.
        pub alarm_since_ms: Option<i64>,
        /// Somebody has acknowledged the alarm.
        pub acknowledged: bool,
        /// The last day, as on a tile.
        pub line: Option<Vec<Option<f64>>>,
        /// Readings are missing within its line, or after its value. Left out if false.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub incomplete: bool,
    }
}
