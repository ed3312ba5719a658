//! Volumes, NICs, public IPs and security groups that are attached to an instance or NIC (their holder), and the certificates of a load
//! balancer.
//!
//! Terraform deletes a resource before it updates the holder, and updates two holders in any order, so the provider has to detach.
//! Detaching removes one reference and changes nothing else. Boot volumes, subnets and the only certificate of a port cannot be detached.

use rempart_api::client::{Client, ClientError};
use rempart_api::{Kind, Reference, Urn};
use serde::Deserialize as _;
use serde_json::Value as Json;

use crate::convert::to_api;
use crate::kinds::{RESOURCES, Resource};
use crate::plan::urn_of;
use crate::schema::Presence;
use crate::value::{Object, Value};

/// Returns the optional spec fields through which `holder` holds other resources, each with their kind.
fn fields(holder: Kind) -> impl Iterator<Item = (&'static str, Kind)> {
    let spec =
        RESOURCES.iter().filter(move |resource| resource.kind == holder).flat_map(|resource| &resource.spec);
    let optional = spec.filter(|one| one.presence == Presence::Optional && !one.is_immutable());
    optional.filter_map(|one| Some((one.member.as_str(), one.held_kind()?)))
}

/// Returns whether resources of kind `target` can be detached from those of kind `holder`.
pub fn is_detachable(holder: Kind, target: Kind) -> bool {
    (holder, target) == (Kind::LoadBalancer, Kind::Certificate)
        || fields(holder).any(|(_, kind)| kind == target)
}

/// Returns whether a resource of this kind lets every connection pass if it has no security group.
pub fn admits_all_without_group(kind: Kind) -> bool {
    matches!(kind, Kind::LoadBalancer | Kind::NatGateway)
}

/// Returns the resource that an entry of the spec of `holder` names.
pub fn resolve(entry: &Json, kind: Kind, holder: &Urn) -> Option<Urn> {
    let reference = Reference::deserialize(entry.get("deviceRef").unwrap_or(entry)).ok()?;
    // The server accepts only references to its own region.
    reference.resolve(kind, holder, reference.beside().region.as_deref().unwrap_or_default()).ok()
}

/// Returns the resources that are attached to `holder` in `state`.
pub fn attached(resource: &Resource, holder: &Urn, state: &Object) -> Vec<Urn> {
    let spec = Json::Object(to_api(&resource.spec, state));
    let targets = fields(resource.kind).flat_map(|(field, kind)| {
        let entries = spec[field].as_array().map_or(std::slice::from_ref(&spec[field]), Vec::as_slice);
        entries.iter().filter_map(move |entry| resolve(entry, kind, holder))
    });
    targets.collect()
}

/// Returns the holder in `prior` and the attachments that `planned` removes from it; `None` for kinds that hold nothing.
pub fn released(resource: &Resource, prior: &Object, planned: Option<&Object>) -> Option<(Urn, Vec<Urn>)> {
    fields(resource.kind).next()?;
    let holder = urn_of(resource, prior)?;
    let mut targets = attached(resource, &holder, prior);
    // Without its group, a service admits every client. Only a plan that leaves it without one releases the group.
    let drops_group = |planned: &Object| planned.get("security_group_ref").is_none_or(Value::is_empty);
    if admits_all_without_group(holder.kind()) && !planned.is_some_and(drops_group) {
        targets.retain(|target| target.kind() != Kind::SecurityGroup);
    }
    let Some(planned) = planned else { return Some((holder, targets)) };
    let mut references =
        resource.spec.iter().filter(|one| fields(resource.kind).any(|(field, _)| field == one.member));
    if !references.all(|one| planned.get(&one.name).is_none_or(Value::is_known)) {
        targets.clear();
    } else if urn_of(resource, planned).as_ref() == Some(&holder) {
        let kept = attached(resource, &holder, planned);
        targets.retain(|target| !kept.contains(target));
    } else {
        // With create_before_destroy, the old instance keeps its disks until its successor exists.
        targets.retain(|target| target.kind() == Kind::PublicIp);
    }
    targets.extend(released_certificates(resource, &holder, prior, planned));
    Some((holder, targets))
}

/// Returns the certificates that `planned` takes from a load balancer, or none if a port would keep none of its present ones. The last
/// could not be detached, and the apply would end with the others gone and their successors unused.
fn released_certificates(resource: &Resource, holder: &Urn, prior: &Object, planned: &Object) -> Vec<Urn> {
    let [before, after] = [prior, planned].map(|state| {
        let mut spec = Json::Object(to_api(&resource.spec, state));
        let urns = |list: &mut Vec<Json>| {
            Vec::from_iter(list.iter().filter_map(|one| resolve(one, Kind::Certificate, holder)))
        };
        Vec::from_iter(certificate_lists(&mut spec).map(urns))
    });
    let kept = after.concat();
    let is_possible = before.iter().all(|list| list.iter().any(|one| kept.contains(one)));
    before.into_iter().flatten().filter(|one| is_possible && !kept.contains(one)).collect()
}

