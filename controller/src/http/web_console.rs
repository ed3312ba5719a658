//! Serves the web console from the directory `web-dir`, as built by `scripts/web`.
//!
//! ```text
//!   index.html      the first page: at /, and wherever a person goes that is no other route, so that every view has an address
//!   assets/NAME     the rest; names contain a digest of the content, so browsers keep them for ever
//!   assets/NAME.gz  the same, compressed
//! ```
//!
//! Invariants: no path escapes the directory; pages run only their own scripts, and no other site can frame them.

use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use axum::body::Body;
use axum::extract::State as Shared;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use tower_http::services::ServeDir;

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
    let Ok(page) = tokio::fs::read_to_string(settings.web_dir.join("index.html")).await else {
        return notice(
            StatusCode::NOT_FOUND,
            "The web console is not installed on this controller",
            NOT_INSTALLED_MESSAGE,
            ("/docs", "API"),
        );
    };
    let tag = hex::encode(&digest(&SHA256, page.as_bytes()).as_ref()[..12]);
    let tag = format!("\"{tag}\"");
    let same = headers.get(header::IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == tag.as_bytes());
    let fresh = [(header::CACHE_CONTROL, "no-cache".to_owned()), (header::ETAG, tag)];
    if same {
        return (StatusCode::NOT_MODIFIED, fresh).into_response();
    }
    (security_headers(), fresh, Html(page)).into_response()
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
    request: HttpRequest,
) -> Response {
    match static_file(&settings.web_dir, "assets", &request).await {
        Some(file) => {
            ([(header::CACHE_CONTROL, "public, max-age=31536000, immutable")], file).into_response()
        }
        // After an upgrade, an open page requests assets of the previous release.
        None => ApiError::NoRoute("this file does not exist, or no longer exists; reload the page".into())
            .into_response(request.uri().path(), StatusTable::Spec),
    }
}

/// Returns the file that `request` names in a `section` of `web_dir`, gzipped if possible. Its path begins with that section.
pub(super) fn static_file(
    web_dir: &Path,
    section: &str,
    request: &HttpRequest,
) -> impl Future<Output = Option<Response>> + use<> {
    // Conditions are not passed on, because the times of files do not tell two releases apart.
    let mut plain = Request::get(request.uri().path().get(section.len() + 1..).unwrap_or_default());
    for encodings in request.headers().get_all(header::ACCEPT_ENCODING) {
        plain = plain.header(header::ACCEPT_ENCODING, encodings);
    }
    let mut files = ServeDir::new(web_dir.join(section)).precompressed_gzip();
    async move {
        let mut file = files.try_call(plain.body(Body::empty()).ok()?).await.ok()?;
        let headers = file.headers_mut();
        for unused in [header::ETAG, header::LAST_MODIFIED, header::ACCEPT_RANGES] {
            headers.remove(unused);
        }
        // Other files declare their encoding, or inherit that of their page.
        if headers.get(header::CONTENT_TYPE).is_some_and(|media_type| media_type == "text/plain") {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        }
        (file.status() == StatusCode::OK).then(|| (security_headers(), file).into_response())
    }
}

fn security_headers() -> [(HeaderName, &'static str); 4] {
    [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::REFERRER_POLICY, "no-referrer"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}
