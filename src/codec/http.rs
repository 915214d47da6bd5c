//! The reader of the head of an HTTP/1.1 response, for webhooks, WebSockets and proxies. RFC 9112.

pub const HEAD_BYTES_MAX: usize = 16 * 1024;
const HEADERS_MAX: usize = 128;

/// The status line and the headers of a response.
#[derive(Debug)]
pub struct ResponseHead<'a> {
    /// The bytes of the head, with the empty line that ends it.
    pub length: usize,
    pub is_version_1_1: bool,
    pub status: u16,
    reason: &'a str,
    headers: Vec<httparse::Header<'a>>,
}

/// Why bytes are no head.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HeadError {
    TooLong,
    NotHttp,
}

impl<'a> ResponseHead<'a> {
    /// Reads the head at the front of `input`; `None` until all of it has come.
    ///
    /// # Errors
    /// No further bytes can make a head of `input`.
    pub fn read(input: &'a [u8]) -> Result<Option<Self>, HeadError> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        match response.parse(&input[..input.len().min(HEAD_BYTES_MAX)]) {
            Ok(httparse::Status::Complete(length)) => Ok(Some(Self {
                length,
                is_version_1_1: response.version == Some(1),
                status: response.code.unwrap_or_default(),
                reason: response.reason.unwrap_or_default(),
                headers: response.headers.to_vec(),
            })),
            Ok(httparse::Status::Partial) if input.len() < HEAD_BYTES_MAX => Ok(None),
            Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => Err(HeadError::TooLong),
            Err(_) => Err(HeadError::NotHttp),
        }
    }

    /// The value of the first header of this name, if it is text.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&'a str> {
        let found = self.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        Some(str::from_utf8(found.value).ok()?.trim())
    }

    /// The status and its reason, such as `404 Not Found`.
    #[must_use]
    pub fn status_text(&self) -> String {
        format!("{} {}", self.status, self.reason).trim_end().to_owned()
    }
}

/// The status of a proxy's answer and its text, such as `200 OK`, once `input` is a whole head. A tunnel needs
/// nothing else, so any version and any header lines pass.
///
/// # Errors
/// No further bytes can make a head of `input`.
pub fn proxy_status(input: &[u8]) -> Result<Option<(Option<u16>, String)>, HeadError> {
    if !input.iter().zip(b"HTTP/").all(|(found, expected)| found == expected) {
        return Err(HeadError::NotHttp);
    }
    if !input.ends_with(b"\n\r\n") && !input.ends_with(b"\n\n") {
        return if input.len() < HEAD_BYTES_MAX { Ok(None) } else { Err(HeadError::TooLong) };
    }
    let head = String::from_utf8_lossy(input);
    let line = head.lines().next().unwrap_or_default();
    let text = line.split_once(' ').map_or("", |(_, text)| text.trim());
    let status = text.split(' ').next().and_then(|code| code.parse().ok());
    Ok(Some((status, text.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_proxy_may_answer_sloppily() {
        let many = format!("HTTP/1.1 200 OK\r\n{}\r\n", "a: b\r\n".repeat(HEADERS_MAX + 1));
        let lines = ["HTTP/1.0  200 OK\nProxy agent : x\n\n", "HTTP/1.1 200 OK\r\r\na: \0\r\n\r\n"];
        for head in ["HTTP/2 200 OK\r\n\r\n", "HTTP/1.2 200 OK\r\n\r\n", &many].into_iter().chain(lines) {
            let head = head.as_bytes();
            assert_eq!(proxy_status(head), Ok(Some((Some(200), "200 OK".into()))));
            assert_eq!(proxy_status(&head[..head.len() - 1]), Ok(None));
            assert!(ResponseHead::read(head).is_err());
        }
        assert_eq!(proxy_status(b"S"), Err(HeadError::NotHttp));
    }
}
