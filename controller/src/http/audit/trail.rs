//! Selects the refused requests that belong in the audit trail, and names their action and subject as those of accepted ones are named.

use rempart_api::{Kind, Urn, dry_run, object_storage, workflow};
use rempart_model::RefusedCall;

use super::{RefusedRequest, truncate};
use crate::http::route::{Route, RouteTarget};

impl RefusedRequest<'_> {
    /// Returns the entry for the audit trail; `None` for a refusal that is anonymous or routine.
    pub(in crate::http) fn for_trail(&self, query: &str, has_token: bool) -> Option<RefusedCall> {
        let path = self.path.strip_prefix("/providers/").filter(|_| !self.subject.is_empty())?;
        // Other routes ignore that parameter, so it must not hide their refusals.
        let is_plan =
            path.starts_with(workflow::PROVIDER) && query.split('&').any(|pair| pair == "dryRun=true");
        let is_dry_run = is_plan || path.starts_with(dry_run::PROVIDER);
        // The web console, which has a cookie instead of a token, reads whatever it might show and hides what is forbidden.
        let is_routine_read =
            matches!(self.method, "GET" | "HEAD") && !(self.class == "forbidden" && has_token);
        // Clients that write conditionally expect to fail now and then.
        if is_dry_run || is_routine_read || self.class == "precondition_failed" {
            return None;
        }
        let (action, subject) = match Route::parse(self.path).map(|route| route.target) {
            Some(RouteTarget::Item(urn)) => (self.method.to_ascii_lowercase(), urn.to_string()),
            Some(RouteTarget::SubResource(urn, word)) => (word.as_str().to_owned(), urn.to_string()),
            Some(RouteTarget::Action(urn, action)) => (action.name().to_owned(), urn.to_string()),
            Some(RouteTarget::Workflow(urn, name)) => (name.to_owned(), urn.to_string()),
            _ => (self.method.to_owned(), path.to_owned()),
        };
        let (action, subject) =
            bucket_change(self.method, path, query).unwrap_or((action, printable(&subject)));
        Some(RefusedCall {
            request_id: self.request_id,
            actor: self.subject.to_owned(),
            action: truncate(&action).to_owned(),
            subject: truncate(&subject).to_owned(),
            status: self.status,
            reason: self.why.to_owned(),
            address: None,
        })
    }
}

/// Replaces all but visible ASCII characters. Anyone can choose a path, and a tenant's administrators read it.
fn printable(text: &str) -> String {
    text.replace(|sign: char| !sign.is_ascii_graphic(), "?")
}

/// Returns the action and the subject of a request that changes a bucket of an S3 account.
fn bucket_change(method: &str, path: &str, query: &str) -> Option<(String, String)> {
    let path = printable(path.strip_prefix(object_storage::PROVIDER)?);
    let segments: Vec<&str> = path.split('/').collect();
    let ["", "v1", "tenants", tenant, "workspaces", workspace, _, account, "buckets", ref rest @ ..] =
        segments[..]
    else {
        return None;
    };
    let account = Urn::in_workspace(Kind::ObjectStorageAccount, tenant, workspace, account);
    let purges = query.split('&').any(|pair| pair == "purge=true");
    let action = if purges { "purge-bucket" } else { "delete-bucket" };
    match (method, rest) {
        ("POST", []) => Some(("create-bucket".to_owned(), account.to_string())),
        ("DELETE", [bucket]) => Some((action.to_owned(), format!("bucket {bucket}: {account}"))),
        _ => None,
    }
}

#[test]
fn refusals_are_named_like_accepted_requests_unless_they_are_routine() {
    let named = |class, method, path: &str, query, has_token| {
        let path = format!("/providers/{}", path.replace('W', "v1/tenants/t/workspaces/w"));
        let request = RefusedRequest {
            class,
            status: 403,
            request_id: uuid::Uuid::nil(),
            subject: "bob",
            method,
            path: &path,
            why: "",
        };
        let call = request.for_trail(query, has_token)?;
        Some(format!("{} {}", call.action, call.subject.replace("v1/tenants/t/workspaces/w", "W")))
    };
    for (method, path, expected) in [
        ("DELETE", "seca.compute/W/instances/a", "delete seca.compute/W/instances/a"),
        ("GET", "seca.compute/W/instances/a%0A%1B", "get seca.compute/W/instances/a??"),
        ("POST", "rempart.workflow/W/instances/a/resize", "resize seca.compute/W/instances/a"),
        ("POST", "rempart.console/W/instances/a/vnc", "POST rempart.console/W/instances/a/vnc"),
    ] {
        assert_eq!(named("forbidden", method, path, "", true).as_deref(), Some(expected));
    }
    let bucket = format!("{}/W/accounts/a/buckets/b", object_storage::PROVIDER);
    let account = Urn::in_workspace(Kind::ObjectStorageAccount, "t", "w", "a");
    assert_eq!(
        named("conflict", "DELETE", &bucket, "purge=true", true),
        Some(format!("purge-bucket bucket b: {account}").replace("v1/tenants/t/workspaces/w", "W"))
    );
    let instance = "seca.compute/W/instances/a";
    assert_eq!(named("forbidden", "GET", instance, "", false), None);
    assert!(named("forbidden", "DELETE", instance, "dryRun=true", true).is_some());
    assert_eq!(named("precondition_failed", "PUT", instance, "", true), None);
    assert_eq!(named("invalid", "POST", "rempart.workflow/W/instances/a/launch", "dryRun=true", true), None);
}
