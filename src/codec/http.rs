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

/// What happens to a head with malformed lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MalformedLines {
    Refuse,
    /// For a reader that needs only the status.
    Tolerate,
}

impl<'a> ResponseHead<'a> {
    /// Reads the head at the front of `input`; `None` until all of it has come.
    ///
    /// # Errors
    /// No further bytes can make a head of `input`.
    pub fn read(input: &'a [u8], malformed: MalformedLines) -> Result<Option<Self>, HeadError> {
        let mut parser = httparse::ParserConfig::default();
        parser.ignore_invalid_headers_in_responses(malformed == MalformedLines::Tolerate);
        parser.allow_multiple_spaces_in_response_status_delimiters(malformed == MalformedLines::Tolerate);
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut headers);
        match parser.parse_response(&mut response, &input[..input.len().min(HEAD_BYTES_MAX)]) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_lines_pass_only_where_they_are_tolerated() {
        let sloppy = b"HTTP/1.0  200 OK\nProxy agent : x\n\nrest";
        let head = ResponseHead::read(sloppy, MalformedLines::Tolerate).unwrap().unwrap();
        assert_eq!((head.status_text().as_str(), &sloppy[head.length..]), ("200 OK", &b"rest"[..]));
        assert_eq!(ResponseHead::read(sloppy, MalformedLines::Refuse).unwrap_err(), HeadError::NotHttp);
        assert_eq!(ResponseHead::read(b"S", MalformedLines::Tolerate).unwrap_err(), HeadError::NotHttp);
    }
}
