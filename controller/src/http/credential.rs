//! Request credentials: a token in the authorization header, or a session cookie.
//!
//! Invariant (CSRF protection): a cookie is accepted only in requests from the web console. Browsers attach cookies regardless of
//! who triggers a request, so writes need a header that other sites cannot send, and cross-site requests are always refused.

use axum::http::{HeaderMap, StatusCode, header};
use rempart_api::{ProblemType, session};

use super::problem::ApiError;
use crate::auth::{AuthError, Authenticator, Principal};

/// The credential presented by a request.
pub(super) enum Credential {
    /// The one authorization header, if there is one.
    Header(Option<String>),
    /// The cookie of a session.
    Session(String),
}

impl Credential {
    /// Extracts the credential; `reads` is whether the request is read-only. A header takes precedence over a cookie.
    pub(super) fn from_headers(
        headers: &HeaderMap,
        reads: bool,
        cookie: &str,
    ) -> Result<Credential, ApiError> {
        let mut values = headers.get_all(header::AUTHORIZATION).iter();
        match (values.next(), values.next()) {
            (None, _) => match cookie_value(headers, cookie) {
                Some(session) => {
                    check_same_origin(headers, reads)?;
                    Ok(Credential::Session(session.to_owned()))
                }
                None => Ok(Credential::Header(None)),
            },
            (Some(one), None) => Ok(Credential::Header(one.to_str().ok().map(str::to_owned))),
            _ => Ok(Credential::Header(None)),
        }
    }

    /// Authenticates the credential.
    pub(super) async fn authenticate(&self, authenticator: &Authenticator) -> Result<Principal, AuthError> {
        match self {
            Credential::Header(header) => authenticator.authenticate(header.as_deref()).await,
            Credential::Session(session) => authenticator.authenticate_session(session),
        }
    }
}

/// Returns the value of a cookie. The header is split as bytes: other applications of the same domain set cookies in any encoding.
pub(super) fn cookie_value<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let sent = headers.get_all(header::COOKIE).iter();
    let sent = sent.flat_map(|value| value.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = sent.filter_map(|pair| str::from_utf8(pair).ok()?.trim().split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// Refuses cross-site requests.
pub(super) fn check_same_origin(headers: &HeaderMap, reads: bool) -> Result<(), ApiError> {
    let refuse =
        |why: String| Err(ApiError::Custom(StatusCode::FORBIDDEN, ProblemType::Forbidden, why.into()));
    // Browsers set this header, and scripts cannot change it.
    if let Some(site) = headers.get("sec-fetch-site")
        && site != "same-origin"
        && site != "none"
    {
        return refuse("cross-site requests are not allowed; use Rempart's own web console".to_owned());
    }
    if !reads && headers.get(session::HEADER).is_none_or(|value| value != "1") {
        return refuse(format!(
            "a request that makes changes with a session cookie requires the header {}: 1; API clients should send a token \
             instead (authorization: Bearer TOKEN)",
            session::HEADER
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn cookie_is_matched_by_its_full_name() {
        let sent = headers(&[("cookie", "a=1; xs=2;s=3=x ;s2=4"), ("cookie", "t=5")]);
        for (name, value) in
            [("a", Some("1")), ("s", Some("3=x")), ("s2", Some("4")), ("t", Some("5")), ("x", None)]
        {
            assert_eq!(cookie_value(&sent, name), value, "{name}");
        }
    }

    #[test]
    fn cookies_in_other_encodings_do_not_hide_the_session() {
        for line in ["city=Zürich; s=token".as_bytes(), b"s=token; city=Z\xfcrich", b"\xff; s=token"] {
            let sent = HeaderMap::from_iter([(header::COOKIE, line.try_into().unwrap())]);
            assert_eq!(cookie_value(&sent, "s"), Some("token"), "{line:?}");
        }
    }

    #[test]
    fn session_is_accepted_only_for_same_origin_requests() {
        let cookie = ("cookie", "s=token");
        let own = (session::HEADER, "1");
        for (more, reads, counts) in [
            (&[][..], true, true),
            (&[], false, false),
            (&[own], false, true),
            (&[(session::HEADER, "")], false, false),
            (&[own, ("sec-fetch-site", "same-origin")], false, true),
            (&[own, ("sec-fetch-site", "same-site")], false, false),
            (&[own, ("sec-fetch-site", "cross-site")], false, false),
            (&[("sec-fetch-site", "none")], true, true),
            (&[("sec-fetch-site", "cross-site")], true, false),
        ] {
            let sent = headers(&[&[cookie], more].concat());
            let credential = Credential::from_headers(&sent, reads, "s");
            assert_eq!(matches!(credential, Ok(Credential::Session(_))), counts, "{more:?} {reads}");
        }
        let both = headers(&[cookie, ("authorization", "Bearer x"), ("sec-fetch-site", "cross-site")]);
        assert!(matches!(Credential::from_headers(&both, false, "s"), Ok(Credential::Header(Some(_)))));
    }
}
