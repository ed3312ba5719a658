//! Query parameters: `labels`, `limit`, `name` and `skipToken` of a list (with `deleted` from the Accept header), and `ref`, the
//! name under which an orphan is adopted.
//!
//! Unknown parameters are ignored, as newer clients may send them. A repeated parameter is refused as ambiguous.

use std::borrow::Cow;

use axum::http::HeaderMap;
use rempart_api::Urn;
use rempart_api::network::Protocol;
use rempart_api::trace::Connection;
use rempart_model::{Message, message};

use super::headers;
use super::problem::ApiError;
use crate::service::{Page, Selector};

/// Largest page.
const MAX_LIMIT: usize = 10_000;

/// Parses the paging and filter parameters of a list.
pub(super) fn page(query: &str, headers: &HeaderMap) -> Result<Page, ApiError> {
    let mut page = Page { deleted: headers::deleted(headers)?, ..Page::default() };
    let mut known = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        // Names may be percent-encoded; an undecodable name counts as unknown.
        let Some(name) = decode(name, true).and_then(|name| {
            ["labels", "limit", "name", "skipToken"].into_iter().find(|known| *known == name)
        }) else {
            continue;
        };
        let refuse = |why: Message| ApiError::InvalidParameter(name.to_owned(), why);
        if known.contains(&name) {
            return Err(refuse(message!("field.given-twice", "is specified twice")));
        }
        known.push(name);
        let value = decode(value, true).ok_or_else(|| {
            refuse(message!("field.invalid-encoding", "is not valid percent-encoded UTF-8"))
        })?;
        match name {
            "limit" => {
                let digits = value.bytes().all(|byte| byte.is_ascii_digit());
                let limit = value.parse().ok().filter(|limit| digits && (1..=MAX_LIMIT).contains(limit));
                page.limit = limit.ok_or_else(|| {
                    refuse(message!("field.integer-range", "must be an integer from 1 to {MAX_LIMIT}"))
                })?;
            }
            "name" if value.len() > 128 => {
                return Err(refuse(message!(
                    "field.name-length",
                    "must be at most 128 characters, the maximum length of a name"
                )));
            }
            "name" if !value.is_empty() => page.name = Some(value.to_ascii_lowercase()),
            "skipToken" if !value.is_empty() => page.skip_token = Some(value.into_owned()),
            "labels" if !value.is_empty() => {
                page.selector = Some(Selector::parse(&value).map_err(|error| refuse(error.into()))?);
            }
            _ => {}
        }
    }
    Ok(page)
}

/// Parses the `ref` parameter, if present.
pub(super) fn reference(query: &str) -> Result<Option<Urn>, ApiError> {
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let mut refs = pairs.filter(|(name, _)| decode(name, true).is_some_and(|name| name == "ref"));
    let refuse = |why: Message| Err(ApiError::InvalidParameter("ref".to_owned(), why));
    match (refs.next(), refs.next()) {
        (None, _) => Ok(None),
        (Some(_), Some(_)) => refuse(message!("field.given-twice", "is specified twice")),
        (Some((_, value)), None) => match decode(value, true).and_then(|value| value.parse().ok()) {
            Some(urn) => Ok(Some(urn)),
            None => refuse(message!(
                "field.urn-required",
                "must be a resource reference: seca.compute/v1/tenants/TENANT/workspaces/WORKSPACE/instances/NAME"
            )),
        },
    }
}

/// Parses the connection to trace from `to`, `port`, `protocol` and `inbound`, if present.
pub(super) fn connection(query: &str) -> Result<Option<Connection>, ApiError> {
    let (mut to, mut port, mut protocol, mut inbound) = (None, None, None, false);
    for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        let refuse = |why: Message| ApiError::InvalidParameter(name.to_owned(), why);
        let value = decode(value, true).ok_or_else(|| {
            refuse(message!("field.invalid-encoding", "is not valid percent-encoded UTF-8"))
        })?;
        match name {
            "to" if value.len() > rempart_api::abridge::MAX_ECHO_BYTES => {
                return Err(refuse(message!(
                    "request.name-too-long",
                    "is too long for a name or an address"
                )));
            }
            "to" if !value.is_empty() => to = Some(value.into_owned()),
            "inbound" => {
                inbound = value
                    .parse()
                    .map_err(|_| refuse(message!("request.must-be-boolean", "must be true or false")))?
            }
            "port" => {
                let number = value.parse::<u16>().ok().filter(|port| *port > 0);
                port = Some(number.ok_or_else(|| {
                    refuse(message!("field.port-range", "must be an integer from 1 to 65535"))
                })?);
            }
            "protocol" => {
                let known = [("tcp", Protocol::Tcp), ("udp", Protocol::Udp), ("icmp", Protocol::Icmp)];
                let found = known.into_iter().find(|(word, _)| *word == value);
                protocol = Some(
                    found.ok_or_else(|| refuse(message!("field.protocol", "must be tcp, udp or icmp")))?.1,
                );
            }
            _ => {}
        }
    }
    Ok(to.map(|to| Connection { to, protocol, port, inbound }))
}

