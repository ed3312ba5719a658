//! Validates NAT gateways.

use rempart_api::Kind;
use rempart_api::nat_gateway::NatGatewaySpec;

use crate::core::object::{Detail, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{IMMUTABLE, Link, LinkStrength, SpecRules, check_zone, zone_of};
use crate::core::state::State;
use crate::core::tx::Tx;

impl SpecRules for NatGatewaySpec {
    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_zone(state, faults, "/spec/zone", &self.zone);
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        if old.zone != self.zone {
            faults.push(FieldError::new("/spec/zone", IMMUTABLE));
        }
    }

    fn links(&self) -> Vec<Link<'_>> {
        let mut links = vec![
            Link::new("/spec/nicRef", &self.nic_ref, Kind::Nic, LinkStrength::Strong).exclusive().fixed(),
            Link::new("/spec/publicIpRef", &self.public_ip_ref, Kind::PublicIp, LinkStrength::Strong)
                .exclusive(),
        ];
        let group =
            |group| Link::new("/spec/securityGroupRef", group, Kind::SecurityGroup, LinkStrength::Strong);
        links.extend(self.security_group_ref.as_ref().map(group));
        links
    }
}

impl Tx {
    /// Checks that the NIC of a gateway is in its zone, and has no public IP.
    pub(crate) fn check_nat_gateway(&self, gateway: &Object) -> Result<(), Refusal> {
        let Some(nic) = self.state.linked(gateway, Kind::Nic).next() else { return Ok(()) };
        let why = match self.state.zone_of(nic).zip(zone_of(&gateway.spec)) {
            Some((zone, own)) if zone != own => {
                format!("the NIC's subnet is in zone {zone:?}, but the NAT gateway is in zone {own:?}")
            }
            _ if self.state.public_addresses(nic).next().is_some() => {
                format!("NIC {} has a public IP; detach it first", nic.urn.name())
            }
            _ => return Ok(()),
        };
        Err(Refusal::invalid(vec![FieldError::new("/spec/nicRef", why)]))
    }

    /// Refuses to give the NIC of a gateway a public IP.
    pub(crate) fn check_nic_of_gateway(&self, nic: &Object) -> Result<(), Refusal> {
        match self.state.referrers(&nic.urn).find(|user| user.urn.kind() == Kind::NatGateway) {
            Some(gateway) if self.state.public_addresses(nic).next().is_some() => Err(Refusal::conflict_at(
                "/spec/publicIpRefs",
                format!(
                    "the NIC of NAT gateway {} cannot have a public IP; change the gateway's publicIpRef instead",
                    gateway.urn.name()
                ),
            )),
            _ => Ok(()),
        }
    }
}
