//! Selects the refused requests that belong in the audit trail, and names their action and subject as those of accepted ones are named.

use rempart_api::{dry_run, workflow};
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
        Some(RefusedCall {
            request_id: self.request_id,
            actor: self.subject.to_owned(),
            action: truncate(&action).to_owned(),
            // Anyone can choose this text, and a tenant's administrators read it.
            subject: truncate(&subject.replace(|sign: char| !sign.is_ascii_graphic(), "?")).to_owned(),
            status: self.status,
            reason: self.why.to_owned(),
        })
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
    let instance = "seca.compute/W/instances/a";
    assert_eq!(named("forbidden", "GET", instance, "", false), None);
    assert!(named("forbidden", "DELETE", instance, "dryRun=true", true).is_some());
    assert_eq!(named("precondition_failed", "PUT", instance, "", true), None);
    assert_eq!(named("invalid", "POST", "rempart.workflow/W/instances/a/launch", "dryRun=true", true), None);
}
