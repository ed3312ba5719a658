//! OpenAPI paths of installation status, placements and the audit trail.

use rempart_api::audit::{self, AuditPage};
use rempart_api::cluster;
use rempart_api::fleet::Placements;
use rempart_api::installation::Installation;
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::super::audit_trail::{AUDIT, TENANT_AUDIT};
use super::super::operate::{PLACEMENTS, STATUS};
use super::{path_parameter, query_parameter, responses};

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (schemas.subschema_for::<Installation>(), schemas.subschema_for::<Placements>());
    let _ = schemas.subschema_for::<AuditPage>();
    let get = |name: &str, tag: &str, summary: &str, schema: &str, parameters: Value| {
        let answers = responses(&[("200", "The current state", Some(schema.to_owned()))]);
        json!({ "get": { "operationId": name, "tags": [tag], "summary": summary, "parameters": parameters, "responses": answers } })
    };
    let summary = "Get the status of the installation and recommended actions (operators)";
    let status = get("getInstallation", cluster::PROVIDER, summary, "Installation", json!([]));
    paths.insert(STATUS.to_owned(), status);
    let asked = json!([
        query_parameter("host", json!({ "type": "string", "maxLength": 64 }), "Only resources on this host"),
        query_parameter(
            "uid",
            json!({ "type": "string", "format": "uuid" }),
            "Only the resource with this uid"
        ),
        query_parameter(
            "waiting",
            json!({ "type": "boolean" }),
            "Only instances that are waiting for a host"
        ),
    ]);
    let summary = "List the instances and volumes of all tenants, with their placement (operators)";
    paths.insert(PLACEMENTS.to_owned(), get("listPlacements", "rempart.fleet", summary, "Placements", asked));
    let asked = json!([
        query_parameter(
            "before",
            json!({ "type": "integer", "minimum": 0, "maximum": u64::MAX }),
            "The `before` value of the previous page"
        ),
        query_parameter(
            "since",
            json!({ "type": "string", "format": "date-time" }),
            "Only entries at or after this time"
        ),
        query_parameter("actor", json!({ "type": "string" }), "Only requests made by this subject"),
        query_parameter(
            "who",
            json!({ "type": "string" }),
            "Only requests whose subject or its display name contains this text"
        ),
        query_parameter(
            "tenant",
            json!({ "type": "string" }),
            "Only entries about this tenant or its resources"
        ),
        query_parameter(
            "subject",
            json!({ "type": "string" }),
            "Only entries about objects whose name contains this text"
        ),
        query_parameter(
            "limit",
            json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX }),
            "Maximum number of entries, clamped to the range from 1 to 1000; exceeded to include all entries of the last batch"
        ),
    ]);
    let summary = "List the audit trail, newest first (operators)";
    paths.insert(AUDIT.to_owned(), get("listAudit", audit::PROVIDER, summary, "AuditPage", asked.clone()));
    let summary = "List a tenant's audit trail, newest first";
    let mut of_tenant = get("listTenantAudit", audit::PROVIDER, summary, "AuditPage", asked);
    of_tenant["parameters"] = json!([path_parameter("tenant", 64)]);
    paths.insert(TENANT_AUDIT.to_owned(), of_tenant);
}
