//! Translates a service into the resources of its load balancer. A setting that cannot be honoured is an error, never ignored: it may
//! be what keeps the service private.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, bail, ensure};
use ipnet::IpNet;
use rempart_api::load_balancer::MAX_FRONTENDS;
use rempart_api::load_balancer::{HealthCheck, LoadBalancerSpec};
use rempart_api::network::{NicSpec, SecurityGroupSpec};
use rempart_api::{Kind, check_name};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::cluster::{items, text};

/// The end of the prefix of our annotations. It also matches a misspelt prefix.
const ANNOTATION_DOMAIN: &str = "rempart/";
/// The annotation that gives a service only private addresses.
const INTERNAL: &str = "load-balancer.rempart/internal";
/// The annotation with the names of existing public IPs, which are kept when the service is deleted.
const PUBLIC_IPS: &str = "load-balancer.rempart/public-ips";
/// The older form of `spec.loadBalancerSourceRanges`.
const SOURCE_RANGES: &str = "service.beta.kubernetes.io/load-balancer-source-ranges";

/// The port of every kubelet. A UDP port cannot be checked itself.
const KUBELET_PORT: u32 = 10_250;
/// The most peers that one rule of a security group can have.
const PEERS_PER_RULE: usize = 32;

/// A resource that a load balancer needs.
#[derive(Debug)]
pub(super) struct BalancerPart {
    pub(super) kind: Kind,
    pub(super) name: String,
    pub(super) spec: Value,
}

/// Returns the parts of a service's balancer, each after those that it refers to. `members` are the names of NICs.
pub(super) fn of_service(
    service: &Value,
    subnet: &Value,
    families: &[&str],
    members: &BTreeSet<&str>,
) -> anyhow::Result<Vec<BalancerPart>> {
    let name = resource_name(service);
    let mut parts = Vec::new();
    let public_ips = match exposure(service)? {
        Exposure::Internal => Vec::new(),
        Exposure::Existing(names) => names,
        Exposure::Allocated => {
            for family in families {
                let name = format!("{name}-{}", family.to_lowercase());
                parts.push(BalancerPart { kind: Kind::PublicIp, name, spec: json!({ "version": family }) });
            }
            parts.iter().map(|part| part.name.clone()).collect()
        }
    };
    let public_ips: Vec<String> = public_ips.iter().map(|name| format!("public-ips/{name}")).collect();
    parts.push(BalancerPart {
        kind: Kind::Nic,
        name: name.clone(),
        spec: json!({ "subnetRef": subnet, "publicIpRefs": public_ips }),
    });

    let ports = items(service, "/spec/ports");
    ensure!(
        ports.len() <= MAX_FRONTENDS,
        "A load balancer has at most {MAX_FRONTENDS} ports. Split the service."
    );
    let members: Vec<String> = members.iter().map(|name| format!("nics/{name}")).collect();
    let frontends = ports.iter().map(|port| frontend(service, port, &members));
    let mut balancer = json!({ "nicRef": format!("nics/{name}"), "frontends": frontends.collect::<anyhow::Result<Vec<_>>>()? });
    let ranges = source_ranges(service)?;
    if !ranges.is_empty() {
        parts.push(security_group(&name, &ranges));
        balancer["securityGroupRef"] = format!("security-groups/{name}").into();
    }
    parts.push(BalancerPart { kind: Kind::LoadBalancer, name, spec: balancer });
    Ok(parts)
}

fn security_group(name: &str, ranges: &[IpNet]) -> BalancerPart {
    let ranges: Vec<String> = ranges.iter().map(IpNet::to_string).collect();
    let rules: Vec<Value> = ranges
        .chunks(PEERS_PER_RULE)
        .map(|peers| json!({ "direction": "ingress", "sourceRef": peers }))
        .collect();
    BalancerPart { kind: Kind::SecurityGroup, name: name.to_owned(), spec: json!({ "rules": rules }) }
}

