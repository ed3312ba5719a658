//! Addresses that hosts use on the external network, which address pools must not allocate.
//!
//! Invariants: no tenant is allocated a host's own address or a reserved address of an external network. A released public address
//! goes to another tenant only after its host has withdrawn it or has been removed.

use std::net::IpAddr;

use rempart_api::{Kind, Urn};

use crate::core::answer::{Answer, Outcome};
use crate::core::cidr_block::number_of;
use crate::core::command::HostAddressesCommand;
use crate::core::object::{Detail, HostAddresses};
use crate::core::state::State;
use crate::core::state::claims::ClaimSpace;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn host_addresses(&mut self, command: &HostAddressesCommand) -> Outcome {
        if self.state.knows_addresses(command) {
            return Ok(Answer::Done);
        }
        let mut object = (*self.expect(&Urn::global(Kind::Host, &command.host))?).clone();
        let Detail::Host(host) = &mut object.detail else { return Ok(Answer::Done) };
        let mut public = std::mem::take(&mut host.addresses.public);
        if let Some(reported) = &command.public {
            public.retain(|address, _| reported.contains(address));
            for address in reported {
                let holder = || self.state.public_holder(*address).map_or("", Urn::tenant).to_owned();
                public.entry(*address).or_insert_with(holder);
            }
        }
        host.addresses =
            HostAddresses { own: command.own.clone(), reserved: command.reserved.clone(), public };
        self.write(object);
        Ok(Answer::Done)
    }
}

impl State {
    /// Returns whether `command` would change nothing. Reports of revoked and removed hosts are ignored.
    pub fn knows_addresses(&self, command: &HostAddressesCommand) -> bool {
        let detail = self.get(&Urn::global(Kind::Host, &command.host)).map(|host| &host.detail);
        let Some(Detail::Host(host)) = detail else { return true };
        let HostAddresses { own, reserved, public } = &host.addresses;
        let same_public = command.public.as_ref().is_none_or(|reported| reported.iter().eq(public.keys()));
        host.is_revoked() || *own == command.own && *reserved == command.reserved && same_public
    }

    /// Checks that a host without guests or volumes does not bring an own address that a tenant holds. A host in use is admitted
    /// anyway, because its guests need the controllers.
    ///
    /// # Errors
    /// A message for operators that names the address and its holder.
    pub fn check_own_addresses(&self, command: &HostAddressesCommand) -> Result<(), String> {
        let conflict = command.own.iter().find_map(|address| Some((address, self.public_holder(*address)?)));
        match conflict {
            Some((address, holder)) if self.on_host(&command.host).next().is_none() => Err(format!(
                "host {:?} has the provider address {address}, which is allocated to {holder}; set a different address in its \
                 provider-addresses, or have that public IP deleted",
                command.host
            )),
            _ => Ok(()),
        }
    }

    /// Returns the public IP resource that holds `address`.
    pub(crate) fn public_holder(&self, address: IpAddr) -> Option<&Urn> {
        let (version, number) = number_of(address);
        self.claims.holder(&ClaimSpace::Public(version), number, number)
    }

    /// Returns whether a host or an external network uses `address`.
    pub(crate) fn is_infrastructure(&self, address: IpAddr) -> bool {
        self.core.version >= ClusterVersion::WITH_HOST_ADDRESSES
            && self.lookups.hosts_by_own_address.contains(address)
    }

    /// Returns whether a host still answers for `address` on behalf of a tenant other than `tenant`.
    pub(super) fn is_quarantined(&self, address: IpAddr, tenant: &str) -> bool {
        let hosts = self.lookups.hosts_by_public_address.get(address);
        let mut holders =
            hosts.filter_map(|host| self.host_detail(host.name())?.addresses.public.get(&address));
        holders.any(|holder| holder != tenant)
    }
}
