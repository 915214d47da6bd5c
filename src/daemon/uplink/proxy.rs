//! A tunnel through an HTTP proxy, made by the method CONNECT (RFC 9110, section 9.3.6).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::dial::describe;
use gatewayd_codec::http::proxy_status;
use gatewayd_config::uplink::{Uplink, Url};

/// The proxy of an uplink.
#[derive(Clone)]
pub(super) struct Proxy {
    pub url: Url,
    /// The header line with the login, or nothing.
    authorization: String,
}

impl Proxy {
    pub fn of(uplink: &Uplink) -> Option<Self> {
        let authorization = uplink.proxy_login().map(|(user, password)| {
            let login = STANDARD.encode([user.as_bytes(), b":", password].concat());
            format!("Proxy-Authorization: Basic {login}\r\n")
        });
        Some(Self { url: uplink.proxy.clone()?, authorization: authorization.unwrap_or_default() })
    }

    /// Asks the proxy at the other end of `tcp` for a tunnel. The proxy resolves the name of the far end,
    /// since a network that has one often knows no outside names.
    pub async fn open_tunnel(&self, tcp: &mut TcpStream, far_end: &Url) -> Result<(), String> {
        let Url { host, port, .. } = far_end;
        let target = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{}\r\n", self.authorization);
        tcp.write_all(request.as_bytes()).await.map_err(|error| describe(&error))?;
        match read_status(tcp).await? {
            (Some(200..300), _) => Ok(()),
            (Some(401 | 407), status) => {
                Err(format!("it answers {status}; check proxy_user and proxy_password"))
            }
            (_, status) => Err(format!("it answers {status} when asked for {target}")),
        }
    }
}

/// The status of the answer, as a number and with its reason. The head is read byte by byte, because whatever
/// follows it belongs to the tunnel.
async fn read_status(tcp: &mut TcpStream) -> Result<(Option<u16>, String), String> {
    let mut input = Vec::new();
    loop {
        input.push(tcp.read_u8().await.map_err(|error| describe(&error))?);
        if let Some(status) = proxy_status(&input).map_err(|_| "it does not answer as an HTTP proxy")? {
            return Ok(status);
        }
    }
}
