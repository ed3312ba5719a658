//! Routes that do not come from the table of kinds, and their access rules.
//!
//! Invariants: the router is built only from [`TABLE`] (`tests`), the OpenAPI document contains every entry, and the permissions
//! test (`tests/tests/routes`) follows that document. So a path that is not classified here is not served.

use std::sync::Arc;

use axum::extract::State as Shared;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get};
use rempart_api::Provider;
use rempart_api::region::{Discovery, Endpoint};

use super::{
    HttpSettings, assistant, backup, cluster, console, docs, download, dry_run, events, manual, openapi,
    operate, session, sign_in, users, web_console, workflow,
};

/// The access rule of a method on a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// Unauthenticated: serves no tenant data.
    Public {
        /// Summary for the OpenAPI document.
        summary: &'static str,
        /// Content type of the response.
        content_type: &'static str,
    },
    /// Anyone: the web console, and the requests that lead to a session.
    Browsers,
    /// Any authenticated subject.
    Authenticated,
    /// The holder of a one-time console token.
    ConsoleToken,
    /// Callers who may stop and start the instance in the path.
    Power,
    /// Callers who may create the snapshot or image in the path, or a snapshot in the workspace of the volume in the path.
    Copy,
    /// Callers who may read the resources named in the path or the query.
    Readers,
    /// Callers who may list the role assignments of the tenant in the path.
    Administrators,
    /// Owners of the tenant in the path.
    Owners,
    /// Operators of the installation.
    Operators,
}

/// A path and its handler.
pub(super) struct StaticRoute {
    pub(super) path: &'static str,
    /// The supported methods, with their access rules.
    pub(super) methods: &'static [(&'static str, Access)],
    pub(super) handler: fn() -> MethodRouter<Arc<HttpSettings>>,
}

const JSON: &str = "application/json";

const fn public_access(summary: &'static str, content: &'static str) -> Access {
    Access::Public { summary, content_type: content }
}

