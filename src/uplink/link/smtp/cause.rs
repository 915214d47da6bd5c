//! Why a mail server has refused something, and what the operator can do about it.

use super::{Reply, State};
use crate::link::advice::Advice;

const ADDRESS_ADVICE: &str = "check from and to, and that the server lets this user send such mail";

/// The advice for a failure whose [`Cause`] is not known.
pub(crate) const ADVICE: Advice = Advice {
    tls: "port 465 takes smtps:// and others smtp://; check this machine's clock and ca of the [tls.*] table; \
          a relay without TLS needs insecure = true",
    login: "check scheme and port in url, ehlo_name, and that the gateway can read the files that this uplink names",
    target: ADDRESS_ADVICE,
    transfer: "it reconnects by itself; if this is frequent, check the connection and the mail server's log",
    test_refused: ADDRESS_ADVICE,
    all_refused: ADDRESS_ADVICE,
    busy: Cause::Busy.advice(),
};

/// No standard code says that an account has sent too much, and most servers say it only in words.
const LIMIT_PHRASES: [&str; 24] = [
    "sending quota",
    "submissionquota",
    "message quota",
    "sending limit",
    "send limit",
    "relay limit",
    "daily limit",
    "rate limit",
    "too many emails",
    "sending too fast",
    "rate-limit",
    "sending rate",
    "message rate",
    "submission rate",
    "unusual rate",
    "rate exceeded",
    "hourly limit",
    "ratelimit",
    "throttl",
    "too many messages",
    "too many mails",
    "per minute",
    "per hour",
    "per day",
];

/// Words with which servers refuse a client for the reputation of its IP address.
const BLOCK_PHRASES: [&str; 5] = ["spamhaus", "blocked using", "banned sending ip", "blacklist", "blocklist"];

/// The reason for a refusal or a missing reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Cause {
    NoGreeting,
    NoReply,
    ConnectionRefused,
    NameRefused,
    NoLoginMechanism,
    PasswordRefused,
    PasswordsDisabled,
    LoginNeedsTls,
    LoginRequired,
    AddressBlocked,
    RelayDenied,
    SenderRefused,
    RecipientRefused,
    /// A rule of the server, which the reply does not name.
    PolicyRefused,
    MailboxFull,
    /// The account has used up a quota, or sends too fast.
    SendingLimit,
    ContentRefused,
    Busy,
}

impl Cause {
    /// The cause of a negative `reply` in this state. Its codes decide where they can, and its words only then.
    pub fn of(state: State, reply: &Reply) -> Self {
        let is_permanent = reply.is_permanent_failure();
        match (state, reply.enhanced_code()) {
            (State::Greeting, _) => Self::ConnectionRefused,
            (State::Hello, _) => Self::NameRefused,
            (_, "5.7.139" | "5.7.30") => Self::PasswordsDisabled,
            (State::Login, status) if matches!(reply.code, 530 | 538) || status == "5.7.11" => {
                Self::LoginNeedsTls
            }
            (State::Login, _) if is_permanent => Self::PasswordRefused,
            (State::Login, _) => Self::Busy,

            (_, "5.2.2" | "4.2.2") => Self::MailboxFull,
            // Large providers say with these that an account has sent too much.
            (_, "5.4.5" | "5.1.90") => Self::SendingLimit,
            (_, "5.7.64" | "5.7.68") => Self::RelayDenied,
            (_, "5.7.25" | "5.7.511" | "5.7.606" | "5.7.708") => Self::AddressBlocked,
            // Microsoft 365 checks the sender only when it has the content.
            (_, "5.7.60" | "5.2.252" | "5.1.7" | "5.1.8") => Self::SenderRefused,
            (State::Recipient(_), "5.1.1" | "5.1.2" | "5.1.3" | "5.1.6" | "5.1.10" | "5.2.1") => {
                Self::RecipientRefused
            }
            _ => Self::of_words(state, reply),
        }
    }

