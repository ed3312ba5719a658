//! Headers common to all calls: content negotiation, content type and preconditions.

use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use rempart_api::ProblemType;
use rempart_api::fields::UnknownField;
use rempart_model::{Refusal, RefusalClass, SHARED_TENANT};

use super::problem::ApiError;
use crate::service::{DeletedFilter, ServiceError};

/// Checks that the caller accepts JSON. Refuses only an Accept header that omits or excludes it (`q=0`). The most specific matching
/// range wins (RFC 9110).
pub(super) fn check_accept(headers: &HeaderMap) -> Result<(), ApiError> {
    if headers.get(header::ACCEPT).is_none() {
        return Ok(());
    }
    match json_ranges(headers).map(|range| (range.specificity, range.accepted)).max() {
        Some((_, true)) => Ok(()),
        _ => Err(ApiError::NotAcceptable),
    }
}

/// An Accept media range that covers JSON.
struct MediaRange {
    /// Specificity; higher wins.
    specificity: u8,
    /// False if excluded by `q=0`.
    accepted: bool,
    /// The range's parameters, in lower case.
    parameters: Vec<String>,
}

fn json_ranges(headers: &HeaderMap) -> impl Iterator<Item = MediaRange> {
    let values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| split_unquoted(value, ',')).filter_map(|range| {
        let mut parts = split_unquoted(range, ';').map(|part| part.trim().to_ascii_lowercase());
        let specific = match parts.next().as_deref() {
            Some("application/json") => 2,
            Some("application/*") => 1,
            Some("*/*" | "") => 0,
            _ => return None,
        };
        let parameters: Vec<String> = parts.collect();
        let accepted = !parameters.iter().any(|parameter| is_zero_quality(parameter));
        Some(MediaRange { specificity: specific, accepted, parameters })
    })
}

/// Split at a character, but not between quotation marks.
fn split_unquoted(text: &str, at: char) -> impl Iterator<Item = &str> {
    let (mut quoted, mut escaped) = (false, false);
    text.split(move |character: char| {
        match character {
            _ if escaped => escaped = false,
            '\\' if quoted => escaped = true,
            '"' => quoted = !quoted,
            _ => return !quoted && character == at,
        }
        false
    })
}

/// Maximum number of warnings in a response.
const MAX_WARNINGS: usize = 8;

/// Builds warnings about ignored fields: `warning: 299 rempart "there is no field spec.userdata; is 'userData' meant?"`.
pub(super) fn warnings(unknown: &[UnknownField]) -> HeaderMap {
    let warnings = unknown.iter().take(MAX_WARNINGS).filter_map(|field| {
        // Client-supplied text must not be able to end the quoted string or the header.
        let sanitise = |one: char| match one {
            '"' => '\'',
            ' '..='~' if one != '\\' => one,
            _ => '?',
        };
        let words: String = field.to_string().chars().take(256).map(sanitise).collect();
        HeaderValue::from_str(&format!("299 rempart \"{words}\"")).ok()
    });
    warnings.map(|text| (header::WARNING, text)).collect()
}

/// Parses a list's `deleted` filter (`application/json; deleted=true`) from any position in the Accept header.
pub(super) fn deleted(headers: &HeaderMap) -> Result<DeletedFilter, ApiError> {
    let refuse = |why: &str| {
        Err(ApiError::BadRequest(format!(
            "accept: deleted {why}; it must be true (include deleted resources) or only (list only deleted resources)"
        ).into()))
    };
    let mut requested = None;
    for range in json_ranges(headers).filter(|range| range.accepted) {
        for parameter in &range.parameters {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            if name.trim() != "deleted" {
                continue;
            }
            let value = value.trim().trim_matches('"');
            let known = [DeletedFilter::Exclude, DeletedFilter::Include, DeletedFilter::Only];
            let Some(filter) = known.into_iter().find(|known| known.as_str() == value) else {
                return refuse("has an invalid value");
            };
            if requested.is_some_and(|requested| requested != filter) {
                return refuse("is specified twice with different values");
            }
            requested = Some(filter);
        }
    }
    Ok(requested.unwrap_or(DeletedFilter::Exclude))
}

/// Checks that the body is plain, uncompressed JSON. A charset is ignored, as JSON has none (RFC 8259).
pub(super) fn check_json(headers: &HeaderMap) -> Result<(), ApiError> {
    let only = |name: HeaderName| {
        let mut values = headers.get_all(name).iter();
        match (values.next(), values.next()) {
            (None, _) => Some(""),
            (Some(one), None) => one.to_str().ok(),
            _ => None,
        }
    };
    let media = only(header::CONTENT_TYPE).and_then(|kind| kind.split(';').next());
    if !media.is_some_and(|media| media.trim().eq_ignore_ascii_case("application/json")) {
        return Err(ApiError::MediaType("application/json"));
    }
    let coding = only(header::CONTENT_ENCODING).map(str::trim);
    if !coding.is_some_and(|coding| coding.is_empty() || coding.eq_ignore_ascii_case("identity")) {
        return Err(ApiError::MediaType("application/json and no content-encoding"));
    }
    Ok(())
}

