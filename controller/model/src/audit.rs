//! The model's part of the audit trail: its checkpoints, and the effects of a PUT. Those name resources; `fields` has the values.

pub(crate) mod fields;

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::audit::AuditChange;
use rempart_api::protection::DELETION_PROTECTION;
use rempart_api::{Kind, StringMap, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::command::AuditCommand;
use crate::core::object::Object;
use crate::core::refusal::Refusal;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

/// The kinds that instances and NICs attach.
const ATTACHABLE: [Kind; 4] = [Kind::BlockStorage, Kind::Nic, Kind::PublicIp, Kind::SecurityGroup];

/// The fields of a spec whose changes have an effect of their own.
const DESCRIBED_FIELDS: [&str; 7] = [
    "dataVolumes",
    "primaryNicRef",
    "additionalNicRefs",
    "publicIpRefs",
    "securityGroupRef",
    "securityGroupRefs",
    "sizeGB",
];

impl Tx {
    pub(crate) fn record_audit(&mut self, command: &AuditCommand) -> Outcome {
        match command {
            // The replica writes their rows.
            AuditCommand::Refused(_) | AuditCommand::Bucket(_) => {}
            AuditCommand::Checkpoint(checkpoint, tree) => {
                let audit = Arc::make_mut(&mut self.state.core.audit);
                // Several controllers may sign at once, and only the first may continue the tree.
                if checkpoint.start != audit.tree {
                    return Err(Refusal::conflict("another checkpoint was signed meanwhile"));
                }
                if audit.checkpoint.replace(checkpoint.clone()).is_none() {
                    audit.first_index = checkpoint.first_index;
                }
                audit.tree = tree.clone();
            }
            AuditCommand::Stream(stream) => Arc::make_mut(&mut self.state.core.audit).stream = stream.clone(),
        }
        Ok(Answer::Done)
    }
}

/// Returns the effects of the PUT that turned `before` into `after`. `state` is the state after it.
pub fn audit_changes(state: &State, before: Option<&Object>, after: &Object) -> Vec<AuditChange> {
    // Controllers of both releases must write the same rows during an upgrade.
    if state.core().version < ClusterVersion::WITH_AUDIT_CHANGES {
        return Vec::new();
    }
    let change = |action: &str, resource: Option<&Urn>| AuditChange {
        action: action.to_owned(),
        resource: resource.map(Urn::to_string),
    };
    let Some(before) = before.filter(|before| before.uid == after.uid) else {
        return vec![change("create", None)];
    };
    let mut changes = Vec::new();
    if matches!(after.urn.kind(), Kind::Instance | Kind::Nic) {
        let attached = |object: &Object| -> BTreeSet<Urn> {
            ATTACHABLE.into_iter().flat_map(|kind| state.targets(object, kind)).collect()
        };
        let (old, new) = (attached(before), attached(after));
        changes.extend(old.difference(&new).map(|urn| change("detach", Some(urn))));
        changes.extend(new.difference(&old).map(|urn| change("attach", Some(urn))));
    }
    let has_grown = matches!((&before.spec, &after.spec), (Spec::BlockStorage(old), Spec::BlockStorage(new)) if new.size_gb > old.size_gb);
    for (applies, action) in [
        (has_grown, "grow"),
        (before.labels != after.labels, "label"),
        (!before.is_protected() && after.is_protected(), "protect"),
        (before.is_protected() && !after.is_protected(), "unprotect"),
    ] {
        changes.extend(applies.then(|| change(action, None)));
    }
    // The effects above must not hide another change of the same request.
    let rest = |object: &Object| {
        let mut spec = object.spec.to_json();
        if let Some(fields) = spec.as_object_mut() {
            fields.retain(|field, _| !DESCRIBED_FIELDS.contains(&field.as_str()));
        }
        let mut extensions: StringMap =
            object.extensions.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        extensions.remove(DELETION_PROTECTION);
        (spec, extensions, object.annotations.clone())
    };
    if !changes.is_empty() && rest(before) != rest(after) {
        changes.push(change("put", None));
    }
    changes
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fixture::*;

    fn put(world: &mut World, urn: &Urn, spec: Value) -> Vec<String> {
        let before = world.state.get(urn).cloned();
        world.put(urn, spec).unwrap();
        let changes = audit_changes(&world.state, before.as_deref(), world.get(urn));
        let name = |resource: Option<String>| {
            resource.map(|urn| format!(" {}", urn.rsplit('/').next().unwrap())).unwrap_or_default()
        };
        changes.into_iter().map(|change| change.action + &name(change.resource)).collect()
    }

    #[test]
    fn checkpoint_must_continue_the_last_one() {
        use rempart_api::audit::tree::{AuditCheckpoint, CompactTree};
        let mut world = World::for_workflows();
        let mut sign = |from: u64, to: u64| {
            let [start, tree] = [from, to].map(|size| CompactTree { size, subtrees: Vec::new() });
            let checkpoint = AuditCheckpoint {
                at: world.state.core.clock,
                start,
                first_index: from + 7,
                end_index: to + 7,
                note: String::new(),
            };
            world.apply(crate::Command::Audit(Box::new(AuditCommand::Checkpoint(checkpoint, tree)))).is_ok()
        };
        assert_eq!([sign(1, 2), sign(0, 2), sign(0, 3), sign(2, 3)], [false, true, false, true]);
        assert_eq!((world.state.core.audit.first_index, world.state.core.audit.end_index()), (7, 10));
    }

    #[test]
    fn a_put_is_described_by_its_effects_from_version_5() {
        let mut world = World::at(1).with_active_instance();
        assert!(put(&mut world, &volume("early"), volume_spec(1)).is_empty());
        world.upgrade(5);
        assert_eq!(put(&mut world, &volume("photos"), volume_spec(1)), ["create"]);
        assert_eq!(put(&mut world, &volume("photos"), volume_spec(2)), ["grow"]);
        let vm = world.state.of_kind(Kind::Instance).next().unwrap().urn.clone();
        let with = |reference: &str| {
            let mut spec = instance_spec("boot");
            spec["dataVolumes"] = json!([{"deviceRef": reference}]);
            spec
        };
        assert_eq!(put(&mut world, &vm, with("photos")), ["attach photos"]);
        assert!(
            put(&mut world, &vm, with("block-storages/photos")).is_empty(),
            "another spelling is no change"
        );
        assert_eq!(put(&mut world, &vm, with("early")), ["detach photos", "attach early"]);
        let mut spec = instance_spec("boot");
        spec["userData"] = json!("new");
        assert_eq!(put(&mut world, &vm, spec), ["detach early", "put"]);
    }
}