/// Returns the certificates of each HTTPS port in a spec.
fn certificate_lists(spec: &mut Json) -> impl Iterator<Item = &mut Vec<Json>> {
    let frontends = spec.get_mut("frontends").and_then(Json::as_array_mut).into_iter().flatten();
    frontends.filter_map(|frontend| frontend.pointer_mut("/http/certificateRefs")?.as_array_mut())
}

/// Removes `target` from the spec of `holder`. Returns false if the holder has no removable reference to it.
///
/// # Errors
/// When the server refuses, or the holder changes concurrently.
pub async fn detach(client: &Client, holder: &Urn, target: &Urn) -> Result<bool, ClientError> {
    let view = client.get(holder).await?;
    let mut body = view.to_body();
    remove_reference(&mut body["spec"], holder, target);
    if body["spec"] == view.spec {
        return Ok(false);
    }
    rempart_api::safeguards::clear_removed(holder.kind(), &view.to_body(), &mut body);
    client.put_if(holder, &body, view.metadata.resource_version).await.map(|_| true)
}

fn remove_reference(spec: &mut Json, holder: &Urn, target: &Urn) {
    for list in certificate_lists(spec) {
        list.retain(|entry| resolve(entry, Kind::Certificate, holder).as_ref() != Some(target));
    }
    let Some(spec) = spec.as_object_mut() else { return };
    for (field, kind) in fields(holder.kind()) {
        let is_target = |entry: &Json| resolve(entry, kind, holder).as_ref() == Some(target);
        match spec.get_mut(field) {
            Some(Json::Array(entries)) => entries.retain(|entry| !is_target(entry)),
            Some(entry) if is_target(entry) => drop(spec.remove(field)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn urn(kind: Kind, name: &str) -> Urn {
        Urn::in_workspace(kind, "acme", "shop", name)
    }

    #[test]
    fn detaching_removes_one_reference_and_never_the_boot_volume() {
        let mut spec = json!({
            "bootVolume": { "deviceRef": "root" }, "securityGroupRef": { "resource": "logs" }, "userData": "#cloud-config",
            "dataVolumes": [{ "deviceRef": "data" }, { "deviceRef": { "resource": "block-storages/logs", "region": "eu" } }],
        });
        let mut expected = spec.clone();
        let web = urn(Kind::Instance, "web");
        remove_reference(&mut spec, &web, &urn(Kind::BlockStorage, "root"));
        remove_reference(&mut spec, &web, &urn(Kind::BlockStorage, "logs"));
        expected["dataVolumes"] = json!([{ "deviceRef": "data" }]);
        assert_eq!(spec, expected);
        remove_reference(&mut spec, &web, &urn(Kind::SecurityGroup, "logs"));
        assert_eq!(spec.get("securityGroupRef"), None);
    }

    #[test]
    fn certificates_are_released_only_if_their_port_keeps_one() {
        let balancer = Resource::by_type_name("rempart_network_load_balancer").unwrap();
        let state = |names: [&str; 2]| {
            let frontends = json!([{ "http": { "certificate_refs": names } }]);
            Value::from(
                json!({ "tenant": "acme", "workspace": "shop", "name": "web", "frontends": frontends }),
            )
            .object()
            .unwrap()
        };
        let after = |names| released(balancer, &state(["a", "b"]), Some(&state(names))).unwrap().1;
        assert_eq!(
            [["a", "c"], ["b", "a"], ["c", "d"]].map(after),
            [vec![urn(Kind::Certificate, "b")], vec![], vec![]]
        );
    }

    #[test]
    fn a_plan_releases_only_references_that_it_certainly_removes() {
        let instance = Resource::by_type_name("rempart_instance").unwrap();
        let state = |name: &str, volumes: &[&str]| {
            let volumes: Vec<_> = volumes.iter().map(|name| json!({ "device_ref": name })).collect();
            let state =
                json!({ "tenant": "acme", "workspace": "shop", "name": name, "data_volumes": volumes });
            Value::from(state).object().unwrap()
        };
        let prior = state("web", &["data", "logs"]);
        let count = |planned: Option<&Object>| released(instance, &prior, planned).unwrap().1.len();
        let mut planned = state("web", &["block-storages/data"]);
        assert_eq!(released(instance, &prior, Some(&planned)).unwrap().1, [urn(Kind::BlockStorage, "logs")]);
        planned.insert("data_volumes".to_owned(), Value::Unknown);
        assert_eq!([count(Some(&planned)), count(Some(&state("next", &["data"]))), count(None)], [0, 0, 2]);
    }
}