/// Returns whether a write is create-only (`if-none-match: *`), which is allowed for a PUT of a resource. Resources have no entity
/// tags, so any other entity tag condition fails.
pub(super) fn is_create_only(headers: &HeaderMap, is_put: bool) -> Result<bool, ApiError> {
    let failed = |why: &str| {
        Err(ApiError::Custom(StatusCode::PRECONDITION_FAILED, ProblemType::PreconditionFailed, why.into()))
    };
    if headers.contains_key(header::IF_MATCH) {
        return failed(
            "if-match compares entity tags, which resources do not have; pass metadata.resourceVersion in if-unmodified-since \
             instead",
        );
    }
    let mut values = headers.get_all(header::IF_NONE_MATCH).iter();
    match (values.next().map(|one| one.as_bytes().trim_ascii()), values.next()) {
        (None, _) => Ok(false),
        (Some(b"*"), None) if is_put && headers.contains_key("if-unmodified-since") => failed(
            "if-none-match: * requires that the resource does not exist, and if-unmodified-since that it does; send only one of them",
        ),
        (Some(b"*"), None) if is_put => Ok(true),
        _ => failed(
            "if-none-match supports only *, and only in a PUT of a resource, which makes the request create-only; resources \
             have no entity tags. To update a resource only if it has not changed since it was read, pass its \
             metadata.resourceVersion in if-unmodified-since",
        ),
    }
}

/// Header by which a caller confirms that the shared tenant is meant.
const CONFIRM: &str = "rempart-confirm";

/// Requires confirmation to change the shared tenant through its alias: the caller may have meant a new tenant of that name.
pub(super) fn check_shared_tenant_confirmed(headers: &HeaderMap) -> Result<(), ApiError> {
    if headers.get(CONFIRM).is_some_and(|value| value.as_bytes() == SHARED_TENANT.as_bytes()) {
        return Ok(());
    }
    Err(ApiError::Service(ServiceError::Refused(Refusal::new(
        RefusalClass::Conflict,
        format!(
            "\"seca\" is an alias of the shared tenant {SHARED_TENANT:?}, whose sizes and images are used by all tenants; \
             nothing was changed. For your own tenant, choose another name. To change the shared tenant, use the name \
             {SHARED_TENANT:?}, or send the header {CONFIRM}: {SHARED_TENANT}"
        ),
    ))))
}

fn is_zero_quality(parameter: &str) -> bool {
    let Some((name, value)) = parameter.split_once('=') else { return false };
    let digits = value.trim().trim_end_matches('0');
    name.trim_end() == "q" && matches!(digits, "" | "." | "0.")
}

/// Parses `if-unmodified-since`, which in SECA is an integer: the expected resource version.
pub(super) fn version(headers: &HeaderMap) -> Result<Option<u64>, ApiError> {
    let mut values = headers.get_all("if-unmodified-since").iter();
    let number = match (values.next(), values.next()) {
        (None, _) => return Ok(None),
        (Some(one), None) => one.to_str().ok().and_then(|text| text.trim().parse::<i64>().ok()),
        _ => None,
    };
    // Versions start at 1, so a negative value, like 0, never matches.
    number.map(|number| Some(u64::try_from(number).unwrap_or(0))).ok_or_else(|| {
        ApiError::BadRequest(
            "if-unmodified-since must be a single integer: the expected metadata.resourceVersion of the resource".into(),
        )
    })
}

/// Header that selects read consistency: `linearizable` (the default) or `stale`.
const CONSISTENCY: &str = "rempart-consistency";