/// All static routes.
pub(super) const TABLE: &[StaticRoute] = &[
    StaticRoute {
        path: "/.wellknown/secapi",
        methods: &[("get", public_access("Discover the global providers", JSON))],
        handler: || public(get(well_known)),
    },
    StaticRoute {
        path: "/.well-known/secapi",
        methods: &[(
            "get",
            public_access("Discover the global providers, at the registered path (RFC 8615)", JSON),
        )],
        handler: || public(get(well_known)),
    },
    StaticRoute {
        path: "/healthz",
        methods: &[("get", public_access("Liveness check", "text/plain"))],
        handler: || public(get(|| async { "ok\n" })),
    },
    StaticRoute {
        path: "/readyz",
        methods: &[("get", public_access("Readiness check", "text/plain"))],
        handler: || public(get(readiness)),
    },
    StaticRoute {
        path: "/openapi.json",
        methods: &[("get", public_access("This OpenAPI document", JSON))],
        handler: || public(get(openapi_document)),
    },
    StaticRoute {
        path: "/docs",
        methods: &[("get", public_access("This OpenAPI document, as HTML", "text/html"))],
        handler: || public(get(docs::page)),
    },
    StaticRoute {
        path: web_console::INDEX,
        methods: &[("get", Access::Browsers)],
        handler: web_console::index,
    },
    StaticRoute {
        path: web_console::ASSET,
        methods: &[("get", Access::Browsers)],
        handler: web_console::asset,
    },
    StaticRoute { path: manual::ROOT, methods: &[("get", Access::Browsers)], handler: manual::root },
    StaticRoute { path: manual::INDEX, methods: &[("get", Access::Browsers)], handler: manual::file },
    StaticRoute { path: manual::FILE, methods: &[("get", Access::Browsers)], handler: manual::file },
    StaticRoute { path: manual::SECTION_FILE, methods: &[("get", Access::Browsers)], handler: manual::file },
    StaticRoute {
        path: rempart_api::session::PATH,
        methods: &[("get", Access::Browsers), ("post", Access::Browsers), ("delete", Access::Browsers)],
        handler: session::session,
    },
    StaticRoute {
        path: sign_in::BEGIN_PATH,
        methods: &[("get", Access::Browsers)],
        handler: sign_in::begin_route,
    },
    StaticRoute {
        path: sign_in::CALLBACK_PATH,
        methods: &[("get", Access::Browsers)],
        handler: sign_in::callback_route,
    },
    StaticRoute {
        path: rempart_api::session::LINKS,
        methods: &[("post", Access::Authenticated)],
        handler: session::links,
    },
    StaticRoute {
        path: rempart_api::user::CEREMONIES,
        methods: &[("get", Access::Browsers), ("post", Access::Browsers)],
        handler: users::ceremonies,
    },
    StaticRoute {
        path: rempart_api::user::PASSKEYS,
        methods: &[("post", Access::Browsers)],
        handler: users::passkeys,
    },
    StaticRoute {
        path: rempart_api::user::CREDENTIALS,
        methods: &[("post", Access::Browsers)],
        handler: users::credentials,
    },
    StaticRoute {
        path: rempart_api::user::INVITATION,
        methods: &[("post", Access::Operators)],
        handler: users::invitations::invitation,
    },
    StaticRoute {
        path: rempart_api::session::SESSIONS,
        methods: &[("get", Access::Authenticated), ("delete", Access::Authenticated)],
        handler: session::list::sessions,
    },
    StaticRoute {
        path: rempart_api::session::SESSION_BY_ID,
        methods: &[("delete", Access::Authenticated)],
        handler: session::list::session_by_id,
    },
    StaticRoute {
        path: rempart_api::session::device::LOGINS,
        methods: &[("post", Access::Browsers)],
        handler: session::logins::logins,
    },
    StaticRoute {
        path: rempart_api::session::device::LOGIN_BY_CODE,
        methods: &[("get", Access::Authenticated), ("post", Access::Authenticated)],
        handler: session::logins::login_by_code,
    },
    StaticRoute {
        path: rempart_api::session::device::TOKENS,
        methods: &[("post", Access::Browsers)],
        handler: session::logins::tokens,
    },
    StaticRoute {
        path: rempart_api::user::CONFIRMATIONS,
        methods: &[("post", Access::Authenticated)],
        handler: users::confirmation::confirmations,
    },
    StaticRoute {
        path: rempart_api::user::ONBOARDING,
        methods: &[("post", Access::Operators)],
        handler: users::invitations::onboarding,
    },
    StaticRoute {
        path: rempart_api::member::INVITATIONS,
        methods: &[("post", Access::Browsers)],
        handler: users::invitations::invitations,
    },
    StaticRoute {
        path: rempart_api::member::MEMBERSHIPS,
        methods: &[("post", Access::Authenticated)],
        handler: users::invitations::memberships,
    },
    StaticRoute {
        path: rempart_api::member::MEMBERS,
        methods: &[("get", Access::Administrators), ("post", Access::Owners), ("delete", Access::Owners)],
        handler: users::members::members,
    },
    StaticRoute {
        path: console::CONSOLE,
        methods: &[("post", Access::Power), ("get", Access::ConsoleToken)],
        handler: console::console,
    },
    StaticRoute { path: console::LOG, methods: &[("get", Access::Power)], handler: console::log },
    StaticRoute { path: console::IDENTITY, methods: &[("get", Access::Power)], handler: console::identity },
    StaticRoute { path: download::DISK, methods: &[("get", Access::Copy)], handler: download::disk },
    StaticRoute { path: download::IMAGE, methods: &[("get", Access::Copy)], handler: download::file },
    StaticRoute { path: download::VOLUME, methods: &[("get", Access::Copy)], handler: download::file },
    StaticRoute {
        path: rempart_api::image::DISTRIBUTIONS,
        methods: &[("get", Access::Authenticated)],
        handler: super::distributions::route,
    },
    StaticRoute {
        path: rempart_api::metrics::CURRENT,
        methods: &[("get", Access::Readers)],
        handler: super::instance_metrics::current,
    },
    StaticRoute {
        path: rempart_api::metrics::PROMETHEUS,
        methods: &[("get", Access::Readers)],
        handler: super::instance_metrics::prometheus,
    },
    StaticRoute {
        path: rempart_api::metrics::HISTORY,
        methods: &[("get", Access::Readers)],
        handler: super::instance_metrics::history,
    },
    StaticRoute {
        path: rempart_api::metrics::TOKEN_USAGE,
        methods: &[("get", Access::Readers)],
        handler: super::instance_metrics::token_usage,
    },
    StaticRoute {
        path: rempart_api::metrics::HOST_HISTORY,
        methods: &[("get", Access::Operators)],
        handler: super::instance_metrics::host_history,
    },
    StaticRoute {
        path: rempart_api::events::PATH,
        methods: &[("get", Access::Readers)],
        handler: events::events,
    },
    StaticRoute {
        path: rempart_api::assistant::PATH,
        methods: &[("post", Access::Authenticated)],
        handler: assistant::mcp,
    },
    StaticRoute {
        path: rempart_api::dry_run::PATH,
        methods: &[("post", Access::Authenticated)],
        handler: dry_run::writes,
    },
    StaticRoute {
        path: rempart_api::dry_run::RIGHTS,
        methods: &[("post", Access::Authenticated)],
        handler: dry_run::permissions,
    },
    StaticRoute {
        path: rempart_api::dry_run::MOVES,
        methods: &[("post", Access::Operators)],
        handler: dry_run::moves,
    },
    StaticRoute {
        path: rempart_api::workflow::BATCHES,
        methods: &[("post", Access::Authenticated)],
        handler: workflow::batches,
    },
    StaticRoute {
        path: cluster::REPLICAS,
        methods: &[("get", Access::Operators)],
        handler: cluster::replicas,
    },
    StaticRoute {
        path: cluster::REPLICA,
        methods: &[("get", Access::Operators), ("put", Access::Operators), ("delete", Access::Operators)],
        handler: cluster::replica,
    },
    StaticRoute { path: cluster::LEAD, methods: &[("post", Access::Operators)], handler: cluster::lead },
    StaticRoute { path: cluster::RESUME, methods: &[("post", Access::Operators)], handler: cluster::resume },
    StaticRoute {
        path: rempart_api::fleet_network::PATH,
        methods: &[("get", Access::Operators), ("post", Access::Operators)],
        handler: super::fleet_network::policy,
    },
    StaticRoute {
        path: rempart_api::fleet_network::CHECK_PATH,
        methods: &[("post", Access::Operators)],
        handler: super::fleet_network::check,
    },
    StaticRoute { path: operate::STATUS, methods: &[("get", Access::Operators)], handler: operate::status },
    StaticRoute {
        path: operate::PLACEMENTS,
        methods: &[("get", Access::Operators)],
        handler: operate::placements,
    },
    StaticRoute { path: operate::AUDIT, methods: &[("get", Access::Operators)], handler: operate::audit },
    StaticRoute {
        path: operate::TENANT_AUDIT,
        methods: &[("get", Access::Administrators)],
        handler: operate::tenant_audit,
    },
    StaticRoute { path: backup::BACKUP, methods: &[("post", Access::Operators)], handler: backup::backup },
];

/// Makes a public route read-only: other methods get the standard problem response.
fn public(read: MethodRouter<Arc<HttpSettings>>) -> MethodRouter<Arc<HttpSettings>> {
    read.fallback(|request| cluster::method_not_allowed(request, "GET, HEAD"))
}

async fn readiness(Shared(settings): Shared<Arc<HttpSettings>>) -> Response {
    match (settings.ready)() {
        Ok(()) => "ready\n".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")).into_response(),
    }
}

/// SECA's discovery document: the global providers, without authentication.
async fn well_known(Shared(settings): Shared<Arc<HttpSettings>>) -> Response {
    let endpoints = [Provider::Region, Provider::Authorization].map(|provider| Endpoint {
        provider: provider.id().to_owned(),
        url: format!("{}/providers/{}", settings.public_url, provider.name()),
    });
    axum::Json(Discovery { version: "v1".to_owned(), endpoints: endpoints.into() }).into_response()
}

async fn openapi_document() -> Response {
    ([(header::CONTENT_TYPE, "application/json")], openapi::TEXT.as_str()).into_response()
}

#[cfg(test)]
mod tests;
