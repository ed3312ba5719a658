//! Serves the web console from the directory `web-dir`, as built by `scripts/web`.
//!
//! ```text
//!   index.html      the first page: at /, and wherever a person goes that is no other route, so that every view has an address
//!   assets/NAME     the rest; names contain a digest of the content, so browsers keep them for ever
//!   ....gz          the same packed, for who takes that
//! ```
//!
//! Invariants: no path escapes the directory; pages run only their own scripts, and no other site can frame them.

use std::path::Path as FilePath;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Body;
use axum::extract::{Path, State as Shared};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};

use super::HttpSettings;
use super::docs::escaped;
use super::middleware::HttpRequest;
use super::problem::{ApiError, StatusTable};

/// Path of the index page.
pub(super) const INDEX: &str = "/";
/// Path of its assets.
pub(super) const ASSET: &str = "/assets/{name}";

/// Content security policy. The terminal creates style elements, and a guest's screen is drawn from in-memory images.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data: blob:; \
                      font-src 'self'; connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'";

const NOT_INSTALLED_MESSAGE: &str = "The controller looks for it in the directory set by web-dir. The Debian package rempart-controller \
    includes it; in a source checkout, scripts/web builds it into target/web. The API and the CLI work without it.";

/// Returns whether the request is a browser navigation rather than an API call.
pub(super) fn is_visit(request: &HttpRequest) -> bool {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let accepted = request.headers().get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    reads
        && !request.uri().path().starts_with("/providers/")
        && accepted.into_iter().any(|accepted| accepted.contains("text/html"))
}

pub(super) async fn index_page(Shared(settings): Shared<Arc<HttpSettings>>, headers: HeaderMap) -> Response {
    serve_index(&settings, &headers).await
}

/// Serves the index page, for any path.
pub(super) async fn serve_index(settings: &HttpSettings, headers: &HeaderMap) -> Response {
    let Some(file) = read(&settings.web_dir, "index.html", headers).await else {
        return notice(
            StatusCode::NOT_FOUND,
            "The web console is not installed on this controller",
            NOT_INSTALLED_MESSAGE,
            ("/docs", "API"),
        );
    };
    let tag = hex::encode(&digest(&SHA256, &file.bytes).as_ref()[..12]);
    let tag = format!("\"{tag}\"");
    let same = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let fresh = [(header::CACHE_CONTROL, "no-cache".to_owned()), (header::ETAG, tag)];
    if same {
        return (StatusCode::NOT_MODIFIED, fresh).into_response();
    }
    (security_headers(), fresh, file).into_response()
}

/// Serves the index page with the reason why sign-in failed, which the page shows in the user's language. The reason is embedded in
/// the page, not in the URL, where anyone could forge one.
pub(super) async fn not_signed_in(settings: &HttpSettings, why: &str) -> Response {
    let page = tokio::fs::read_to_string(settings.web_dir.join("index.html")).await.unwrap_or_default();
    let Some((head, rest)) = page.split_once("</head>") else {
        return notice(StatusCode::BAD_REQUEST, "You are not signed in", why, ("/sign-in", "Sign in"));
    };
    let page = format!("{head}<meta name=\"not-signed-in\" content=\"{}\"></head>{rest}", escaped(why));
    uncached(StatusCode::BAD_REQUEST, page)
}

/// Renders a standalone notice page. `next` is the address and label of a link to the next step.
pub(super) fn notice(status: StatusCode, title: &str, text: &str, next: (&str, &str)) -> Response {
    let (title, text, (address, name)) = (escaped(title), escaped(text), next);
    let page = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\"><title>{title}</title>\
         <style>body{{font:16px/1.5 system-ui,sans-serif;max-width:45rem;margin:2rem auto;padding:0 1rem}}\
         :root{{color-scheme:light dark}}</style><main><h1>{title}</h1><p>{text}</p><p><a href=\"{address}\">{name}</a></p></main>"
    );
    uncached(status, page)
}

