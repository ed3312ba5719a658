//! Generates the requests of workflows. They name resources that exist, so that most are accepted.

use rempart_api::workflow::Workflow;
use rempart_api::{Kind, Urn};
use rempart_model::State;
use serde_json::{Value, json};

/// The image that every scenario with workflows starts with.
pub(super) const IMAGE: &str = "base";

/// The models in the catalogue.
pub(super) const MODELS: [&str; 2] = ["a", "b"];

/// Instance SKUs. No host has the memory for `s2` until the faults end.
const SKUS: [&str; 4] = ["s0", "s1", "s0", "s2"];

/// A workflow on a resource.
#[derive(Debug, Clone)]
pub(crate) struct WorkflowRequest {
    pub(super) urn: Urn,
    pub(super) workflow: Workflow,
    /// The event to count if it is carried out.
    pub(super) event: &'static str,
}

impl WorkflowRequest {
    pub(super) fn new(urn: Urn, name: &'static str, body: Value) -> WorkflowRequest {
        let workflow = serde_json::from_value(json!({"workflow": name, "body": body})).unwrap();
        WorkflowRequest { urn, workflow, event: name }
    }

    fn counted_as(self, event: &'static str) -> WorkflowRequest {
        WorkflowRequest { event, ..self }
    }
}

/// Returns one of the tenant's resources of this kind.
pub(crate) fn existing(state: &State, kind: Kind, pick: u8) -> Option<Urn> {
    let all: Vec<_> = state.of_tenant(kind, "t1").collect();
    all.get(usize::from(pick) % all.len().max(1)).map(|object| object.urn.clone())
}

/// Returns the URN of an instance that may or may not exist.
fn instance_in(workspace: &str, pick: u8) -> Urn {
    Urn::in_workspace(Kind::Instance, "t1", workspace, &format!("i{}", pick % 6))
}

/// Selects the options of a request.
#[derive(Clone, Copy)]
struct Choice(u16);

impl Choice {
    fn bits(self, position: u16, count: u16) -> usize {
        usize::from(self.0 >> position & ((1 << count) - 1))
    }

    fn workspace(self) -> &'static str {
        if self.bits(0, 3) == 7 { "w2" } else { "w1" }
    }

    fn network(self) -> Value {
        match self.bits(10, 3) {
            4 => json!({"none": true}),
            5 | 6 => json!({"publicIp": true}),
            7 => json!({"name": "n1"}),
            _ => json!({}),
        }
    }
}

/// Generates a request of the workflow `name`; `None` if there is no resource to make it for.
pub(super) fn request(state: &State, name: &'static str, pick: u8, choice: u16) -> Option<WorkflowRequest> {
    let choice = Choice(choice);
    // The first pick selects the target, and this one any other resource.
    let other = |kind| existing(state, kind, pick / 8);
    let instance = || existing(state, Kind::Instance, pick);
    let (urn, body) = match name {
        "launch" => return launch(state, pick, choice),
        "restore" => return Some(restore(&other(Kind::Backup)?, pick, choice)),
        "restore in place" => {
            let body = json!({"backup": other(Kind::Backup)?.name(), "inPlace": true, "keepVolumes": choice.bits(0, 2) == 3});
            return Some(WorkflowRequest {
                event: name,
                ..WorkflowRequest::new(instance()?, "restore", body)
            });
        }
        "delete" => return delete(state, pick, choice),
        "resize" => (instance()?, json!({"sku": (["s1", "s0", "s1", "s2"][choice.bits(0, 2)])})),
        "rebuild" => {
            let image = [None, Some(IMAGE), Some(IMAGE), Some("installer")][choice.bits(0, 2)];
            (instance()?, json!({"image": image, "userData": (choice.bits(2, 2) == 3).then_some("#again")}))
        }
        "create-network" => (Urn::in_workspace(Kind::Network, "t1", choice.workspace(), "n1"), json!({})),
        "attach-nic" if choice.bits(0, 2) == 3 => (instance()?, json!({"nic": other(Kind::Nic)?.name()})),
        "attach-nic" => (instance()?, json!({"network": choice.network()})),
        "attach-cd" | "rescue" => (instance()?, json!({"image": "installer"})),
        "eject-cd" | "unrescue" => (instance()?, json!({})),
        "detach-nic" => {
            let nic = existing(state, Kind::Nic, pick)?;
            let user = state.referrers(&nic).next()?.urn.clone();
            (user, json!({"nic": nic.name()}))
        }
        "move" => {
            let to = match choice.bits(0, 2) {
                0 => json!({}),
                1 => json!({"nic": other(Kind::Nic)?.name()}),
                _ => json!({"instance": other(Kind::Instance)?.name()}),
            };
            (existing(state, Kind::PublicIp, pick)?, to)
        }
        "serve" => {
            let urn = Urn::in_workspace(Kind::ModelEndpoint, "t1", choice.workspace(), "e");
            let (model, sku, is_public) =
                (MODELS[choice.bits(3, 1)], SKUS[choice.bits(4, 2)], choice.bits(6, 2) >= 2);
            let (tls, domains) = (
                (choice.bits(6, 2) == 3).then_some("pem"),
                (choice.bits(6, 2) == 2).then_some(["a.example"]),
            );
            (
                urn,
                json!({"model": model, "image": IMAGE, "sku": sku, "publicIp": is_public, "certificate": tls, "privateKey": tls, "domains": domains}),
            )
        }
        "add-key" => {
            let key = json!({"name": pick.to_string(), "sha256": format!("{pick:064x}")});
            (existing(state, Kind::ModelEndpoint, pick)?, key)
        }
        "configure" => return Some(configure(state, pick, choice)),
        "create-nat-gateway" => match existing(state, Kind::NatGateway, pick) {
            Some(urn) => {
                return Some(WorkflowRequest::new(urn, "delete", json!({})).counted_as("delete with parts"));
            }
            None => (Urn::in_workspace(Kind::NatGateway, "t1", choice.workspace(), "nat"), json!({})),
        },
        "edit-routes" => {
            let via = existing(state, Kind::Instance, pick / 8)
                .map_or_else(|| "nat".to_owned(), |urn| urn.to_string());
            let destination = ["192.168.0.0/16", "0.0.0.0/0"][usize::from(pick % 2)];
            let remove = Vec::from_iter((pick % 2 == 1).then_some(destination));
            (
                existing(state, Kind::Network, pick / 2)?,
                json!({"remove": remove, "add": [{"destination": destination, "via": via}]}),
            )
        }
        unknown => panic!("no requests are generated for the workflow {unknown}"),
    };
    Some(WorkflowRequest::new(urn, name, body))
}

