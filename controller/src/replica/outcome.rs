//! The column `outcome` of an audit row. Its bytes are part of a leaf, so members keep their order, and a new one is absent from the
//! rows of earlier cluster versions.

use std::net::IpAddr;

use rempart_api::Urn;
use rempart_api::audit::{AuditChange, FieldChange};
use rempart_model::{Outcome, RefusedCall, SHARED_TENANT};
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
    /// Those of a tenant's resource, which operators may not read. It must be the last member, because a leaf has its digest instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tenant_fields: Vec<FieldChange>,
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
        if ["", SHARED_TENANT].contains(&resource.tenant()) {
            self.fields = fields;
        } else {
            self.tenant_fields = fields;
        }
    }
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
