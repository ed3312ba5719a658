//! Sign-in through an identity provider: the redirect there, and the callback that starts a session. Errors are shown as pages,
//! since a person reads them.

use axum::extract::Query;
use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use serde::Deserialize;

use super::credential::cookie_value;
use super::middleware::{HttpRequest, HttpResult, RequestContext, path_parameters};
use super::session::{SIGN_IN, SignInMethod, begin};
use super::web_console::not_signed_in;
use super::{HttpSettings, caller_of};
use crate::auth::{ATTEMPT_LIFETIME, CallbackParams};

/// Path that redirects to the provider.
pub(super) const BEGIN_PATH: &str = "/session/sign-in/{prefix}";
/// Path of the provider's callback.
pub(super) const CALLBACK_PATH: &str = "/session/callback";

/// Default destination after sign-in.
const HOME: &str = "/";

#[derive(Default, Deserialize)]
struct SignInQuery {
    next: Option<String>,
}

/// Restricts the destination to a web console path, to prevent open redirects.
fn local_destination(next: Option<String>) -> String {
    let own = |next: &String| {
        let is_printable = next.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
        is_printable && next.len() <= 1024 && next.starts_with('/') && !next.starts_with("//")
    };
    next.filter(own).unwrap_or_else(|| HOME.to_owned())
}

fn query<T: Default + serde::de::DeserializeOwned>(uri: &Uri) -> T {
    Query::try_from_uri(uri).map(|Query(read)| read).unwrap_or_default()
}

fn redirect_uri(settings: &HttpSettings) -> String {
    format!("{}{CALLBACK_PATH}", settings.public_url)
}

pub(super) async fn redirect_to_provider(context: RequestContext, mut request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let prefix: String = path_parameters(&mut request).await?;
    let next = local_destination(query::<SignInQuery>(request.uri()).next);
    let started = settings.authenticator.begin_sign_in(&prefix, &redirect_uri(settings), &next);
    Ok(match started {
        Ok(started) => {
            let cookie = SIGN_IN.set(settings, &started.attempt, ATTEMPT_LIFETIME.as_secs());
            redirect(settings, &started.url, [cookie]).await
        }
        Err(why) => not_signed_in(settings, &why).await,
    })
}

pub(super) async fn handle_callback(context: RequestContext, request: HttpRequest) -> HttpResult {
    let settings = &context.settings;
    let attempt = cookie_value(request.headers(), SIGN_IN.name(settings));
    let returned: CallbackParams = query(request.uri());
    let finished = settings.authenticator.finish_sign_in(attempt, returned, &redirect_uri(settings)).await;
    let mut user = match finished {
        Ok(user) => user,
        Err(why) => return Ok(not_signed_in(settings, &why).await),
    };
    user.principal.proof = user.principal.proof.as_of(settings.service.cluster_version());
    context.set_subject(&user.principal.subject);
    if let Some(quota) = settings.self_service.quota_for(&user.principal.subject) {
        let caller = caller_of(&context, &user.principal);
        // Sign-in succeeds even without a tenant; the web console then shows whom to ask.
        match settings.service.create_tenant(&caller, &user.names, quota).await {
            Ok(Some(tenant)) => {
                tracing::info!(subject = caller.subject, tenant, "created a self-service tenant")
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(subject = caller.subject, %error, "failed to create a self-service tenant")
            }
        }
    }
    let headers = request.headers();
    let Ok((session, _)) = begin(&context, headers, &user.principal, SignInMethod::Direct(None)).await else {
        return Ok(not_signed_in(
            settings,
            "The controllers could not start your session. Try again in a minute.",
        )
        .await);
    };
    Ok(redirect(settings, &user.next, [session, SIGN_IN.set(settings, "", 0)]).await)
}

async fn redirect<const N: usize>(
    settings: &HttpSettings,
    to: &str,
    cookies: [(header::HeaderName, String); N],
) -> Response {
    let Ok(to) = HeaderValue::from_bytes(to.as_bytes()) else {
        return not_signed_in(settings, "The redirect URL is invalid. Contact the operator of this cloud.")
            .await;
    };
    let cookies = axum::response::AppendHeaders(cookies);
    (
        StatusCode::SEE_OTHER,
        [(header::LOCATION, to), (header::CACHE_CONTROL, HeaderValue::from_static("no-store"))],
        cookies,
    )
        .into_response()
}

#[test]
fn next_cannot_redirect_to_another_site() {
    for own in ["/", "/t/acme?x=1#y", "/session"] {
        assert_eq!(local_destination(Some(own.to_owned())), own);
    }
    for other in ["", "//example.org", "/\\example.org", "https://example.org", "/a b", "/\r\nx: y", "/é"] {
        assert_eq!(local_destination(Some(other.to_owned())), HOME, "{other}");
    }
}
