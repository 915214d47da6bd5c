//! Documents about sessions, subscriptions, users, exchanges and bindings.

use super::documents;

documents! {
    /// An MQTT session, whether its client is connected or not.
    pub struct Session {
        /// The client identifier that names it.
        pub client_identifier: String,
        /// The user that it belongs to.
        pub user_name: Option<String>,
        /// Its client is connected.
        pub connected: bool,
        /// It outlives its connection and a restart.
        pub persistent: bool,
        /// Address and port of its client, while that is connected.
        pub peer: Option<String>,
        /// Its topic filters.
        pub subscriptions: usize,
        /// Messages that wait for delivery.
        pub ready: usize,
        /// Messages delivered and not acknowledged yet.
        pub in_flight: usize,
        /// Size of its messages.
        pub bytes: u64,
        /// Age of the oldest message.
        pub oldest_ms: Option<u64>,
        /// Messages that it dropped since the start.
        pub dropped: u64,
        /// How long its client has been away, at least.
        pub offline_ms: Option<u64>,
        /// Time until it ends unless its client returns; null while connected, or if it never ends.
        pub expires_in_s: Option<u64>,
        /// How the client's last connection ended, if that was since the gateway's start.
        pub last_disconnect: Option<Disconnect>,
    }

    /// A session with its subscriptions.
    pub struct SessionDetails {
        /// The session.
        pub session: Session,
        /// Its first 100 subscriptions.
        pub subscriptions: Vec<Subscription>,
    }

    /// The end of a client's last connection.
    pub struct Disconnect {
        /// MQTT client identifier, or AMQP connection name.
        pub client_identifier: String,
        /// User that it was logged in as.
        pub user_name: Option<String>,
        /// Protocol and version that it spoke.
        pub protocol: String,
        /// Its address and port.
        pub peer: String,
        /// When the connection ended.
        pub ended_at_ms: u64,
        /// How long the connection had lasted.
        pub lasted_ms: u64,
        /// The reason as the metrics name it, such as `keep_alive`.
        pub reason: String,
        /// The reason in words.
        pub why: String,
    }

    /// An error or a refusal of a client, once or often.
    pub struct ClientError {
        /// MQTT client identifier, or AMQP connection name, of the client that has made it last.
        pub client_identifier: String,
        /// User that it was logged in as, or has tried to be.
        pub user_name: Option<String>,
        /// Protocol and version that it spoke.
        pub protocol: String,
        /// Its address, without the port.
        pub address: String,
        /// What the gateway did: `connection_closed`, `channel_closed`, `not_declared`, `session_ended`,
        /// `link_detached`, `message_rejected`, `request_refused`, `handshake_failed`, `login_refused`,
        /// `connection_refused`, `limit_reached`, `publish_denied`, `subscribe_denied`, `deliver_denied` or
        /// `identifier_shared`.
        pub kind: String,
        /// The code and the text that the client was sent, or why it was turned away.
        pub reason: String,
        /// How often it has happened.
        pub count: u64,
        /// When it first happened.
        pub first_at_ms: u64,
        /// When it last happened.
        pub last_at_ms: u64,
    }

    /// A subscription of an MQTT session.
    pub struct Subscription {
        /// The session.
        pub client_identifier: String,
        /// The topic filter, with `$share/GROUP/` before it if it is shared.
        pub filter: String,
        /// The highest quality of service with which it delivers.
        pub qos: u8,
        /// The client's own messages are not delivered to it.
        pub no_local: bool,
        /// Messages keep their publisher's retain flag.
        pub retain_as_published: bool,
        /// Its MQTT 5 subscription identifier.
        pub identifier: Option<u32>,
    }

    /// The answer to the removal of a session.
    pub struct SessionRemoved {
        /// Messages that it still held.
        pub discarded: u64,
    }

    /// A user of the password file, or one that the configuration gives a role.
    pub struct User {
        /// The user name.
        pub name: String,
        /// `viewer`, `operator` or `admin`; null for a user without a role.
        pub role: Option<String>,
        /// The password file has the user. Without that, only a certificate logs in under this name.
        pub has_password: bool,
        /// MQTT and AMQP connections that are logged in under this name.
        pub connections: usize,
    }

    /// An AMQP exchange.
    pub struct Exchange {
        /// Its name; empty for the default exchange.
        pub name: String,
        /// `direct`, `fanout`, `topic`, `headers`, `x-consistent-hash` or `x-local-random`.
        pub kind: String,
        /// It survives a restart.
        pub durable: bool,
        /// It is deleted with its last binding.
        pub auto_delete: bool,
        /// It takes messages from other exchanges only.
        pub internal: bool,
        /// It holds messages back for as long as each asks.
        pub delayed: bool,
        /// The exchange that gets what this one cannot route.
        pub alternate: Option<String>,
        /// Its bindings. Those that differ in their arguments alone count as one.
        pub bindings: usize,
    }

    /// A binding from an exchange to a queue or to another exchange.
    pub struct Binding {
        /// The exchange that messages come from.
        pub exchange: String,
        /// The queue or exchange that they go to.
        pub destination: String,
        /// `queue` or `exchange`.
        pub destination_kind: String,
        /// The binding key, as AMQP clients write it.
        pub key: String,
        /// The headers that a message must have, each as `name=value`, and `x-match=any` if one suffices.
        pub headers: Vec<String>,
    }

    /// The answer to a login.
    pub struct Login {
        /// Send it as `Authorization: Bearer TOKEN`. Null where the caller needs no password.
        pub token: Option<String>,
        /// The user; null without users.
        pub user: Option<String>,
        /// `viewer`, `operator` or `admin`; null for a user without a role.
        pub role: Option<String>,
    }

    /// The answer to a logout.
    pub struct Logout {
        /// The request had a token, which is no longer valid.
        pub ended: bool,
    }
}