    fn of_words(state: State, reply: &Reply) -> Self {
        // Servers repeat the addresses, which may have any word in them.
        let text = reply.to_string().to_ascii_lowercase();
        let words: Vec<&str> = text.split(' ').filter(|word| !word.contains(['@', '<'])).collect();
        let text = words.join(" ");
        let has_any = |phrases: &[&str]| phrases.iter().any(|phrase| text.contains(phrase));

        let status = reply.enhanced_code();
        let is_about_size = matches!(status, "5.3.4" | "5.2.3") || text.contains("size");
        let names_quota = text.contains("quota") && !is_about_size;
        let is_about_mailbox = match state {
            State::Recipient(_) => true,
            State::Data | State::Content => reply.code == 552 || text.contains("mailbox"),
            _ => false,
        };

        match state {
            _ if has_any(&LIMIT_PHRASES) && !is_about_size => Self::SendingLimit,
            _ if names_quota && is_about_mailbox => Self::MailboxFull,
            _ if names_quota => Self::SendingLimit,
            _ if !reply.is_permanent_failure() => Self::Busy,
            _ if reply.code == 530 || status == "5.7.57" => Self::LoginRequired,
            _ if text.contains("send as ") => Self::SenderRefused,
            State::Content => Self::ContentRefused,

            // Postfix reports at the recipient what it has against the client, its name or the sender.
            _ if has_any(&BLOCK_PHRASES) => Self::AddressBlocked,
            _ if has_any(&["helo ", "ehlo "]) => Self::NameRefused,
            _ if has_any(&["sender address", "sender verif"]) => Self::SenderRefused,
            _ if text.contains("relay") => Self::RelayDenied,
            State::Recipient(_) if status.starts_with("5.7.") => Self::PolicyRefused,
            State::Recipient(_) => Self::RecipientRefused,
            _ => Self::SenderRefused,
        }
    }

