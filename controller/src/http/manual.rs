//! Serves the HTML manual from `manual/` in the directory `web-dir`, as built by `scripts/manual`.
//!
//! The manual shares its origin with the web console, so it gets the same content security policy.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Redirect, Response};

use super::middleware::HttpRequest;
use super::{HttpSettings, web_console};

/// Redirects to [`INDEX`]; the manual's relative links need the trailing slash.
pub(super) const ROOT: &str = "/manual";
/// The table of contents.
pub(super) const INDEX: &str = "/manual/";
/// A file at the top level.
pub(super) const FILE: &str = "/manual/{name}";
/// A file in a section.
pub(super) const SECTION_FILE: &str = "/manual/{section}/{name}";

const NOT_INSTALLED: &str =
    "The Debian package rempart-controller includes it. In a source checkout, run scripts/manual.";

pub(super) async fn redirect_to_index() -> Redirect {
    Redirect::permanent(INDEX)
}

pub(super) async fn serve(Shared(settings): Shared<Arc<HttpSettings>>, request: HttpRequest) -> Response {
    if let Some(file) = web_console::static_file(&settings.web_dir, "manual", &request).await {
        return ([(header::CACHE_CONTROL, "no-cache")], file).into_response();
    }
    if tokio::fs::try_exists(settings.web_dir.join("manual")).await.unwrap_or(false) {
        let text = "The manual of this release has no such page.";
        web_console::notice(StatusCode::NOT_FOUND, "Page not found", text, (INDEX, "Contents"))
    } else {
        web_console::notice(
            StatusCode::NOT_FOUND,
            "The manual is not installed",
            NOT_INSTALLED,
            ("/docs", "API reference"),
        )
    }
}