fn uncached(status: StatusCode, page: String) -> Response {
    let headers = [(header::CONTENT_TYPE, "text/html; charset=utf-8"), (header::CACHE_CONTROL, "no-store")];
    (status, security_headers(), headers, page).into_response()
}

pub(super) async fn serve_asset(
    Shared(settings): Shared<Arc<HttpSettings>>,
    name: Result<Path<String>, axum::extract::rejection::PathRejection>,
    request: HttpRequest,
) -> Response {
    let file = match &name {
        Ok(Path(name)) => read(&settings.web_dir.join("assets"), name, request.headers()).await,
        Err(_) => None,
    };
    match file {
        Some(file) => {
            ([(header::CACHE_CONTROL, "public, max-age=31536000, immutable")], file).into_response()
        }
        // After an upgrade, an open page requests assets of the previous release.
        None => ApiError::NoRoute("this file does not exist, or no longer exists; reload the page".into())
            .into_response(request.uri().path(), StatusTable::Spec),
    }
}

pub(super) struct StaticFile {
    media_type: &'static str,
    gzipped: bool,
    bytes: Vec<u8>,
}

/// Reads a file, preferring its gzipped variant if it exists and the client accepts it.
pub(super) async fn read(directory: &FilePath, name: &str, headers: &HeaderMap) -> Option<StaticFile> {
    if !is_file_name(name) {
        return None;
    }
    let media = media_type(name)?;
    if accepts_gzip(headers)
        && let Ok(bytes) = tokio::fs::read(directory.join(format!("{name}.gz"))).await
    {
        return Some(StaticFile { media_type: media, gzipped: true, bytes });
    }
    let bytes = tokio::fs::read(directory.join(name)).await.ok()?;
    Some(StaticFile { media_type: media, gzipped: false, bytes })
}

/// Returns whether `name` can only denote a visible entry of the directory that it is joined to.
pub(super) fn is_file_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
    !name.starts_with('.') && name.bytes().all(is_allowed)
}

fn media_type(name: &str) -> Option<&'static str> {
    Some(match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "js" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" | "map" => "application/json",
        "webmanifest" => "application/manifest+json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        "txt" => "text/plain; charset=utf-8",
        _ => return None,
    })
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|coding| {
        let (name, quality) = coding.split_once(';').unwrap_or((coding, ""));
        let excluded =
            quality.trim().strip_prefix("q=").and_then(|quality| quality.parse::<f32>().ok()) == Some(0.0);
        name.trim().eq_ignore_ascii_case("gzip") && !excluded
    })
}

pub(super) fn security_headers() -> [(HeaderName, &'static str); 4] {
    [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

impl IntoResponse for StaticFile {
    fn into_response(self) -> Response {
        let mut response = Body::from(self.bytes).into_response();
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(self.media_type));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
        if self.gzipped {
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn asset_name_cannot_escape_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        let assets = dir.path().join("assets");
        std::fs::create_dir(&assets).unwrap();
        for (path, text) in [("secret.txt", "secret"), ("assets/a-1.js", "a"), ("assets/a-1.js.gz", "packed")]
        {
            std::fs::write(dir.path().join(path), text).unwrap();
        }
        let mut headers = HeaderMap::new();
        assert_eq!(read(&assets, "a-1.js", &headers).await.unwrap().bytes, b"a");
        for name in [
            "../secret.txt",
            "..",
            ".",
            "",
            "/etc/passwd",
            "a-1.js/../../secret.txt",
            "a\0.js",
            "b.js",
            "a-1",
        ] {
            assert!(read(&assets, name, &headers).await.is_none(), "{name}");
        }
        for (encoding, packed) in
            [("gzip", true), ("br, GZIP;q=0.5", true), ("gzip;q=0", false), ("br", false)]
        {
            headers.insert(header::ACCEPT_ENCODING, encoding.parse().unwrap());
            assert_eq!(read(&assets, "a-1.js", &headers).await.unwrap().gzipped, packed, "{encoding}");
        }
    }
}
