//! Routes that do not come from the table of kinds, and their access rules.
//!
//! Invariants: the router is built only from [`TABLE`] (`tests`), the OpenAPI document contains every entry, and the permissions
//! test (`tests/tests/routes`) follows that document. So a path that is not classified here is not served.

mod builder;

use std::sync::{Arc, LazyLock};

use axum::extract::State as Shared;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use rempart_api::region::{Discovery, Endpoint};
use rempart_api::{self as api, Provider};

use super::session::logins;
use super::users::{access, ceremonies, confirmation, invitations, members};
use super::{
    HttpSettings, assistant, audit_trail, backup, billing, cluster, console, distributions, docs, download,
    dry_run, events, fleet_network, instance_metrics, manual, object_storage, openapi, operate, recovery,
    session, sign_in, upload, users, web_console, workflow,
};
use builder::{StaticRoute, at, public};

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
    /// Callers who may change the instance, volume or S3 account in the path.
    Writers,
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

const JSON: &str = "application/json";

/// All static routes.
pub(super) static TABLE: LazyLock<Vec<StaticRoute>> = LazyLock::new(|| {
    use Access::{
        Administrators, Authenticated, Browsers, ConsoleToken, Copy, Operators, Owners, Power, Readers,
    };
    vec![
        public("/.wellknown/secapi", "Discover the global providers", JSON, well_known),
        public(
            "/.well-known/secapi",
            "Discover the global providers, at the registered path (RFC 8615)",
            JSON,
            well_known,
        ),
        public("/healthz", "Liveness check", "text/plain", || async { "ok\n" }),
        public("/readyz", "Readiness check", "text/plain", readiness),
        public("/openapi.json", "This OpenAPI document", JSON, openapi_document),
        public("/docs", "This OpenAPI document, as HTML", "text/html", docs::page),
        at(web_console::INDEX).page(Browsers, web_console::index_page).head(),
        at(web_console::ASSET).page(Browsers, web_console::serve_asset).head(),
        at(manual::ROOT).page(Browsers, manual::redirect_to_index).head(),
        at(manual::INDEX).page(Browsers, manual::serve).head(),
        at(manual::FILE).page(Browsers, manual::serve).head(),
        at(manual::SECTION_FILE).page(Browsers, manual::serve).head(),
        at(api::session::PATH)
            .get(Browsers, session::show)
            .post(Browsers, session::sign_in)
            .delete(Browsers, session::sign_out),
        at(sign_in::BEGIN_PATH).get(Browsers, sign_in::redirect_to_provider).head(),
        at(sign_in::CALLBACK_PATH).get(Browsers, sign_in::handle_callback).head(),
        at(api::session::LINKS).post(Authenticated, session::link),
        at(api::user::CEREMONIES).page(Browsers, ceremonies::show_support).post(Browsers, ceremonies::begin),
        at(api::user::PASSKEYS).post(Browsers, ceremonies::finish),
        at(api::user::CREDENTIALS).post(Browsers, users::change_credentials),
        at(api::user::INVITATION).post(Operators, invitations::invite),
        at(api::session::SESSIONS)
            .get(Authenticated, session::list::list)
            .delete(Authenticated, session::list::end_others),
        at(api::session::SESSION_BY_ID).delete(Authenticated, session::list::end),
        at(api::session::device::LOGINS).post(Browsers, logins::begin),
        at(api::session::device::LOGIN_BY_CODE)
            .get(Authenticated, logins::describe)
            .post(Authenticated, logins::decide),
        at(api::session::device::TOKENS).post(Browsers, logins::poll),
        at(api::user::CONFIRMATIONS).post(Authenticated, confirmation::begin),
        at(api::user::ONBOARDING).post(Operators, invitations::onboard),
        at(api::member::INVITATIONS).post(Browsers, invitations::describe),
        at(api::member::MEMBERSHIPS).post(Authenticated, invitations::join),
        at(api::member::MEMBERS)
            .get(Administrators, members::list)
            .post(Owners, members::invite)
            .delete(Owners, members::remove),
        at(api::access::TENANT_ACCESS)
            .get(Administrators, access::report_on_tenant)
            .post(Owners, access::set_tenant_policy),
        at(api::access::INSTALLATION_ACCESS)
            .get(Operators, access::report_on_installation)
            .post(Operators, access::set_installation_policy),
        at(console::CONSOLE).post(Power, console::create_token).get(ConsoleToken, console::open),
        at(console::LOG).get(Power, console::read_log),
        at(console::IDENTITY).get(Power, console::read_identity),
        at(console::PASSWORD).get(Access::Writers, console::read_password),
        at(download::DISK).get(Copy, download::read),
        at(download::TPM).get(Copy, download::read_tpm),
        at(download::IMAGE).get(Copy, download::read_file),
        at(download::VOLUME).get(Copy, download::read_file),
        at(api::upload::BLOCKS).post(Access::Writers, upload::blocks::write),
        at(api::object_storage::BUCKETS)
            .get(Readers, object_storage::list_buckets)
            .post(Access::Writers, object_storage::create_bucket),
        at(api::object_storage::BUCKET)
            .get(Readers, object_storage::show_bucket)
            .delete(Access::Writers, object_storage::delete_bucket),
        at(api::object_storage::CLIENT_SETTINGS).get(Access::Writers, object_storage::show_client_settings),
        at(api::image::DISTRIBUTIONS).get(Authenticated, distributions::list),
        at(api::metrics::CURRENT).get(Readers, instance_metrics::current),
        at(api::metrics::PROMETHEUS).get(Readers, instance_metrics::prometheus),
        at(api::metrics::HISTORY).get(Readers, instance_metrics::read_history),
        at(api::metrics::TOKEN_USAGE).get(Readers, instance_metrics::read_token_usage),
        at(api::metrics::HOST_HISTORY).get(Operators, instance_metrics::read_host_history),
        at(api::events::PATH).get(Readers, events::begin).head(),
        at(api::assistant::PATH).post(Authenticated, assistant::serve),
        at(api::dry_run::PATH).with_resource_statuses().post(Authenticated, dry_run::answer_writes),
        at(api::dry_run::RIGHTS).with_resource_statuses().post(Authenticated, dry_run::answer_permissions),
        at(api::dry_run::MOVES).with_resource_statuses().post(Operators, dry_run::answer_moves),
        at(api::workflow::BATCHES).with_resource_statuses().post(Authenticated, workflow::answer_batch),
        at(cluster::REPLICAS).get(Operators, cluster::list),
        at(cluster::REPLICA)
            .get(Operators, cluster::show)
            .put(Operators, cluster::join)
            .delete(Operators, cluster::leave),
        at(cluster::LEAD).post(Operators, cluster::transfer_leadership),
        at(cluster::RESUME).post(Operators, cluster::resume_writes),
        at(api::fleet_network::PATH)
            .get(Operators, fleet_network::show)
            .post(Operators, fleet_network::change_policy),
        at(api::fleet_network::CHECK_PATH).post(Operators, fleet_network::start_check),
        at(operate::STATUS).get(Operators, operate::show_status),
        at(operate::PLACEMENTS).get(Operators, operate::list_placements),
        at(audit_trail::AUDIT).get(Operators, audit_trail::list_entries),
        at(audit_trail::TENANT_AUDIT).get(Administrators, audit_trail::list_entries),
        at(api::audit::tree::TREE).get(Operators, audit_trail::show_tree),
        at(api::audit::tree::TENANT_TREE).get(Administrators, audit_trail::show_tree),
        at(api::audit::tree::LEAVES).get(Operators, audit_trail::list_leaves),
        at(api::audit::tree::TENANT_LEAVES).get(Administrators, audit_trail::list_leaves),
        at(api::audit::tree::CHECKPOINTS).post(Operators, audit_trail::sign),
        at(api::audit::activity::PATH)
            .with_resource_statuses()
            .get(Administrators, audit_trail::list_activity),
        at(api::billing::PRICES).get(Authenticated, billing::list_prices),
        at(api::billing::TENANT_STATEMENT).get(Administrators, billing::show_statement),
        at(api::billing::TENANT_LINES).get(Administrators, billing::export_lines),
        at(api::billing::STATEMENT).get(Operators, billing::show_statement),
        at(api::billing::LINES).get(Operators, billing::export_lines),
        at(api::billing::CLOSE).post(Operators, billing::close_month),
        at(backup::BACKUP).post(Operators, backup::take),
        at(api::recovery::KIT).post(Operators, recovery::fetch_kit),
        at(api::recovery::BACKUPS).post(Operators, recovery::start_backups),
    ]
});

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
