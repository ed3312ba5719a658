//! Checks that every address has one owner and is within that owner's range. Works object by object, without the claims index, so
//! that the check is independent of the code it checks.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rempart_api::{Kind, Urn};

use crate::core::cidr_block::{CidrBlock, VERSIONS, block_of, number_of, pool_blocks};
use crate::core::object::{Detail, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::state::claims::effective_cidrs;
use crate::core::version::ClusterVersion;

/// The addresses and identifiers encountered so far.
#[derive(Default)]
pub(super) struct SeenAddresses<'a> {
    addresses: BTreeMap<(Urn, IpAddr), &'a Urn>,
    macs: BTreeMap<(Option<Urn>, String), &'a Urn>,
    vnis: BTreeMap<u32, &'a Urn>,
    public: BTreeMap<IpAddr, &'a Urn>,
    blocks: BTreeMap<Urn, Vec<CidrBlock>>,
    pools: Vec<CidrBlock>,
}

impl State {
    pub(super) fn check_addresses<'a>(&'a self, object: &'a Object, seen: &mut SeenAddresses<'a>) {
        let urn = &object.urn;
        match (&object.spec, &object.detail) {
            (Spec::Network(_), _) => {
                let blocks = object.blocks();
                for (position, block) in blocks.iter().enumerate() {
                    assert!(!block.is_automatic(), "{urn}: an automatic block was not allocated");
                    let others = &blocks[position + 1..];
                    assert!(!others.iter().any(|other| other.overlaps(block)), "{urn}: {block} overlaps");
                }
                let vni = effective_cidrs(&object.spec, &object.detail).vni;
                let has_one = self.core.version >= ClusterVersion::WITH_NETWORKS;
                assert_eq!(vni.is_some(), has_one, "{urn}: its VNI is {vni:?}");
                let other = vni.and_then(|vni| seen.vnis.insert(vni, urn));
                assert_eq!(other, None, "{urn}: its VNI has two owners");
            }
            (Spec::Subnet(spec), _) => {
                let network = urn.parent().unwrap_or_else(|| panic!("{urn} is in no network"));
                let network_blocks =
                    self.objects.get(&network).map(|network| network.blocks()).unwrap_or_default();
                let others = seen.blocks.entry(network).or_default();
                let requested = VERSIONS.iter().filter(|version| block_of(&spec.cidr, **version).is_some());
                assert_eq!(requested.count(), object.blocks().len(), "{urn}: a family without a block");
                for block in object.blocks() {
                    assert!(
                        network_blocks.iter().any(|large| large.contains(&block)),
                        "{urn}: {block} is outside"
                    );
                    assert!(!others.iter().any(|other| other.overlaps(&block)), "{urn}: {block} overlaps");
                    others.push(block);
                }
            }
            (Spec::AddressPool(pool), _) => {
                for block in pool_blocks(pool) {
                    assert!(
                        !seen.pools.iter().any(|other| other.overlaps(&block)),
                        "{urn}: {block} overlaps"
                    );
                    seen.pools.push(block);
                }
            }
            (Spec::PublicIp(spec), Detail::PublicIp(public)) => {
                let address = public.address;
                let pools = self.of_kind(Kind::AddressPool).flat_map(|pool| match &pool.spec {
                    Spec::AddressPool(pool) => pool_blocks(pool).collect::<Vec<_>>(),
                    _ => Vec::new(),
                });
                assert!(
                    pools.into_iter().any(|block| block.contains_address(address)),
                    "{urn}: {address} is in no address pool"
                );
                assert_eq!(number_of(address).0, spec.version, "{urn}");
                assert_eq!(seen.public.insert(address, urn), None, "{urn}: {address} has two owners");
            }
            (Spec::Nic(_), Detail::Nic(nic)) => {
                let blocks = self.objects.get(&nic.subnet).map(|subnet| subnet.blocks()).unwrap_or_default();
                for address in &nic.addresses {
                    let block = blocks.iter().find(|block| block.contains_address(*address));
                    let block = block.unwrap_or_else(|| panic!("{urn}: {address} is outside its subnet"));
                    let number = number_of(*address).1;
                    assert!(number != block.first && number != block.last(), "{urn}: {address} is reserved");
                    let other = seen.addresses.insert((nic.scopes().addresses, *address), urn);
                    assert_eq!(other, None, "{urn}: {address} has two owners");
                }
                let provider = nic.subnet.parent().and_then(|network| self.bridged_to(&network));
                assert_eq!(
                    provider.map(|own| own.name),
                    nic.provider_network.as_deref(),
                    "{urn}: its provider network or grant is gone"
                );
                let mac = nic.mac.to_string();
                assert!(
                    nic.mac_requested || mac.starts_with("02:"),
                    "{urn}: {mac} is not locally administered"
                );
                // Every MAC address is unique in its network, and a generated one in the cluster.
                for scope in
                    std::iter::once(Some(nic.scopes().macs)).chain((!nic.mac_requested).then_some(None))
                {
                    assert_eq!(
                        seen.macs.insert((scope, mac.clone()), urn),
                        None,
                        "{urn}: its MAC has two owners"
                    );
                }
            }
            (Spec::Nic(_) | Spec::PublicIp(_), _) => panic!("{urn} has no address"),
            (Spec::Instance(instance), _) => {
                for nic in self.targets(object, Kind::Nic) {
                    let nic = self.get(&nic).unwrap_or_else(|| panic!("{urn} has lost {nic}"));
                    let in_other_zone = self.zone_of(nic).is_some_and(|zone| *zone != *instance.zone);
                    assert!(!in_other_zone, "{urn}: a NIC of another zone");
                }
            }
            _ => {}
        }
    }
}