    pub const fn advice(self) -> &'static str {
        match self {
            Self::NoGreeting => {
                "the server has not greeted in time; port 465 takes smtps:// and others smtp://; some servers \
                 delay their greeting for longer than a test waits, while the uplink itself waits up to five minutes"
            }
            Self::NoReply => {
                "the server is slow, or the connection is broken; if this is frequent, check both, and stall"
            }
            Self::ConnectionRefused => {
                "the server has turned the connection away; check scheme and port in url, and whether it blocks \
                 this site's IP address"
            }
            Self::NameRefused => {
                "the server has refused the gateway's greeting; set ehlo_name to a name in your own domain, and \
                 check that it accepts this site's IP address"
            }
            Self::NoLoginMechanism => {
                "many servers offer a login only over TLS, so check insecure and the port in url; for a relay \
                 that needs no login, remove user and password"
            }
            Self::PasswordRefused => "check user and password; many providers want an app password",
            Self::PasswordsDisabled => {
                "this account takes no logins by password, and gatewayd has no OAuth; with Microsoft 365, create a \
                 relay connector for this site's IP address, send to your domain's MX host on port 25, and remove \
                 user and password"
            }
            Self::LoginNeedsTls => {
                "the server accepts a login only over TLS; remove insecure, and check scheme and port in url"
            }
            Self::AddressBlocked => {
                "the server blocks this site's IP address; have it taken off the list that the reply names, or send \
                 through your provider's server with a login"
            }
            Self::LoginRequired => {
                "the server wants a login or TLS first; set user and password, and remove insecure, or use a relay \
                 that accepts this site's IP address"
            }
            Self::RelayDenied => {
                "the server does not relay this mail; allow this site's public IP address and the domain in from \
                 in its relay or connector, or log in"
            }
            Self::SenderRefused => "check from, and that this account may send mail with that address",
            Self::RecipientRefused => "check the addresses in to",
            Self::PolicyRefused => ADDRESS_ADVICE,
            Self::MailboxFull => "a mailbox is full; have its owner make room, or change to",
            Self::SendingLimit => {
                "the account has reached a quota or a rate limit of its provider; mail waits, and goes on by \
                 itself; if this is frequent, send fewer alarms or give the gateway an account of its own"
            }
            Self::ContentRefused => {
                "the server has refused the mail itself; check its spam rules, and subject and text"
            }
            Self::Busy => "the mail server has a temporary problem; mail waits, and goes on by itself",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_follows_from_the_step_and_the_reply() {
        let recipient = State::Recipient(0);
        for (state, text, cause) in [
            (State::Greeting, "554 no service", Cause::ConnectionRefused),
            (State::Hello, "421-4.7.0 Try again later\r\n421 4.7.0 (EHLO)", Cause::NameRefused),
            (State::Login, "535 5.7.8 wrong", Cause::PasswordRefused),
            (State::Login, "535 5.7.139 basic authentication is disabled", Cause::PasswordsDisabled),
            (State::Login, "550 5.7.30 not supported", Cause::PasswordsDisabled),
            (State::Login, "454 4.7.0 rate limit of logins", Cause::Busy),
            (State::Sender, "530 5.7.0 log in first", Cause::LoginRequired),
            (State::Sender, "550 5.7.0 Mail relay denied", Cause::RelayDenied),
            (State::Sender, "550 5.7.1 Daily SMTP relay limit exceeded", Cause::SendingLimit),
            (State::Sender, "553 not yours", Cause::SenderRefused),
            (recipient, "550 5.7.64 TenantAttribution", Cause::RelayDenied),
            (recipient, "504 5.5.2 Helo command rejected", Cause::NameRefused),
            (recipient, "552 5.2.2 mailbox is over quota", Cause::MailboxFull),
            (State::Content, "552 5.2.2 Mailbox over quota", Cause::MailboxFull),
            (State::Content, "552 Quota exceeded", Cause::MailboxFull),
            (State::Login, "530 5.7.0 Must issue a STARTTLS command first", Cause::LoginNeedsTls),
            (State::Login, "538 5.7.11 Encryption required", Cause::LoginNeedsTls),
            (recipient, "550 5.1.1 User unknown in relay recipient table", Cause::RecipientRefused),
            (recipient, "553 5.7.1 <a@b.test>: Sender address rejected", Cause::SenderRefused),
            (recipient, "550 <relay.helo@b.test> is unknown", Cause::RecipientRefused),
            (recipient, "554 5.7.1 <a@b.test>: Relay access denied", Cause::RelayDenied),
            (recipient, "550 5.7.606 Access denied, banned sending IP", Cause::AddressBlocked),
            (recipient, "554 5.7.1 Client host blocked using a list", Cause::AddressBlocked),
            (State::Content, "550 5.7.1 no permission to send as this sender", Cause::SenderRefused),
            (State::Sender, "550 5.7.1 Sender mailbox has exceeded its quota", Cause::SendingLimit),
            (State::Content, "554 5.2.0 Recipient quota exceeded for this account", Cause::SendingLimit),
            (recipient, "554 5.7.1 Client host rejected: Access denied", Cause::PolicyRefused),
            (recipient, "554 5.7.1 only 10 mails per day", Cause::SendingLimit),
            (State::Content, "550 5.7.1 Sending rate exceeded", Cause::SendingLimit),
            (State::Sender, "550 5.7.1 You are rate-limited", Cause::SendingLimit),
            (State::Content, "550 5.7.0 Too many emails", Cause::SendingLimit),
            (State::Content, "550 5.7.1 You are sending too fast", Cause::SendingLimit),
            (State::Content, "550 5.7.1 Against corporate policy", Cause::ContentRefused),
            (State::Content, "550 5.7.1 Spam rate 9.5 is too high", Cause::ContentRefused),
            (State::Content, "550 5.7.1 Subject 'Flow rate low' rejected", Cause::ContentRefused),
            (State::Content, "550 5.7.1 Subject 'Rising too fast' rejected", Cause::ContentRefused),
            (State::Content, "550 5.7.1 Hourly limit exceeded", Cause::SendingLimit),
            (State::Data, "550 5.4.5 enough for today", Cause::SendingLimit),
            (State::Content, "554 5.2.0 SubmissionQuotaExceededException", Cause::SendingLimit),
            (State::Content, "554 5.2.0 Quota exceeded", Cause::SendingLimit),
            (State::Content, "554 5.2.252 SendAsDenied", Cause::SenderRefused),
            (State::Content, "552 5.3.4 larger than the quota", Cause::ContentRefused),
            (State::Content, "554 5.7.1 spam is not relayed", Cause::ContentRefused),
        ] {
            let reply = Reply::read(format!("{text}\r\n").as_bytes()).unwrap().unwrap();
            assert_eq!(Cause::of(state, &reply), cause, "{text}");
        }
    }
}
