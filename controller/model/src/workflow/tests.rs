mod batch;
mod delete;
mod in_place;
mod launch;
mod nics;
mod offline;
mod owners;
mod restore;
mod round_trip;
mod warnings;

use rempart_api::{ErrorCode, Kind, Urn};
use serde_json::{Value, json};

use super::Planned;
use crate::core::refusal::Refusal;
use crate::fixture::*;

fn code(result: Result<Planned, Refusal>) -> Option<ErrorCode> {
    result.unwrap_err().code
}

fn nic(name: &str) -> Urn {
    in_workspace(Kind::Nic, name)
}

fn public_ip(name: &str) -> Urn {
    in_workspace(Kind::PublicIp, name)
}

fn group(name: &str) -> Urn {
    in_workspace(Kind::SecurityGroup, name)
}

fn names(world: &World, urn: &Urn, kind: Kind) -> Vec<String> {
    world.state.targets(world.get(urn), kind).map(|target| target.name().to_owned()).collect()
}

fn set_quota(world: &mut World, quota: Value) {
    world.updated(&Urn::global(Kind::Tenant, "t1"), json!({"owners": ["alice"], "quota": quota}));
}

/// Gives `bob` a role in `workspace`.
fn assign(world: &mut World, role: &str, workspace: &str) {
    let assignment = json!({"subs": ["bob"], "roles": [role], "scopes": [{"workspaces": [workspace]}]});
    world.created(&Urn::in_tenant(Kind::RoleAssignment, "t1", &format!("bob-{workspace}")), assignment);
}

/// Backs an instance up, and returns the stored backup.
fn back_up(world: &mut World, name: &str, source: &Urn) -> Urn {
    let backup = source.sibling(Kind::Backup, name);
    world.created(&backup, json!({"instanceRef": source}));
    world.converge();
    world.back_up(&backup, crate::BackupEvent::Stored(1));
    world.converge();
    backup
}
