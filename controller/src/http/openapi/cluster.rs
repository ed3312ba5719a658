//! OpenAPI paths of cluster management.

use rempart_api::cluster::{
    BACKUP_HEADER, BackupRequest, PROVIDER, Replica, ReplicaList, ReplicaSpec, ResumeRequest,
};
use rempart_api::fleet_network::{self, FleetNetwork, NetworkPolicyChange};
use rempart_api::recovery::{self, RecoveryKitFile};
use schemars::SchemaGenerator;
use serde_json::{Map, Value, json};

use super::super::backup::BACKUP;
use super::super::cluster::{LEAD, REPLICA, REPLICAS, RESUME};
use super::responses;

pub(super) fn add(paths: &mut Map<String, Value>, schemas: &mut SchemaGenerator) {
    // Register the schemas, which are referenced by name.
    let _ = (schemas.subschema_for::<ReplicaList>(), schemas.subschema_for::<Replica>());
    let spec = schemas.subschema_for::<ReplicaSpec>().to_value();
    let body = json!({ "type": "object", "required": ["spec"], "properties": { "spec": spec } });
    let operation = |name: &str, summary: &str, answers: Value| json!({ "operationId": name, "tags": [PROVIDER], "summary": summary, "responses": answers });
    let respond_with =
        |description: &str, schema: &str| responses(&[("200", description, Some(schema.to_owned()))]);
    let accepted = || {
        responses(&[("202", "The request was accepted; list the controllers to follow its progress", None)])
    };
    let id = json!([{ "name": "id", "in": "path", "required": true, "schema": { "type": "integer", "minimum": 0, "maximum": u64::MAX } }]);
    let mut put = operation("joinReplica", "Add a running controller as a voter (operators)", accepted());
    put["requestBody"] = json!({ "required": true, "content": { "application/json": { "schema": body } } });
    let get = operation(
        "listReplicas",
        "List controllers (operators)",
        respond_with("All controllers", "ReplicaList"),
    );
    paths.insert(REPLICAS.to_owned(), json!({ "get": get }));
    let get = operation(
        "getReplica",
        "Get a controller (operators)",
        respond_with("The controller and its status", "Replica"),
    );
    let delete = operation("removeReplica", "Remove a controller permanently (operators)", accepted());
    paths.insert(REPLICA.to_owned(), json!({ "parameters": id, "get": get, "put": put, "delete": delete }));
    let lead = operation("leadReplica", "Transfer leadership to a controller (operators)", accepted());
    paths.insert(LEAD.to_owned(), json!({ "parameters": id, "post": lead }));
    let json =
        |schema: Value| json!({ "required": true, "content": { "application/json": { "schema": schema } } });
    let mut resume =
        operation("resumeCluster", "Resume writes on a restored cluster (operators)", accepted());
    resume["requestBody"] = json(schemas.subschema_for::<ResumeRequest>().to_value());
    paths.insert(RESUME.to_owned(), json!({ "post": resume }));
    let _ = schemas.subschema_for::<FleetNetwork>();
    let current = responses(&[("200", "The current state", Some("FleetNetwork".to_owned()))]);
    let show = operation(
        "getFleetNetwork",
        "Get the network policy and its effect on the hosts (operators)",
        current,
    );
    let mut change = operation("changeNetworkPolicy", "Change the network policy (operators)", accepted());
    change["requestBody"] = json(schemas.subschema_for::<NetworkPolicyChange>().to_value());
    paths.insert(fleet_network::PATH.to_owned(), json!({ "get": show, "post": change }));
    let check = operation(
        "startNetworkCheck",
        "Start a check of the network between all hosts (operators)",
        accepted(),
    );
    paths.insert(fleet_network::CHECK_PATH.to_owned(), json!({ "post": check }));
    let mut answers = responses(&[(
        "200",
        "The encrypted backup; the stream is aborted if the backup cannot be completed",
        None,
    )]);
    answers["200"]["content"] =
        json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } });
    answers["200"]["headers"] = json!({ BACKUP_HEADER: { "description": "Summary of the backup's contents, as JSON", "schema": { "type": "string" } } });
    let mut backup = operation("backUpCluster", "Back up the control plane (operators)", answers);
    backup["requestBody"] = json(schemas.subschema_for::<BackupRequest>().to_value());
    paths.insert(BACKUP.to_owned(), json!({ "post": backup }));
    let _ = schemas.subschema_for::<RecoveryKitFile>();
    let kit = operation(
        "fetchRecoveryKit",
        "Fetch the recovery kit, which gives access to all backups (operators)",
        respond_with("The kit; the audit trail records who has fetched it", "RecoveryKitFile"),
    );
    paths.insert(recovery::KIT.to_owned(), json!({ "post": kit }));
    let start = operation(
        "backUpClusterToTargets",
        "Back up the control plane to every backup target now (operators)",
        responses(&[("202", "The request was accepted; the installation's status shows the outcomes", None)]),
    );
    paths.insert(recovery::BACKUPS.to_owned(), json!({ "post": start }));
}