/// Returns the parts that limit an existing balancer to the clients that its service still allows, without admitting any new one.
/// `balancer` and `group` are the current specs.
pub(super) fn restrictions(
    service: &Value,
    balancer: &Value,
    group: Option<&Value>,
) -> anyhow::Result<Vec<BalancerPart>> {
    let mut ranges = source_ranges(service)?;
    if ranges.is_empty() {
        return Ok(Vec::new());
    }
    if let Some(group) = group.filter(|_| !balancer["securityGroupRef"].is_null()) {
        let peers = items(group, "/rules").iter().flat_map(|rule| items(rule, "/sourceRef"));
        let texts = peers.filter_map(|peer| peer.as_str().or(peer["resource"].as_str()));
        let admitted: Vec<IpNet> = texts.filter_map(|peer| peer.parse().ok()).collect();
        // Two blocks overlap only if one contains the other.
        let narrower = admitted.iter().filter(|old| ranges.iter().any(|new| new.contains(*old)));
        let wanted = ranges.iter().filter(|new| admitted.iter().any(|old| old.contains(*new)));
        ranges = narrower.chain(wanted).copied().collect::<BTreeSet<_>>().into_iter().collect();
    }
    let name = resource_name(service);
    let mut spec = balancer.clone();
    spec["securityGroupRef"] = format!("security-groups/{name}").into();
    Ok(vec![security_group(&name, &ranges), BalancerPart { kind: Kind::LoadBalancer, name, spec }])
}

/// Returns the IP family of an address, as Kubernetes and Rempart spell it.
pub(super) fn family_of(address: &str) -> &'static str {
    if address.contains(':') { "IPv6" } else { "IPv4" }
}

/// Returns the IP families of a service's balancer, in a subnet that has given a NIC these `addresses`.
pub(super) fn families<'a>(service: &'a Value, addresses: &[&str]) -> anyhow::Result<Vec<&'a str>> {
    let wanted = items(service, "/spec/ipFamilies").iter().filter_map(Value::as_str);
    let (available, missing): (Vec<&str>, _) =
        wanted.partition(|family| addresses.iter().any(|address| family_of(address) == *family));
    match missing[..] {
        [family, ..] if available.is_empty() || service["spec"]["ipFamilyPolicy"] != "PreferDualStack" => {
            bail!(
                "The nodes' subnet has no {family} addresses. Change the service's ipFamilies, or set its ipFamilyPolicy to PreferDualStack."
            )
        }
        _ => Ok(available),
    }
}

/// Returns the name of a service's parts. It ends with the beginning of the uid, so a recreated service gets new ones.
pub(super) fn resource_name(service: &Value) -> String {
    let [namespace, name, uid] =
        ["namespace", "name", "uid"].map(|key| text(&service["metadata"], &format!("/{key}")));
    format!("{:.45}-{uid:.8}", format!("{namespace}-{name}"))
}

fn annotation<'a>(service: &'a Value, key: &str) -> Option<&'a str> {
    service["metadata"]["annotations"][key].as_str()
}

fn comma_separated(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|item| !item.is_empty())
}

/// Returns the names of the public IPs that a service asks for.
pub(super) fn pinned_addresses(service: &Value) -> Vec<&str> {
    comma_separated(annotation(service, PUBLIC_IPS).unwrap_or_default()).collect()
}

/// The addresses at which a balancer is reached.
enum Exposure {
    Internal,
    Allocated,
    /// The names of the user's public IPs.
    Existing(Vec<String>),
}

fn exposure(service: &Value) -> anyhow::Result<Exposure> {
    let mut keys = service["metadata"]["annotations"].as_object().into_iter().flat_map(serde_json::Map::keys);
    if let Some(key) =
        keys.find(|key| key.contains(ANNOTATION_DOMAIN) && ![INTERNAL, PUBLIC_IPS].contains(&key.as_str()))
    {
        bail!("The annotation {key} is unknown. Use {INTERNAL} or {PUBLIC_IPS}.");
    }
    ensure!(
        text(service, "/spec/loadBalancerIP").is_empty(),
        "loadBalancerIP is not supported. Name the public IP in the annotation {PUBLIC_IPS}."
    );
    let is_internal =
        annotation(service, INTERNAL).map_or(Ok(false), |value| value.trim().to_ascii_lowercase().parse());
    let is_internal = is_internal
        .ok()
        .with_context(|| format!("The annotation {INTERNAL} must be \"true\" or \"false\"."))?;
    let names: Vec<String> = pinned_addresses(service).into_iter().map(str::to_owned).collect();
    if let Some(name) = names.iter().find(|name| check_name(name).is_err() || name.parse::<IpAddr>().is_ok())
    {
        bail!(
            "The annotation {PUBLIC_IPS} must list names of public IPs, not {name:?}. See `rempart list public-ips`."
        );
    }
    Ok(match (is_internal, names.is_empty()) {
        (true, true) => Exposure::Internal,
        (true, false) => {
            bail!("An internal load balancer has no public IP. Remove {INTERNAL} or {PUBLIC_IPS}.")
        }
        (false, true) => Exposure::Allocated,
        (false, false) => Exposure::Existing(names),
    })
}

