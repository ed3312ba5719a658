//! Tenants of web console users: lists their memberships, and creates a tenant for a user who owns none.
//!
//! Invariant: an existing tenant is never handed out. If a name is taken, another one is tried.

use rempart_api::session::MAX_LISTED_TENANTS;
use rempart_api::tenancy::{Quota, TenantSpec};
use rempart_api::{Kind, Urn, check_short_name};
use rempart_model::{RefusalClass, SHARED_TENANT, State, canonical_tenant};
use uuid::Uuid;

use super::{Body, Call, Caller, Request, Service, ServiceError};
use crate::auth::Proof;

/// Maximum length of a tenant name derived from a user's name.
const MAX_NAME_LENGTH: usize = 40;
/// Number of names tried before falling back to a random one.
const MAX_CANDIDATES: usize = 20;

/// Tenants scanned before yielding.
const SLICE_SIZE: usize = 1000;

impl Service {
    /// Returns the first hundred tenants, by name, that `subject` belongs to in the local State.
    pub async fn tenants_of(&self, subject: &str) -> Vec<String> {
        self.tenants(MAX_LISTED_TENANTS, |state, tenant| state.knows(tenant, subject)).await
    }

    async fn tenants(&self, most: usize, wanted: impl Fn(&State, &str) -> bool) -> Vec<String> {
        let state = self.inner.replica.state();
        let mut found = Vec::new();
        for (number, tenant) in state.of_kind(Kind::Tenant).enumerate() {
            if number % SLICE_SIZE == SLICE_SIZE - 1 {
                tokio::task::yield_now().await;
            }
            if wanted(&state, tenant.urn.name()) {
                found.push(tenant.urn.name().to_owned());
            }
            if found.len() == most {
                break;
            }
        }
        found
    }

    /// Creates a tenant with this quota for `who`, named after the first usable of `names`. Returns `None` if they already own one.
    ///
    /// # Errors
    /// When the tenant cannot be created.
    pub async fn create_tenant(
        &self,
        user: &Caller,
        names: &[String],
        quota: &Quota,
    ) -> Result<Option<String>, ServiceError> {
        // The operator has authorised this by enabling self-service.
        let proof = Proof::Vouched.as_of(self.cluster_version());
        let caller = Caller { proof, operates: true, ..user.clone() };
        let spec = TenantSpec {
            owners: vec![user.subject.clone()],
            subjects: None,
            suspended: false,
            quota: quota.clone(),
        };
        for name in candidates(names) {
            // Checked on each attempt: the user may sign in twice concurrently.
            self.catch_up_or_refuse().await?;
            let owns = |state: &State, tenant: &str| state.owns(tenant, &user.subject);
            if !self.tenants(1, owns).await.is_empty() {
                return Ok(None);
            }
            let urn = Urn::global(Kind::Tenant, &name);
            if self.inner.replica.state().get(&urn).is_some() {
                continue;
            }
            let body = Box::new(Body { spec: spec.clone().into(), ..Body::placeholder() });
            let call = Call::Create { urn, body };
            match self.call(Request::new(Uuid::now_v7(), caller.clone(), call)).await {
                Ok(_) => return Ok(Some(name)),
                Err(ServiceError::Refused(refusal)) if is_taken(refusal.class) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

fn is_taken(class: RefusalClass) -> bool {
    matches!(class, RefusalClass::PreconditionFailed | RefusalClass::Conflict)
}

/// Returns names to try: the user's own, numbered variants, and finally one with a random suffix.
fn candidates(names: &[String]) -> impl Iterator<Item = String> {
    let own = names.iter().find_map(|name| tenant_name(name)).unwrap_or_else(|| "tenant".to_owned());
    let numbered = {
        let own = own.clone();
        (2..MAX_CANDIDATES).map(move |number| format!("{own}-{number}"))
    };
    let nobodys = format!("{own}-{}", &Uuid::new_v4().simple().to_string()[..12]);
    std::iter::once(own).chain(numbered).chain(std::iter::once(nobodys))
}

/// Turns `Alice.Smith@example.org` into `alice-smith`. Returns `None` for names with other letters: dropping them would yield a
/// different name.
fn tenant_name(called: &str) -> Option<String> {
    let local = called.split('@').next().unwrap_or_default().trim();
    if !local.chars().all(|one| one.is_ascii_alphanumeric() || " .-_+'".contains(one)) {
        return None;
    }
    let words = local.split(|one: char| !one.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    let name = name.get(..MAX_NAME_LENGTH).unwrap_or(&name).trim_end_matches('-').to_owned();
    (check_short_name(&name).is_ok() && canonical_tenant(&name) != SHARED_TENANT).then_some(name)
}

#[test]
fn tenant_names_are_valid_and_never_the_shared_tenant() {
    for (called, name) in [
        ("alice", Some("alice")),
        ("Alice.Smith@example.org", Some("alice-smith")),
        ("Anne-Marie  O'Neill", Some("anne-marie-o-neill")),
        ("_x_", Some("x")),
        ("Zoé", None),
        ("", None),
        ("@", None),
        ("public", None),
        ("seca", None),
    ] {
        assert_eq!(tenant_name(called).as_deref(), name, "{called}");
    }
    assert_eq!(tenant_name(&"abc-".repeat(30)).unwrap().len(), MAX_NAME_LENGTH - 1, "no dash at its end");
    let names = ["Zoé".to_owned(), "zoe@example.org".to_owned()];
    let tried: Vec<String> = candidates(&names).collect();
    assert_eq!((tried[0].as_str(), tried[1].as_str(), tried.len()), ("zoe", "zoe-2", MAX_CANDIDATES));
    assert!(tried.iter().all(|name| check_short_name(name).is_ok()));
    assert_eq!(candidates(&[]).next().as_deref(), Some("tenant"));
}
