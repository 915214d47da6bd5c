//! A tunnel through an HTTP proxy, made by the method CONNECT (RFC 9110, section 9.3.6).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::dial::describe;
use gatewayd_config::uplink::{Uplink, Url};

/// The longest head of a proxy's answer that is read.
const HEAD_BYTES_MAX: usize = 16 * 1024;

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
        let head = read_head(tcp).await?;
        let line = head.lines().next().unwrap_or_default();
        let status = line.split_once(' ').map_or("", |(_, status)| status.trim());
        match status.split(' ').next().and_then(|code| code.parse::<u16>().ok()) {
            Some(200..300) => Ok(()),
            Some(401 | 407) => Err(format!("it answers {status}; check proxy_user and proxy_password")),
            _ => Err(format!("it answers {status} when asked for {target}")),
        }
    }
}

/// Reads byte by byte, because whatever follows the head belongs to the tunnel.
async fn read_head(tcp: &mut TcpStream) -> Result<String, String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        head.push(tcp.read_u8().await.map_err(|error| describe(&error))?);
        let is_http = head.iter().zip(b"HTTP/").all(|(found, expected)| found == expected);
        if !is_http || head.len() > HEAD_BYTES_MAX {
            return Err("it does not answer as an HTTP proxy".to_owned());
        }
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}