/// Returns the admitted networks without their host bits, which Kubernetes allows and Rempart does not.
fn source_ranges(service: &Value) -> anyhow::Result<Vec<IpNet>> {
    let ranges: Vec<&str> = match items(service, "/spec/loadBalancerSourceRanges") {
        [] => comma_separated(annotation(service, SOURCE_RANGES).unwrap_or_default()).collect(),
        ranges => ranges.iter().filter_map(Value::as_str).map(str::trim).collect(),
    };
    let network = |range: &str| {
        range.parse::<IpNet>().with_context(|| format!("The source range {range:?} is not a CIDR block"))
    };
    ranges.into_iter().map(|range| Ok(network(range)?.trunc())).collect()
}

fn frontend(service: &Value, port: &Value, members: &[String]) -> anyhow::Result<Value> {
    let (number, protocol) = (&port["port"], text(port, "/protocol").to_lowercase());
    ensure!(["tcp", "udp"].contains(&protocol.as_str()), "Port {number} cannot be balanced. Use TCP or UDP.");
    ensure!(
        port["nodePort"].is_u64(),
        "Port {number} has no node port. Set allocateLoadBalancerNodePorts to true."
    );
    let mut check = json!(HealthCheck::default());
    // With externalTrafficPolicy Local, kube-proxy answers on this port with an error unless its node has a pod of the service.
    if let Some(local) = service["spec"]["healthCheckNodePort"].as_u64() {
        (check["port"], check["path"]) = (local.into(), "/healthz".into());
    } else if protocol == "udp" {
        check["port"] = KUBELET_PORT.into();
    }
    Ok(
        json!({ "port": number, "protocol": protocol, "target": { "members": members, "port": port["nodePort"], "healthCheck": check } }),
    )
}

