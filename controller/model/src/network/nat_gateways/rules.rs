//! Rules for NAT gateways.

use std::collections::BTreeSet;
use std::sync::Arc;

use rempart_api::nat_gateway::NatGatewaySpec;
use rempart_api::{Kind, Reference, Urn};

use crate::core::explanation::Explanation;
use crate::core::object::{Meters, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, check_zone, without};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};

impl SpecRules for NatGatewaySpec {
    without!(usage);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_zone(state, faults, "/spec/zone", &self.zone);
    }

    fn zone(&self) -> Option<&str> {
        Some(&self.zone)
    }

    fn admit(&self, tx: &mut Tx, object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_not_bridged(&object)?;
        check_nic(&tx.state, &object)?;
        Ok(put.activate(tx, object))
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters::default())
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let Some(gateway) = state.nat_gateway(object) else { return };
        fields.set("publicAddress", gateway.public_address);
        fields.set("networkRef", Reference::to_urn(&gateway.network));
        fields.set(
            "subnetRefs",
            Vec::from_iter(state.subnets_behind(&gateway).into_iter().map(Reference::to_urn)),
        );
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        super::status::explain(state, object)
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let urn = |gateway: &Arc<Object>| gateway.urn.clone();
        match change.urn.kind() {
            Kind::Host => {
                let services = state.services_held_by(change.urn.name()).map(|service| &service.urn);
                services.filter(|service| service.kind() == Kind::NatGateway).cloned().collect()
            }
            Kind::SecurityGroup | Kind::SecurityGroupRule => {
                state.of_tenant(Kind::NatGateway, change.urn.tenant()).map(urn).collect()
            }
            Kind::Subnet | Kind::RouteTable => {
                let networks =
                    BTreeSet::from_iter(change.versions().flat_map(|object| state.networks_with(object)));
                let gateways = networks.iter().flat_map(|network| state.nat_gateways_in(network));
                gateways.map(|gateway| gateway.object.urn.clone()).collect()
            }
            _ => Vec::new(),
        }
    }
}

impl Tx {
    /// Refuses to give the NIC of a gateway a public IP.
    pub(crate) fn check_nic_of_gateway(&self, nic: &Object) -> Result<(), Refusal> {
        match self.state.referrers(&nic.urn).find(|user| user.urn.kind() == Kind::NatGateway) {
            Some(gateway) if self.state.public_addresses(nic).next().is_some() => Err(Refusal::conflict_at(
                "/spec/publicIpRefs",
                message!(
                    "nat.nic-stays-private",
                    "the NIC of NAT gateway {} cannot have a public IP; change the gateway's publicIpRef instead",
                    gateway.urn.name()
                ),
            )),
            _ => Ok(()),
        }
    }
}

/// Checks that the NIC of a gateway is in its zone, and has no public IP.
fn check_nic(state: &State, gateway: &Object) -> Result<(), Refusal> {
    let Some(nic) = state.linked(gateway, Kind::Nic).next() else { return Ok(()) };
    let why = match state.zone_of(nic).zip(gateway.spec.zone()) {
        Some((zone, own)) if zone != own => {
            message!(
                "nat.zone-mismatch",
                "the NIC's subnet is in zone {zone:?}, but the NAT gateway is in zone {own:?}"
            )
        }
        _ if state.public_addresses(nic).next().is_some() => {
            message!("nat.nic-is-public", "NIC {} has a public IP; detach it first", nic.urn.name())
        }
        _ => return Ok(()),
    };
    Err(Refusal::invalid_at("/spec/nicRef", why))
}