/// Returns whether the caller accepts a stale read.
pub(super) fn may_be_stale(headers: &HeaderMap) -> Result<bool, ApiError> {
    match headers.get(CONSISTENCY).map(|value| value.as_bytes()) {
        None | Some(b"linearizable") => Ok(false),
        Some(b"stale") => Ok(true),
        Some(_) => {
            Err(ApiError::BadRequest(format!("{CONSISTENCY} must be \"linearizable\" or \"stale\"").into()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(name: &'static str, values: &[&str]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn accept_is_refused_only_if_it_excludes_json() {
        let accepts = |values: &[&str]| check_accept(&headers("accept", values)).is_ok();
        for valid in [
            &[][..],
            &[""],
            &["*/*"],
            &["text/html, */*;q=0.1"],
            &["Application/JSON; deleted=only"],
            &["text/html", "application/*"],
            &["*/*;q=0, application/json"],
            &["application/json;q=0, application/json;q=0.5"],
            &["application/json; q=0.001"],
        ] {
            assert!(accepts(valid), "{valid:?}");
        }
        for bad in [
            &["text/html"][..],
            &["application/json;q=0"],
            &["application/json; q=0.000, */*"],
            &["application/*;q=0., */*"],
            &["application/jsonp"],
        ] {
            assert!(!accepts(bad), "{bad:?}");
        }
    }

    #[test]
    fn deleted_parameter_is_parsed_and_must_be_consistent() {
        let parse = |values: &[&str]| deleted(&headers("accept", values)).ok();
        for (values, expected) in [
            (&["*/*"][..], DeletedFilter::Exclude),
            (&["application/json;deleted=false"], DeletedFilter::Exclude),
            (&["application/json; deleted=true"], DeletedFilter::Include),
            (&["*/*; deleted=only"], DeletedFilter::Only),
            (&["text/html, application/json;q=0.9 ; Deleted=\"only\""], DeletedFilter::Only),
            (&["text/html", "application/json; deleted=true"], DeletedFilter::Include),
            (&["application/json; x=\",;\"; deleted=only"], DeletedFilter::Only),
            (&["application/json; x=\"\\\", deleted=true\"; deleted=only"], DeletedFilter::Only),
            (&["application/json, application/json; deleted=only; q=0.1"], DeletedFilter::Only),
            // The parameter is not on an accepted JSON range.
            (&["text/html; deleted=only, application/json"], DeletedFilter::Exclude),
            (&["application/json; x=\"; deleted=only\""], DeletedFilter::Exclude),
            (&["application/json; deleted=only; q=0, */*"], DeletedFilter::Exclude),
        ] {
            assert_eq!(parse(values), Some(expected), "{values:?}");
        }
        for bad in ["deleted=maybe", "deleted=", "deleted", "deleted=true; deleted=only"] {
            assert_eq!(parse(&[&format!("application/json; {bad}")]), None, "{bad}");
        }
        assert_eq!(parse(&["application/json; deleted=true", "application/json; deleted=only"]), None);
    }

    #[test]
    fn body_must_be_plain_json() {
        let sent = |pairs: &[(&'static str, &str)]| {
            let mut headers = HeaderMap::new();
            for (name, value) in pairs {
                headers.append(*name, value.parse().unwrap());
            }
            check_json(&headers).is_ok()
        };
        for kind in ["application/json", "Application/JSON ; charset=utf-8", "application/json;"] {
            assert!(sent(&[("content-type", kind)]), "{kind}");
        }
        for kind in ["", "text/json", "application/jsonp", "application/json, application/json"] {
            assert!(!sent(&[("content-type", kind)]), "{kind}");
        }
        let json = ("content-type", "application/json");
        assert!(!sent(&[]) && !sent(&[json, json]) && !sent(&[json, ("content-type", "text/plain")]));
        assert!(sent(&[json, ("content-encoding", "identity")]));
        assert!(!sent(&[json, ("content-encoding", "gzip")]));
    }

    #[test]
    fn put_supports_create_only_but_no_entity_tags() {
        let only = |is_put, name, values: &[&str]| is_create_only(&headers(name, values), is_put);
        assert!(matches!(only(true, "if-none-match", &[]), Ok(false)));
        assert!(matches!(only(true, "if-none-match", &["*"]), Ok(true)));
        assert!(matches!(only(true, "if-none-match", &[" * "]), Ok(true)));
        for (is_put, name, values) in [
            (false, "if-none-match", &["*"][..]),
            (true, "if-none-match", &["\"1\""]),
            (true, "if-none-match", &["*", "*"]),
            (true, "if-none-match", &[""]),
            (true, "if-match", &["*"]),
        ] {
            let failed = only(is_put, name, values);
            assert!(
                matches!(failed, Err(ApiError::Custom(StatusCode::PRECONDITION_FAILED, ..))),
                "{name}: {values:?}"
            );
        }
        let mut both = headers("if-none-match", &["*"]);
        both.insert("if-unmodified-since", "7".parse().unwrap());
        assert!(is_create_only(&both, true).is_err(), "no resource meets both");
    }

    #[test]
    fn version_must_be_a_single_integer() {
        let version = |values: &[&str]| version(&headers("if-unmodified-since", values)).ok();
        assert_eq!(version(&[]), Some(None));
        assert_eq!(version(&["7"]), Some(Some(7)));
        assert_eq!(version(&["-1"]), Some(Some(0)), "an integer, and the version of nothing");
        for bad in ["", "x", "1.5", "99999999999999999999", "Wed, 21 Oct 2015 07:28:00 GMT"] {
            assert_eq!(version(&[bad]), None, "{bad}");
        }
        assert_eq!(version(&["7", "7"]), None);
    }
}
