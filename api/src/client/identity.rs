//! Sessions, logins, onboarding the members of tenants and their access.

use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::{Client, ClientError, Idempotency, decode};
use crate::access::{AccessPolicy, AccessReport, INSTALLATION_ACCESS, TENANT_ACCESS};
use crate::member::{InviteMember, MEMBERS, MemberInvitation, TenantMemberList};
use crate::session::device::{BeginLogin, LOGINS, LoginResult, PollLogin, StartedLogin, TOKENS};
use crate::session::{self, SESSIONS, Session, SessionList, SignInLink};
use crate::user::{ONBOARDING, Onboarding};

fn access_path(tenant: Option<&str>) -> String {
    tenant.map_or_else(|| INSTALLATION_ACCESS.to_owned(), |tenant| TENANT_ACCESS.replace("{tenant}", tenant))
}

impl Client {
    /// Returns the caller's subject and tenants.
    pub async fn current_session(&self) -> Result<Session, ClientError> {
        self.without_body(Method::GET, session::PATH).await
    }

    /// Lists the caller's sessions.
    pub async fn sessions(&self) -> Result<SessionList, ClientError> {
        self.without_body(Method::GET, SESSIONS).await
    }

    /// Ends one of the caller's sessions.
    pub async fn end_session(&self, id: Uuid) -> Result<(), ClientError> {
        self.without_body(Method::DELETE, &format!("{SESSIONS}/{id}")).await
    }

    /// Ends the caller's sessions, except for that of this client.
    pub async fn end_other_sessions(&self) -> Result<(), ClientError> {
        self.without_body(Method::DELETE, SESSIONS).await
    }

    /// Begins a login, which a user must approve in the web console.
    pub async fn begin_login(&self, device: &str) -> Result<StartedLogin, ClientError> {
        self.post_json(LOGINS, &BeginLogin { device: device.to_owned() }, Idempotency::Idempotent).await
    }

    /// Asks whether a login has been approved.
    pub async fn poll_login(&self, login: &StartedLogin) -> Result<LoginResult, ClientError> {
        self.post_json(TOKENS, &PollLogin { secret: login.secret.clone() }, Idempotency::Idempotent).await
    }

    /// Creates an account and its tenant, and returns the invitation link. For operators.
    pub async fn onboard(&self, request: &Onboarding) -> Result<SignInLink, ClientError> {
        self.post_json(ONBOARDING, request, Idempotency::NonIdempotent).await
    }

    /// Lists the members of a tenant.
    pub async fn tenant_members(&self, tenant: &str) -> Result<TenantMemberList, ClientError> {
        self.without_body(Method::GET, &MEMBERS.replace("{tenant}", tenant)).await
    }

    /// Invites a person to a tenant. For its owners.
    pub async fn invite_member(
        &self,
        tenant: &str,
        request: &InviteMember,
    ) -> Result<MemberInvitation, ClientError> {
        self.post_json(&MEMBERS.replace("{tenant}", tenant), request, Idempotency::NonIdempotent).await
    }

    /// Takes away all roles of a subject in a tenant. For its owners.
    pub async fn remove_member(&self, tenant: &str, subject: &str) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), MEMBERS.replace("{tenant}", tenant));
        let request = self.request(Method::DELETE, &url).query(&[("subject", subject)]);
        self.send_with_retries(request, &url, Idempotency::Gone).await.map(drop)
    }

    /// Returns who has access to a tenant, or without one to the installation.
    pub async fn access_report(&self, tenant: Option<&str>) -> Result<AccessReport, ClientError> {
        self.without_body(Method::GET, &access_path(tenant)).await
    }

    /// Sets who needs a second factor in a tenant, or without one in the installation.
    pub async fn set_access_policy(
        &self,
        tenant: Option<&str>,
        policy: AccessPolicy,
    ) -> Result<(), ClientError> {
        self.post_json(&access_path(tenant), &policy, Idempotency::Idempotent).await
    }

    async fn without_body<T: DeserializeOwned>(&self, method: Method, path: &str) -> Result<T, ClientError> {
        let url = format!("{}{path}", self.base_url());
        let (status, body) = self.send(method, &url, None, None).await?;
        decode(status, &url, body)
    }

    pub(super) async fn post_json<T: DeserializeOwned>(
        &self,
        path: &str,
        body: &impl Serialize,
        idempotency: Idempotency,
    ) -> Result<T, ClientError> {
        let url = format!("{}{path}", self.base_url());
        let (status, body) =
            self.send_with_retries(self.request(Method::POST, &url).json(body), &url, idempotency).await?;
        decode(status, &url, body)
    }
}
