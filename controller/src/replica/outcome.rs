//! The column `outcome` of an audit row. Its bytes are part of a leaf, so members keep their order, and a new one is absent from the
//! rows of earlier cluster versions.

use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::audit::{AuditChange, FieldChange};
use rempart_model::{ClusterVersion, Outcome, RefusedCall, SHARED_TENANT, State, message};
use serde::Serialize;
use serde_json::{Value, json};

/// The result of a request, as the audit trail stores it.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RecordedOutcome {
    accepted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    refusal: Option<Value>,
    /// The HTTP status of a request that was refused before it reached the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) changes: Vec<AuditChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<IpAddr>,
    /// The changed values of a resource that operators manage.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<FieldChange>,
    /// Those of a tenant's resource, which operators may not read. A row has at most one of the members whose names begin with
    /// `tenant`, as its last, and its leaf has a digest instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tenant_fields: Vec<FieldChange>,
    /// The reason for a refusal that may quote such values.
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_reason: Option<String>,
}

impl RecordedOutcome {
    pub(super) fn new(outcome: &Outcome, address: Option<IpAddr>) -> RecordedOutcome {
        let refusal = outcome.as_ref().err().map(|refusal| json!(refusal));
        RecordedOutcome { accepted: outcome.is_ok(), refusal, address, ..RecordedOutcome::default() }
    }

    pub(super) fn accepted(address: Option<IpAddr>) -> RecordedOutcome {
        RecordedOutcome { accepted: true, address, ..RecordedOutcome::default() }
    }

    pub(super) fn of_refused_call(call: &RefusedCall) -> RecordedOutcome {
        RecordedOutcome {
            refusal: Some(json!({ "detail": call.reason })),
            status: Some(call.status),
            address: call.address,
            ..RecordedOutcome::default()
        }
    }

    pub(super) fn set_fields(&mut self, resource: &Urn, fields: Vec<FieldChange>) {
        if is_tenants(resource) {
            self.tenant_fields = fields;
        } else {
            self.fields = fields;
        }
    }

    /// Reserves the reason for a refusal to the readers of a tenant's resource, unless it is only a lack of permissions.
    pub(super) fn reserve_reason(&mut self, state: &State, subject: &str) {
        let is_reserved = state.core().version >= ClusterVersion::WITH_AUDITED_VALUES
            && self.status != Some(403)
            && subject.parse().is_ok_and(|resource| is_tenants(&resource));
        if let Some(refusal) = self.refusal.as_mut().filter(|_| is_reserved) {
            self.tenant_reason = refusal["detail"].as_str().map(str::to_owned);
            let why = message!(
                "audit.reason-reserved",
                "the reason is shown only to those who may read the resource"
            );
            *refusal = json!({ "detail": why.to_string() });
        }
    }
}

fn is_tenants(resource: &Urn) -> bool {
    !["", SHARED_TENANT].contains(&resource.tenant())
}

#[test]
fn bytes_of_earlier_cluster_versions_are_unchanged() {
    use super::to_text;
    let refusal = rempart_model::Refusal::plan_changed();
    let expected = json!({ "accepted": false, "refusal": refusal }).to_string();
    assert_eq!(to_text(&RecordedOutcome::new(&Err(refusal), None)), expected);
    let changes = vec![AuditChange { action: "create".to_owned(), resource: None }];
    let created = RecordedOutcome { changes, ..RecordedOutcome::accepted(None) };
    assert_eq!(to_text(&created), r#"{"accepted":true,"changes":[{"action":"create"}]}"#);
    let (actor, action, subject) = Default::default();
    let (request_id, reason) = (uuid::Uuid::nil(), "no".to_owned());
    let call = RefusedCall { request_id, actor, action, subject, status: 403, reason, address: None };
    let expected = r#"{"accepted":false,"refusal":{"detail":"no"},"status":403}"#;
    assert_eq!(to_text(&RecordedOutcome::of_refused_call(&call)), expected);
}