/// Compares specs by their meaning, because a reference can be written as a string or as an object.
pub(super) fn is_same_spec(kind: Kind, existing: &Value, wanted: &Value) -> bool {
    fn is_same<'a, T: Deserialize<'a> + PartialEq>(existing: &'a Value, wanted: &'a Value) -> bool {
        T::deserialize(existing)
            .is_ok_and(|existing| T::deserialize(wanted).is_ok_and(|wanted| existing == wanted))
    }
    match kind {
        Kind::LoadBalancer => is_same::<LoadBalancerSpec>(existing, wanted),
        Kind::Nic => is_same::<NicSpec>(existing, wanted),
        Kind::SecurityGroup => is_same::<SecurityGroupSpec>(existing, wanted),
        // A public IP has nothing to correct.
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(annotations: Value, spec: Value) -> anyhow::Result<Vec<BalancerPart>> {
        let metadata = json!({ "namespace": "n".repeat(63), "name": "web", "uid": "0123abcd-ef", "annotations": annotations });
        let mut service = json!({ "metadata": metadata, "spec": { "ipFamilies": ["IPv4"], "ports": [{ "port": 53, "protocol": "UDP", "nodePort": 30053 }] } });
        service["spec"]
            .as_object_mut()
            .expect("an object")
            .extend(spec.as_object().cloned().unwrap_or_default());
        let families = families(&service, &["10.0.0.2", "fd10::2"])?;
        of_service(&service, &json!("networks/default/subnets/s"), &families, &["worker-1"].into())
    }

    #[test]
    fn parts_are_valid_resources() {
        let ranges = Vec::from_iter((0..33).map(|index| format!(" 10.{index}.1.2/16")));
        let parts =
            parts(json!({}), json!({ "ipFamilies": ["IPv6", "IPv4"], "loadBalancerSourceRanges": ranges }))
                .expect("supported");
        let kinds = Vec::from_iter(parts.iter().map(|part| part.kind));
        assert_eq!(
            kinds,
            [Kind::PublicIp, Kind::PublicIp, Kind::Nic, Kind::SecurityGroup, Kind::LoadBalancer]
        );
        assert!(parts.iter().all(|part| check_name(&part.name).is_ok() && is_same_spec(part.kind, &part.spec, &part.spec)), "{parts:?}");
        assert_eq!(parts[3].spec["rules"][1]["sourceRef"], json!(["10.32.0.0/16"]));
        assert_eq!(parts[4].spec["frontends"][0]["target"]["healthCheck"]["port"], KUBELET_PORT);
    }

    #[test]
    fn only_a_preferred_family_may_be_missing_from_the_subnet() {
        let in_ipv4_subnet = |policy: &str, wanted: &[&str]| {
            let service = json!({ "spec": { "ipFamilyPolicy": policy, "ipFamilies": wanted } });
            families(&service, &["10.0.0.2"]).map(|families| families.concat()).ok()
        };
        assert_eq!(in_ipv4_subnet("PreferDualStack", &["IPv6", "IPv4"]).as_deref(), Some("IPv4"));
        assert_eq!(in_ipv4_subnet("RequireDualStack", &["IPv4", "IPv6"]), None);
        assert_eq!(in_ipv4_subnet("PreferDualStack", &["IPv6"]), None);
    }

    #[test]
    fn a_refused_change_only_narrows_the_source_ranges() {
        let admitted = |old: Option<&[&str]>, new: &[&str]| {
            let service = json!({ "metadata": {}, "spec": { "loadBalancerSourceRanges": new } });
            let group =
                old.map(|ranges| json!({ "rules": [{ "direction": "ingress", "sourceRef": ranges }] }));
            let balancer = json!({ "securityGroupRef": old.map(|_| "security-groups/a") });
            let parts = restrictions(&service, &balancer, group.as_ref()).unwrap();
            assert!(parts.iter().skip(1).all(|balancer| balancer.spec["securityGroupRef"].is_string()));
            parts.first().map(|group| items(&group.spec, "/rules/0/sourceRef").to_vec())
        };
        assert_eq!(admitted(None, &["10.1.0.0/16"]).unwrap(), ["10.1.0.0/16"]);
        assert_eq!(
            admitted(Some(&["10.0.0.0/8"]), &["10.1.0.0/16", "192.0.2.0/24"]).unwrap(),
            ["10.1.0.0/16"]
        );
        assert_eq!(admitted(Some(&["10.1.0.0/16"]), &["0.0.0.0/0"]).unwrap(), ["10.1.0.0/16"]);
        assert!(admitted(Some(&["10.1.0.0/16"]), &["192.0.2.0/24"]).unwrap().is_empty());
        assert_eq!(admitted(Some(&["10.1.0.0/16"]), &[]), None);
    }

    #[test]
    fn settings_that_cannot_be_honoured_are_refused() {
        for (annotations, spec, cause) in [
            (json!({ "load-balancer.rempart/intrenal": "true" }), json!({}), "unknown"),
            (json!({ "loadbalancer.rempart/internal": "true" }), json!({}), "unknown"),
            (json!({ PUBLIC_IPS: "203.0.113.7" }), json!({}), "names of public IPs"),
            (json!({}), json!({ "ports": vec![json!({}); 51] }), "at most 50"),
            (json!({ INTERNAL: "yes" }), json!({}), "\"true\" or \"false\""),
            (json!({ INTERNAL: "True", PUBLIC_IPS: "www" }), json!({}), "no public IP"),
            (json!({ PUBLIC_IPS: "../www" }), json!({}), "names of public IPs"),
            (json!({}), json!({ "loadBalancerIP": "203.0.113.7" }), PUBLIC_IPS),
            (
                json!({}),
                json!({ "ports": [{ "port": 1, "protocol": "SCTP", "nodePort": 30001 }] }),
                "TCP or UDP",
            ),
            (json!({}), json!({ "ports": [{ "port": 1, "protocol": "TCP" }] }), "no node port"),
        ] {
            let why = parts(annotations, spec).expect_err(cause).to_string();
            assert!(why.contains(cause), "{why}");
        }
    }
}
