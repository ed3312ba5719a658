//! Explains why a guest with NICs has no connectivity, as far as `State` shows.

use rempart_api::{Kind, Phase};

use super::desired::GuestRoutes;
use crate::core::explanation::Explanation;
use crate::core::message::Message;
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;

/// Explains an active instance's connectivity problem; `None` if it has none or has no NIC.
pub(crate) fn explain(state: &State, object: &Object) -> Option<Explanation> {
    let (Spec::Instance(_), Detail::Instance(instance)) = (&object.spec, &object.detail) else { return None };
    let nics: Vec<_> = state.targets(object, Kind::Nic).filter_map(|nic| state.get(&nic)).collect();
    if object.status.state != Phase::Active || nics.is_empty() {
        return None;
    }
    let host = &instance.work.placement()?.host;
    let because = |message: Message, operator: Message| {
        Some(Explanation::new("NetworkNotConnected", &message, message.followed_by(operator)))
    };
    if !state.has_networking(host) {
        return because(
            message!(
                "instance.host-without-networking",
                "The instance's NICs and addresses are reserved, but networking is not enabled on its host."
            ),
            message!("host.set-setting", "Set {} in the agent settings of {host}.", "tunnel-address"),
        );
    }
    if instance.power.on && instance.hardware.as_ref().is_some_and(|hardware| hardware.nics.is_empty()) {
        return because(
            message!(
                "instance.started-without-network",
                "The instance was started before guest networking was available. Restart it to connect it."
            ),
            message!("status.on-host", "On host {host}."),
        );
    }
    if let Some(explanation) = state.explain_provider_networks(object, host) {
        return Some(explanation);
    }
    if let Some(address) =
        state.all_public_addresses(object).find(|address| !state.serves_address(host, *address))
    {
        if state.network_policy().host_uplink || state.is_routed(address) {
            return because(
                message!(
                    "instance.address-not-routed",
                    "The instance's public IP is unreachable because it is not routed to the instance's host."
                ),
                message!(
                    "instance.address-not-routed-fix",
                    "Check the routed-blocks or the provider-interface of {host} with rempart net policy, or migrate the instance to the host of {address}."
                ),
            );
        }
        return because(
            message!(
                "instance.no-external-network",
                "The instance's public IP is unreachable because its host has no external connectivity."
            ),
            message!("host.set-setting", "Set {} in the agent settings of {host}.", "provider-interface"),
        );
    }
    (nics.len() > 1).then(|| explain_routes(state, &GuestRoutes::of(state, object))).flatten()
}

/// Explains a combination of NICs that the guest's default routes cannot serve.
fn explain_routes(state: &State, routes: &GuestRoutes<'_>) -> Option<Explanation> {
    if let Some((first, second)) = routes.overlapping().next() {
        let text = message!(
            "nic.overlapping-subnets",
            "NICs {} and {} have overlapping subnets, so the guest uses only one of them for those addresses. Use subnets with \
             non-overlapping CIDR blocks, or configure source-based routing in the guest.",
            first.nic.urn.name(),
            second.nic.urn.name()
        );
        return Some(Explanation::shared("OverlappingSubnets", text));
    }
    let (public, own, default) = routes.nics().iter().find_map(|own| {
        state.public_addresses(own.nic).find_map(|public| {
            let default = routes.default_for(public).filter(|default| default.nic.uid != own.nic.uid)?;
            Some((public, own.nic.urn.name(), default.nic.urn.name()))
        })
    })?;
    let text = message!(
        "nic.public-address-on-secondary",
        "Public address {public} is on NIC {own}, but the guest's default route is on NIC {default}, which drops the replies. Move \
         the address to NIC {default}, or configure source-based routing in the guest."
    );
    Some(Explanation::shared("NeedsSourceRouting", text))
}
