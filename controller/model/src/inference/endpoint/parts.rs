//! The resources that an endpoint consists of.
//!
//! Invariants: the security group allows no outbound connection, and opens the plain HTTP port only to the endpoint's own network,
//! unless the gateway serves nothing but ACME challenges there. The NIC and the public IP last as long as the endpoint, so its URL
//! survives a replacement of the instance.

use rempart_api::inference::ModelEndpointSpec;
use rempart_api::inference::gateway::{HTTP_PORT, HTTPS_PORT};
use rempart_api::{Kind, Reference, Urn};
use serde_json::{Value, json};

use crate::core::object::Object;
use crate::core::ownership::Part;
use crate::core::spec::Spec;
use crate::core::state::State;

/// The URNs of an endpoint's parts. Their prefix leaves the endpoint's own name free for the tenant's instances.
pub(crate) struct PartNames {
    pub(crate) instance: Urn,
    pub(crate) model_volume: Urn,
    pub(super) nic: Urn,
    pub(super) public_ip: Urn,
    boot_volume: Urn,
    security_group: Urn,
    certificate: Urn,
}

impl PartNames {
    pub(crate) fn of(endpoint: &Urn) -> PartNames {
        let part =
            |kind, suffix: &str| endpoint.sibling(kind, &format!("endpoint-{}{suffix}", endpoint.name()));
        PartNames {
            instance: part(Kind::Instance, ""),
            model_volume: part(Kind::BlockStorage, "-model"),
            nic: part(Kind::Nic, ""),
            public_ip: part(Kind::PublicIp, ""),
            boot_volume: part(Kind::BlockStorage, "-boot"),
            security_group: part(Kind::SecurityGroup, ""),
            certificate: part(Kind::Certificate, ""),
        }
    }
}

/// Names the sources of an endpoint's instance and volumes, which are replaced when one of them changes.
///
/// This text is stored, and any other wording would replace every instance. A SKU counts by its name alone, because a reference to
/// it resolves differently once the SKU is withdrawn.
pub(crate) fn revision(state: &State, endpoint: &Object) -> String {
    let name = |kind| state.targets(endpoint, kind).map(|urn| urn.name().to_lowercase()).collect::<String>();
    let image: String = state.targets(endpoint, Kind::Image).map(|image| image.path()).collect();
    format!("{} {image} {} {}", name(Kind::Model), name(Kind::InstanceSku), name(Kind::StorageSku))
}

/// Returns the parts in creation order.
pub(super) fn parts(state: &State, endpoint: &Object, spec: &ModelEndpointSpec) -> Vec<Part> {
    let names = PartNames::of(&endpoint.urn);
    let is_public = spec.public_ip == Some(true);
    let model_bytes = state.model_of(endpoint).map_or(0, |model| model.content.virtual_size_bytes);
    // An existing boot volume keeps its size, whatever has become of its image.
    let boot_gb = match state.get(&names.boot_volume).map(|volume| &volume.spec) {
        Some(Spec::BlockStorage(volume)) => volume.size_gb,
        _ => state.linked(endpoint, Kind::Image).next().map_or(1, Object::image_size_gb),
    };
    let device = |volume| json!({ "deviceRef": Reference::to_urn(volume) });
    let nic = json!({
        "subnetRef": spec.subnet_ref,
        "securityGroupRefs": [Reference::to_urn(&names.security_group)],
        "publicIpRefs": Vec::from_iter(is_public.then(|| Reference::to_urn(&names.public_ip))),
    });
    let boot = json!({ "sizeGB": boot_gb, "skuRef": spec.storage_sku_ref, "sourceImageRef": spec.image_ref });
    let model = json!({ "sizeGB": model_bytes.div_ceil(1 << 30).max(1), "skuRef": spec.storage_sku_ref });
    let instance = json!({
        "skuRef": spec.sku_ref,
        "zone": spec.zone,
        "bootVolume": device(&names.boot_volume),
        "dataVolumes": [device(&names.model_volume)],
        "primaryNicRef": Reference::to_urn(&names.nic),
        // The volume is larger than the model, and an engine would read all of it into memory.
        "userData": format!("model-bytes={model_bytes}\n"),
    });
    let ports: &[u16] = match (&spec.domains, &spec.certificate) {
        (Some(_), _) => &[HTTPS_PORT, HTTP_PORT],
        (None, Some(_)) => &[HTTPS_PORT],
        (None, None) => &[HTTP_PORT],
    };
    let rules = Vec::from_iter(ports.iter().map(|port| ingress_rule(state, endpoint, spec, *port)));
    let revision = Some(revision(state, endpoint));
    let all = [
        Some((names.security_group, json!({ "rules": rules }), None)),
        is_public.then(|| (names.public_ip, json!({ "version": "IPv4" }), None)),
        Some((names.nic, nic, None)),
        spec.domains.as_ref().map(|domains| (names.certificate, json!({ "domains": domains }), None)),
        Some((names.boot_volume, boot, revision.clone())),
        Some((names.model_volume, model, revision.clone())),
        Some((names.instance, instance, revision)),
    ];
    // These specs have a fixed shape, so they always parse.
    let part = |(urn, spec, revision): (Urn, Value, _)| {
        Some(Part { spec: Spec::parse(urn.kind(), &spec).ok()?, urn, revision })
    };
    all.into_iter().flatten().filter_map(part).collect()
}

fn ingress_rule(state: &State, endpoint: &Object, spec: &ModelEndpointSpec, port: u16) -> Value {
    let mut rule = json!({ "direction": "ingress", "protocol": "tcp", "ports": { "from": port } });
    if spec.public_ip != Some(true) {
        // Without a public IP, the NIC can still have a routed IPv6 address.
        let network = state.targets(endpoint, Kind::Subnet).filter_map(|subnet| state.get(&subnet.parent()?));
        let blocks =
            network.flat_map(|network| network.blocks()).map(|block| Reference::new(block.to_string()));
        rule["sourceRef"] = json!(Vec::from_iter(blocks.take(32)));
    }
    rule
}
