//! Parsers for value types that several settings share.

use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// Returns a parser of whole numbers whose error names the range, also for a value such as `10s`.
pub fn number<T>(range: RangeInclusive<T>) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: FromStr + PartialOrd + Display + Clone,
{
    move |text| {
        let number = text.trim().parse().ok().filter(|number| range.contains(number));
        number.ok_or_else(|| {
            format!("must be a whole number from {} to {}, without a unit", range.start(), range.end())
        })
    }
}

/// Parses a listen address: a local IP address and a port.
///
/// # Errors
/// A description of the expected format.
pub fn listen(text: &str) -> Result<SocketAddr, String> {
    let text = text.trim();
    let text =
        text.strip_prefix("localhost:").map_or_else(|| text.to_owned(), |port| format!("127.0.0.1:{port}"));
    text.parse().map_err(|_| {
        "expected an IP address and port, such as 127.0.0.1:8080, or 0.0.0.0:8080 for all interfaces"
            .to_owned()
    })
}

/// Validates a `HOST:PORT` address to connect to.
///
/// # Errors
/// A description of the missing or invalid part.
pub fn address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let Some((host, port)) =
        text.rsplit_once(':').filter(|(host, _)| !host.ends_with(':') || host.ends_with("]"))
    else {
        return Err(format!("{text:?} has no port; use HOST:PORT, such as {text}:7080"));
    };
    let legal = |one: char| one.is_ascii_alphanumeric() || "-._:[]%".contains(one);
    if host.is_empty() || !host.chars().all(legal) {
        return Err(format!("{host:?} is not a valid host name or address; use HOST:PORT"));
    }
    if host.contains(':') && !(host.starts_with('[') && host.ends_with(']')) {
        return Err(format!("an IPv6 address must be in brackets: [{host}]:{port}"));
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(text.to_owned()),
        _ => Err(format!("invalid port {port:?}; expected a number from 1 to 65535")),
    }
}

/// Validates the name of a server in the cluster.
///
/// # Errors
/// A description of the allowed characters.
pub fn server_name(text: &str) -> Result<String, String> {
    let legal = |byte: &u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'.');
    let ends = [text.bytes().next(), text.bytes().last()];
    let valid_ends =
        ends.iter().all(|end| end.is_some_and(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit()));
    if text.len() <= 64 && valid_ends && text.as_bytes().iter().all(legal) {
        return Ok(text.to_owned());
    }
    Err("must be 1 to 64 lower-case letters, digits, '-' and '.', and start and end with a letter or digit"
        .to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_requires_an_ip_address() {
        for (input, expected) in
            [("localhost:1", "127.0.0.1:1"), (" [::]:80 ", "[::]:80"), ("0.0.0.0:0", "0.0.0.0:0")]
        {
            assert_eq!(listen(input).map(|address| address.to_string()).as_deref(), Ok(expected));
        }
        for invalid in ["8080", ":8080", "cloud.example:80", "127.0.0.1", "127.0.0.1:99999"] {
            assert!(listen(invalid).unwrap_err().contains("0.0.0.0:8080"), "{invalid}");
        }
    }

    #[test]
    fn address_requires_host_and_port() {
        for valid in ["10.0.0.1:7080", "c1.example.org:7080", "[::1]:7080", " c1:1 "] {
            assert_eq!(address(valid).as_deref(), Ok(valid.trim()));
        }
        for (invalid, expected) in [
            ("10.0.0.1", "no port"),
            ("c 1:7080", "\"c 1\""),
            (":7080", "not a valid host name"),
            ("http://c1:7080", "not a valid host name"),
            ("c1:70800", "65535"),
            ("c1:0", "65535"),
            ("fe80::1:7080", "brackets"),
        ] {
            let why = address(invalid).expect_err(invalid);
            assert!(why.contains(expected), "{invalid}: {why}");
        }
    }

    #[test]
    fn server_name_is_validated() {
        assert!(server_name("host-1.rack2").is_ok());
        for invalid in ["", "host 1", "Host", "-a", "a.", &"a".repeat(65)] {
            assert!(server_name(invalid).is_err(), "{invalid}");
        }
    }
}
