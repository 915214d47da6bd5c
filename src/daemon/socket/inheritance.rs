//! Sockets that systemd opened for a socket unit. A listener takes the socket that has its name or its
//! address.

use std::env;
use std::net::TcpListener;
use std::os::unix::net::UnixListener;

use listenfd::ListenFd;

use gatewayd_config::Bind;

/// The sockets that were handed over and that no listener has taken yet.
#[derive(Debug, Default)]
pub(crate) struct Inherited {
    sockets: Vec<(String, InheritedSocket)>,
}

/// A listening stream socket.
#[derive(Debug)]
pub(crate) enum InheritedSocket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl InheritedSocket {
    fn bind(&self) -> Option<Bind> {
        match self {
            Self::Tcp(socket) => socket.local_addr().ok().map(Bind::Tcp),
            Self::Unix(socket) => Some(Bind::Unix(socket.local_addr().ok()?.as_pathname()?.to_owned())),
        }
    }
}

impl Inherited {
    /// Takes the sockets that the environment names.
    #[expect(clippy::disallowed_methods, reason = "the sockets' names come the way that the sockets come")]
    pub fn take() -> Self {
        let names = env::var("LISTEN_FDNAMES").unwrap_or_default();
        let mut names = names.split(':');
        let mut handed_over = ListenFd::from_env();
        let mut sockets = Vec::new();
        for at in 0..handed_over.len() {
            let name = names.next().unwrap_or_default().to_owned();
            let tcp = handed_over.take_tcp_listener(at).map(|socket| socket.map(InheritedSocket::Tcp));
            let taken = tcp.or_else(|_| {
                handed_over.take_unix_listener(at).map(|socket| socket.map(InheritedSocket::Unix))
            });
            match taken {
                Ok(Some(socket)) => sockets.push((name, socket)),
                Ok(None) => {}
                Err(error) => {
                    tracing::warn!(%name, %error, "a socket of systemd is not a ListenStream; it is not used")
                }
            }
        }
        Self { sockets }
    }

    /// The socket for a listener: one with its name, else one with its address.
    pub fn socket(&mut self, listener: &str, bind: &Bind) -> Option<InheritedSocket> {
        let at = self.position(listener, bind)?;
        Some(self.sockets.remove(at).1)
    }

    /// Whether there is a socket for a listener.
    pub fn holds(&self, listener: &str, bind: &Bind) -> bool {
        self.position(listener, bind).is_some()
    }

    fn position(&self, listener: &str, bind: &Bind) -> Option<usize> {
        // A port never stands in for a path: a Unix listener counts as local and may take anonymous clients.
        let has_name = |(name, socket): &(String, InheritedSocket)| {
            name == listener && matches!(socket, InheritedSocket::Unix(_)) == matches!(bind, Bind::Unix(_))
        };
        let has_address = |(_, socket): &(String, InheritedSocket)| socket.bind().as_ref() == Some(bind);
        self.sockets.iter().position(has_name).or_else(|| self.sockets.iter().position(has_address))
    }

    /// Warns of the sockets that no listener has taken.
    pub fn warn_of_unused(&self) {
        for (name, _) in &self.sockets {
            tracing::warn!(%name, "no listener has the name or the address of this socket of systemd");
        }
    }
}
