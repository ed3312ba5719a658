//! Rules for NICs and public IPs. Their addresses are allocated in `network/addresses.rs`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use rempart_api::network::{NetworkSkuSpec, NicSpec, PublicIpSpec};
use rempart_api::portability::MAC_ADDRESS;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Reference, Urn};

use crate::core::cidr_block::{number_of, parse_address};
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, Mac, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError};
use crate::core::spec::{Admission, Admitted, SpecRules, StatusFields, check_range, without};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::{ObjectChange, Tx};

/// Maximum number of addresses per NIC.
const MAX_ADDRESSES: usize = 32;
/// Maximum length of each of a NIC's reference lists.
const MAX_REFERENCES: usize = 16;

/// Returns the addresses that a NIC's spec requests, if any.
pub(crate) fn requested_addresses(spec: &NicSpec) -> Vec<IpAddr> {
    spec.addresses.iter().flatten().filter_map(|text| parse_address(text).ok()).collect()
}

impl SpecRules for NicSpec {
    without!(zone, explain, dependents, meters);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let addresses = self.addresses.as_deref().unwrap_or_default();
        if addresses.len() > MAX_ADDRESSES {
            let why = message!(
                "nic.too-many-addresses",
                "must have at most {MAX_ADDRESSES} addresses; got {}",
                addresses.len()
            );
            faults.add("/spec/addresses", why);
        }
        let mut seen = BTreeSet::new();
        for (position, text) in addresses.iter().enumerate() {
            let why = match parse_address(text) {
                Ok(address) if address.is_unspecified() || seen.insert(address) => continue,
                Ok(address) => message!("resource.duplicate", "{address} is listed more than once"),
                Err(why) => why,
            };
            faults.add(format!("/spec/addresses/{position}"), why);
        }
        for (field, list) in
            [("publicIpRefs", &self.public_ip_refs), ("securityGroupRefs", &self.security_group_refs)]
        {
            let count = list.as_ref().map_or(0, Vec::len);
            if count > MAX_REFERENCES {
                let why = message!(
                    "nic.too-many-references",
                    "must have at most {MAX_REFERENCES} references; got {count}"
                );
                faults.add(format!("/spec/{field}"), why);
            }
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.check_routed_addresses(&object)?;
        tx.check_nic_of_balancer(&object)?;
        tx.check_nic_of_gateway(&object)?;
        tx.admit_nic(&mut object, self)?;
        tx.check_bridged_nic(&object, self)?;
        Ok(put.activate(tx, object))
    }

    fn usage(&self, _state: &State, object: &Object, sums: &mut UsageSums) {
        let Detail::Nic(nic) = &object.detail else { return };
        sums.add(Countable::Addresses, nic.addresses.len() as u64);
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        fields.set_list(
            "publicIpRefs",
            state.targets(object, Kind::PublicIp).map(|address| Reference::to_urn(&address)),
        );
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Nic(nic) = &object.detail else { return };
        fields.set("addresses", &nic.addresses);
        fields.set("macAddress", nic.mac);
    }
}

impl SpecRules for PublicIpSpec {
    without!(zone, usage);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        let Some(text) = &self.address else { return };
        match parse_address(text) {
            Ok(address) if number_of(address).0 != self.version => {
                let why = message!("address.wrong-family", "{address} is not an {} address", self.version);
                faults.add("/spec/address", why);
            }
            Ok(_) => {}
            Err(why) => faults.add("/spec/address", why),
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        tx.admit_public_ip(&mut object, self)?;
        Ok(put.activate(tx, object))
    }

    fn meters(&self, _state: &State, _object: &Object) -> Option<Meters> {
        Some(Meters { ipv6: Some(self.version == rempart_api::network::IpVersion::V6), ..Meters::default() })
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let Some(holder) = state.referrers(&object.urn).next() else { return };
        let instance = state.referrers(&holder.urn).find(|user| user.urn.kind() == Kind::Instance);
        fields.set("attachedTo", Reference::to_urn(&instance.unwrap_or(holder).urn));
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::PublicIp(public) = &object.detail else { return };
        fields.set("ipAddress", public.address);
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        let Detail::PublicIp(public) = &object.detail else { return None };
        let message = message!(
            "address.reserved-warning",
            "This address is reserved for the external network and may not work. Replace it with a new public IP."
        );
        state.is_infrastructure(public.address).then(|| Explanation::shared("AddressConflict", message))
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let holders = change.versions_of_spec().flat_map(|object| match object.urn.kind() {
            Kind::Instance => state.linked(object, Kind::Nic).collect(),
            Kind::Nic | Kind::NatGateway => vec![object],
            _ => Vec::new(),
        });
        holders.flat_map(|holder| state.targets(holder, Kind::PublicIp)).collect()
    }
}

/// The MAC address of every subnet's router.
const ROUTER_MAC: u64 = 0x0200_5e00_0001;

impl SpecRules for NetworkSkuSpec {
    without!(zone, admit, usage, meters, status, explain, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/bandwidth", self.bandwidth.into(), 1, 800_000);
        check_range(faults, "/spec/packets", self.packets, 1, 200_000_000_000);
    }
}

/// Parses a MAC address that a guest may have. libvirt reserves those that begin with `fe` for tap devices.
pub(crate) fn mac(text: &str) -> Option<Mac> {
    let number = u64::from_str_radix(&text.get(..17)?.replace(':', ""), 16).ok()?;
    let first = number >> 40;
    let is_usable = first & 1 == 0 && first != 0xfe && ![0, ROUTER_MAC].contains(&number);
    Some(Mac(number)).filter(|mac| is_usable && mac.to_string() == text)
}

/// Returns the MAC address that a new NIC asks for.
pub(super) fn requested_mac(nic: &Object) -> Option<Mac> {
    mac(nic.extensions.get(MAC_ADDRESS)?)
}

#[cfg(test)]
mod tests;