fn launch(state: &State, pick: u8, choice: Choice) -> Option<WorkflowRequest> {
    let (field, kind, event) = match choice.bits(3, 3) {
        0..3 => ("image", Kind::Image, "launch from an image"),
        3 | 4 => ("bootVolume", Kind::BlockStorage, "launch from a volume"),
        5 | 6 => ("snapshot", Kind::Snapshot, "launch from a snapshot"),
        _ => ("backup", Kind::Backup, "launch from a backup"),
    };
    let source = existing(state, kind, pick / 8)?;
    let urn = instance_in(if kind == Kind::Image { choice.workspace() } else { source.workspace() }, pick);
    let data_volumes = match choice.bits(8, 2) {
        2 => json!([{"name": format!("{}-extra", urn.name()), "sizeGB": 1}]),
        3 => json!([{"name": format!("v{}", pick % 4)}]),
        _ => json!([]),
    };
    let body = json!({
        field: source.name(),
        "sku": SKUS[choice.bits(6, 2)],
        "dataVolumes": data_volumes,
        "network": choice.network(),
        "deletionProtection": choice.bits(13, 3) == 7,
        "hardwareProfile": (["compatible", "windows", "windows-virtio", "ignition"].get(usize::from(choice.0 % 11))),
        "watchdog": choice.0 % 13 == 1,
        "stopped": choice.0 % 5 == 1,
        "reuse": choice.0 % 3 == 1,
        "createWorkspace": choice.0 % 7 == 1,
    });
    Some(WorkflowRequest::new(urn, "launch", body).counted_as(event))
}

fn restore(backup: &Urn, pick: u8, choice: Choice) -> WorkflowRequest {
    let workspace = ["w1", "w2"][choice.bits(0, 1)];
    let body = json!({
        "backup": backup.name(),
        "backupWorkspace": backup.workspace(),
        "network": choice.network(),
        "start": choice.bits(1, 2) > 0,
    });
    let event = if workspace == backup.workspace() { "restore" } else { "restore in another workspace" };
    WorkflowRequest::new(instance_in(workspace, pick), "restore", body).counted_as(event)
}

fn configure(state: &State, pick: u8, choice: Choice) -> WorkflowRequest {
    let members = Vec::from_iter(existing(state, Kind::Instance, pick / 8).map(|urn| urn.name().to_owned()));
    let Some(urn) = existing(state, Kind::LoadBalancer, pick) else {
        let urn = Urn::in_workspace(Kind::LoadBalancer, "t1", choice.workspace(), "lb");
        let body = json!({"create": true, "addPorts": [{"port": 80}], "addMembers": members});
        return WorkflowRequest::new(urn, "configure", body).counted_as("create a load balancer");
    };
    let body = match choice.bits(3, 3) {
        0 | 1 => json!({"addMembers": members}),
        2 if choice.bits(6, 2) == 0 => json!({"removeRoutes": ["/api"], "admit": false}),
        2 => {
            let ports = json!([{"port": 80, "protocol": "http"}]);
            json!({"addPorts": ports, "route": "/api", "addRoute": true, "addMembers": members, "admit": true})
        }
        3 => json!({"removeMembers": members}),
        4 => json!({"publicIp": choice.bits(6, 2) > 0}),
        6 => {
            json!({"addPorts": [{"port": 80, "protocol": "http"}, {"port": 443, "protocol": "https"}], "domains": [format!("d{pick}.example")]})
        }
        5 => json!({"addPorts": [{"port": pick, "protocol": "both"}]}),
        _ => return WorkflowRequest::new(urn, "delete", json!({})).counted_as("delete with parts"),
    };
    WorkflowRequest::new(urn, "configure", body)
}

fn delete(state: &State, pick: u8, choice: Choice) -> Option<WorkflowRequest> {
    let urn = match choice.bits(3, 3) {
        0..5 => existing(state, Kind::Instance, pick)?,
        // Possibly the parts that a plain deletion left.
        5 => instance_in(choice.workspace(), pick),
        6 => existing(state, Kind::Network, pick)?,
        _ => existing(state, Kind::Workspace, pick)?,
    };
    let boot = || urn.sibling(Kind::BlockStorage, &format!("{}-boot", urn.name()));
    let keep = Vec::from_iter((urn.kind() == Kind::Instance && choice.bits(8, 2) == 3).then(boot));
    let body = json!({"dataVolumes": (["owned", "owned", "all", "none"][choice.bits(6, 2)]), "keep": keep});
    Some(WorkflowRequest::new(urn, "delete", body).counted_as("delete with parts"))
}
