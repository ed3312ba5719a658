//! Explains why an instance has no host: counts per rule for its tenant, hosts by name for operators.

use super::{MAX_NAMED_HOSTS, PlacementVerdict, VerdictCache};
use crate::core::capacity::requirements::PlacementRule;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::Object;
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::fleet::migration::{GatherStep, failed_targets, gather_step};
use crate::storage::volumes::locked;

pub(crate) fn explain(state: &State, object: &Object, verdicts: &VerdictCache) -> Explanation {
    if let Some(step) = gather_step(state, object) {
        return explain_gathering(state, object, step);
    }
    let verdict = verdicts.of(state, object);
    if verdict.host.is_some() {
        let message = message!(
            "placement.host-found",
            "A suitable host was found; the instance will be placed shortly."
        );
        return Explanation::shared("NoHost", message);
    }
    if let Spec::Instance(spec) = &object.spec
        && verdict.refusals.contains_key(&PlacementRule::InstanceSize)
    {
        let message = message!(
            "placement.sku-deleted",
            "The instance's SKU ({}) was deleted before the instance could be placed, and cannot be changed now. Delete the \
             instance and recreate it with an existing SKU; its volumes keep their data. Alternatively, ask the operator to \
             recreate the SKU: the instance is then placed as soon as a host can run it.",
            spec.sku_ref.resource
        );
        return Explanation::shared("SizeGone", message);
    }
    if verdict.refusals.is_empty() {
        return Explanation::new(
            "NoHost",
            message!(
                "placement.no-hosts",
                "No host has joined this region yet. The instance will be placed as soon as one does."
            ),
            message!(
                "placement.no-hosts-operator",
                "No host has joined this region yet. Enrol one, and start its agent."
            ),
        );
    }
    let counts = counts(&verdict);
    let tenant = if verdict.refusals.keys().any(|rule| matches!(rule, PlacementRule::Agent(_))) {
        message!(
            "agent.no-host",
            "No host can currently run this instance. Excluded hosts: {counts}. It waits for an operator to upgrade those agents."
        )
    } else {
        message!(
            "placement.no-fit",
            "No host can currently run this instance. Excluded hosts: {counts}. It will be placed as soon as one can; a smaller SKU or another zone may \
             be available immediately."
        )
    };
    let operator = tenant.followed_by(message!("placement.by-host", "By host: {}.", by_name(&verdict)));
    Explanation::new("NoHost", tenant, operator)
}

/// Explains an instance that cannot be placed where its volumes are.
fn explain_gathering(state: &State, instance: &Object, step: GatherStep<'_>) -> Explanation {
    let (reason, tenant, detail) = match step {
        GatherStep::Move { volume, .. } | GatherStep::Wait(volume) => {
            let mut message = message!(
                "gather.moving",
                "Volume {} is being moved to a host that can run the instance.",
                volume.urn.name()
            );
            if !failed_targets(state, instance, volume).is_empty() {
                message = message.followed_by(message!(
                    "gather.retrying",
                    "An earlier attempt failed; contact the operator if the instance keeps waiting."
                ));
            }
            (
                "AwaitingMigration",
                message,
                message!("gather.follow", "To follow the move, run: rempart list migrations"),
            )
        }
        GatherStep::OtherZone { volume, zone } => {
            let message = message!(
                "gather.other-zone",
                "Volume {} is stored in zone {zone}, and cannot move to another zone. Create the instance in that zone, or use a \
                 volume that is restored from a backup.",
                volume.urn.name()
            );
            return Explanation::shared("NoHost", message);
        }
        GatherStep::Blocked { volume, why } => {
            if let Some(locked) = locked::explain_obstacle(state, volume) {
                return locked;
            }
            let message = message!(
                "gather.blocked",
                "Volume {} cannot be moved to a host that can run the instance. It will be moved as soon as that is possible; \
                 check the volume's state, or contact the operator.",
                volume.urn.name()
            );
            ("NoHost", message, message!("migration.blocked", "Blocked: {why}."))
        }
        GatherStep::NoCapacity { demand, volumes } => {
            let verdict = demand.gathering_verdict(state, &volumes);
            let message = message!(
                "gather.no-capacity",
                "No host can currently run this instance. Excluded hosts: {}. It will be placed as soon as one can, and its volumes will be moved there.",
                counts(&verdict)
            );
            ("NoHost", message, message!("placement.by-host", "By host: {}.", by_name(&verdict)))
        }
    };
    let operator = message!(_, "{tenant} {detail}");
    Explanation::new(reason, tenant, operator)
}

fn counts(verdict: &PlacementVerdict) -> Message {
    Message::join(verdict.refusals.iter().map(|(rule, count)| rule.describe(&count.to_string())), ", ")
}

fn by_name(verdict: &PlacementVerdict) -> Message {
    let named = Message::join(verdict.by_name.iter().map(|(host, rule)| rule.describe(host)), "; ");
    match verdict.refusals.values().sum::<usize>().saturating_sub(MAX_NAMED_HOSTS) {
        0 => named,
        rest => message!("list.further-items", "{named}; and {rest} more"),
    }
}
