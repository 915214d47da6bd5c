//! The budget of file descriptors. Every kind of socket has a bound, and the bounds add up to less than the
//! process's limit, so the stores can always open their files and an operator always gets in.

use std::fs;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors for what is opened later: the stores' files, the control socket's connections, the files of a
/// reload, and uplinks.
const RESERVE: usize = 64;
/// Descriptors of a listener: its own socket, and one accepted connection that waits for a slot.
const PER_LISTENER: usize = 2;
/// The highest limit that is asked for. Linux refuses more unless `fs.nr_open` was raised.
const LIMIT_MAX: u64 = 1 << 20;

/// How many sockets of each kind may be open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Descriptors {
    pub limit: usize,
    pub http: usize,
    /// TLS handshakes under way. Each holds some 20 KiB.
    pub handshakes: usize,
    pub refusals: usize,
    pub lingering_closes: usize,
    /// What is left for listeners and their MQTT and AMQP clients.
    rest: usize,
}

/// Raises the soft limit to the hard one. Outside systemd it is usually 1024.
pub(crate) fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(LIMIT_MAX).min(LIMIT_MAX);
    if current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum })
    {
        tracing::debug!(%error, "the limit of open files was not raised");
    }
}

impl Descriptors {
    /// Divides the descriptors that the process has left among the kinds of sockets.
    pub fn measure() -> Self {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(LIMIT_MAX);
        let open = fs::read_dir("/proc/self/fd").map_or(RESERVE / 2, Iterator::count);
        Self::share(usize::try_from(limit).unwrap_or(usize::MAX), open)
    }

    fn share(limit: usize, open: usize) -> Self {
        let part = |divisor: usize, most: usize| (limit / divisor).clamp(2, most);
        let http = part(32, 128);
        let handshakes = part(32, 256);
        let refusals = part(64, 256);
        let lingering_closes = part(64, 256);
        let taken = open + RESERVE.min(limit / 4) + http + handshakes + refusals + lingering_closes;
        Self { limit, http, handshakes, refusals, lingering_closes, rest: limit.saturating_sub(taken) }
    }

    /// How many MQTT and AMQP clients may be connected beside this number of listeners.
    pub const fn clients(&self, listeners: usize) -> usize {
        self.rest.saturating_sub(PER_LISTENER * listeners)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_reserves_leave() {
        let clients = [16, 64, 256, 1024, 16_384].map(|limit| Descriptors::share(limit, 20).clients(3));
        assert_eq!(clients, [0, 14, 142, 838, 15_398]);
    }
}