/// Percent-decodes `text`; in a query, `+` is a space. Returns `None` for invalid encoding or UTF-8.
pub(super) fn decode(text: &str, is_query: bool) -> Option<Cow<'_, str>> {
    let is_escape = |rest: &str| {
        rest.get(..2).is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    };
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    if is_query && text.contains('+') {
        return Some(decode(&text.replace('+', " "), false)?.into_owned().into());
    }
    percent_encoding::percent_decode_str(text).decode_utf8().ok()
}

#[cfg(test)]
mod tests {
    use axum::http::header;

    use super::*;

    fn parse_page(query: &str, accept: &str) -> Result<Page, String> {
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT, accept.parse().unwrap());
        page(query, &headers).map_err(|failure| match failure {
            ApiError::InvalidParameter(name, why) => format!("{name}: {why}"),
            ApiError::BadRequest(why) => why.into(),
            _ => "another failure".to_owned(),
        })
    }

    #[test]
    fn ref_must_be_a_full_reference() {
        let name = "seca.compute/v1/tenants/t/workspaces/w/instances/web";
        let read = |query: &str| reference(query).map_err(|_| "refused");
        assert_eq!(read("other=1"), Ok(None));
        assert_eq!(read(&format!("ref={name}")), Ok(Some(name.parse().unwrap())));
        assert_eq!(read(&format!("r%65f={}", name.replace('/', "%2F"))), Ok(Some(name.parse().unwrap())));
        for query in ["ref=", "ref=web", "ref=%zz", &format!("ref={name}&ref={name}")] {
            assert_eq!(read(query), Err("refused"), "{query}");
        }
    }

    #[test]
    fn list_parameters_are_parsed_and_bounded() {
        let json = "application/json";
        assert_eq!(parse_page("", json), Ok(Page::default()));
        assert_eq!(parse_page("limit=1&other=%zz&&labels=&skipToken=", json).unwrap().limit, 1);
        assert_eq!(parse_page("limit=%31000", json).unwrap().limit, 1000);
        assert_eq!(parse_page("l%69mit=7&%zz=5&%ff=1", json).unwrap().limit, 7);
        assert_eq!(parse_page("skipToken=a%2Bb", json).unwrap().skip_token.as_deref(), Some("a+b"));
        assert_eq!(parse_page("name=Web", json).unwrap().name.as_deref(), Some("web"));
        let selector = parse_page("labels=tier%3Dweb%2C+n%3E5", json).unwrap().selector.unwrap();
        assert_eq!(selector.text(), "tier=web, n>5");
        for (query, expected) in [
            ("limit=0", "limit: must be"),
            ("limit=10001", "limit: must be"),
            ("limit=-1", "limit: must be"),
            ("limit=%2B5", "limit: must be"),
            ("limit=", "limit: must be"),
            ("limit=1e3", "limit: must be"),
            ("limit=99999999999999999999999", "limit: must be"),
            ("limit=5&limit=6", "limit: is specified twice"),
            ("limit=5&%6Cimit=6", "limit: is specified twice"),
            (&format!("name={}", "a".repeat(129)), "name: must be at most 128"),
            ("labels=%zz", "labels: is not valid percent"),
            ("labels=%ff", "labels: is not valid percent"),
            ("labels=a%3D1%2C%2Cb", "labels: at character 5:"),
        ] {
            let refused = parse_page(query, json).expect_err(query);
            assert!(refused.contains(expected), "{query}: {refused}");
        }
    }
}
