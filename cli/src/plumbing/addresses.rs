//! The addresses of an instance: those of its NICs, and the public IPs attached to them.

use std::collections::BTreeMap;

use rempart_api::{Kind, ResourceView, Urn};
use serde_json::{Value, json};

use crate::plumbing::failure::Result;
use crate::plumbing::session::{Session, referred};

/// The NICs and public addresses of one workspace.
#[derive(Debug, Default)]
pub(crate) struct Addresses {
    nics: BTreeMap<Urn, ResourceView>,
    public: BTreeMap<Urn, String>,
}

impl Addresses {
    /// Reads the NICs and public IPs of the workspace that contains `instance`.
    pub(crate) async fn read(session: &Session<'_>, instance: &Urn) -> Result<Addresses> {
        let listed = async |kind| {
            let any = instance.sibling(kind, "");
            let listed = session.client.list_all(&any, None).await;
            let listed =
                listed.map_err(|error| session.failure("read the addresses of", instance, &error))?;
            Ok(listed.into_iter().map(move |view| (any.with_name(&view.metadata.name), view)))
        };
        let public = listed(Kind::PublicIp).await?.filter_map(|(urn, view)| {
            let address = view.status?["ipAddress"].as_str()?.to_owned();
            Some((urn, address))
        });
        Ok(Addresses { public: public.collect(), nics: listed(Kind::Nic).await?.collect() })
    }

    fn nics(&self, instance: &Urn, spec: &Value) -> Vec<(Urn, &Value)> {
        let more = spec["additionalNicRefs"].as_array().into_iter().flatten();
        let refs = [&spec["primaryNicRef"]].into_iter().chain(more);
        let nic_urns = refs.filter_map(|nic| referred(nic, Kind::Nic, instance));
        nic_urns.filter_map(|urn| Some((urn.clone(), self.nics.get(&urn)?.status.as_ref()?))).collect()
    }

    /// Returns the public addresses of an instance with this spec.
    pub(crate) fn public(&self, instance: &Urn, spec: &Value) -> Vec<&str> {
        let nics = self.nics(instance, spec);
        let public_ip_refs = nics.iter().flat_map(|(nic, status)| {
            let refs = status["publicIpRefs"].as_array().into_iter().flatten();
            refs.filter_map(|address| referred(address, Kind::PublicIp, nic))
        });
        public_ip_refs.filter_map(|urn| self.public.get(&urn).map(String::as_str)).collect()
    }

    /// Returns all addresses of an instance, public ones first.
    fn all(&self, instance: &Urn, spec: &Value) -> Vec<&str> {
        let nics = self.nics(instance, spec);
        let own =
            nics.into_iter().flat_map(|(_, status)| status["addresses"].as_array().into_iter().flatten());
        self.public(instance, spec).into_iter().chain(own.filter_map(Value::as_str)).collect()
    }
}

/// Adds the data for the ADDRESSES column to instances that are shown in a table. Unreadable addresses are omitted.
pub(crate) async fn add_for_table(session: &Session<'_>, kind: Kind, views: &mut [ResourceView]) {
    if !session.screen.shows_tables() || kind != Kind::Instance {
        return;
    }
    let mut read: BTreeMap<Urn, Addresses> = BTreeMap::new();
    for view in views.iter_mut().filter(|view| !view.spec["primaryNicRef"].is_null()) {
        let Ok(instance) = view.metadata.reference.parse::<Urn>() else { continue };
        let workspace = instance.with_name("");
        if !read.contains_key(&workspace) {
            read.insert(workspace.clone(), Addresses::read(session, &instance).await.unwrap_or_default());
        }
        let addresses = json!(read[&workspace].all(&instance, &view.spec));
        if let Some(Value::Object(status)) = &mut view.status {
            status.insert("addresses".to_owned(), addresses);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(status: Value) -> ResourceView {
        let metadata = json!({
            "name": "x", "apiVersion": "v1", "kind": "k", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
        });
        serde_json::from_value(json!({ "metadata": metadata, "spec": {}, "status": status })).unwrap()
    }

    #[test]
    fn public_addresses_are_listed_first_for_any_reference_form() {
        let instance = Urn::in_workspace(Kind::Instance, "t", "w", "web");
        let nic = |name: &str| instance.sibling(Kind::Nic, name);
        let public = |name: &str| instance.sibling(Kind::PublicIp, name);
        let first =
            json!({ "addresses": ["10.0.0.5", "fd00::5"], "publicIpRefs": [{ "resource": "public-ips/a" }] });
        let second = json!({ "addresses": ["10.1.0.5"], "publicIpRefs": [{ "resource": public("gone").to_string() }] });
        let addresses = Addresses {
            nics: [(nic("one"), view(first)), (nic("two"), view(second))].into(),
            public: [(public("a"), "203.0.113.7".to_owned()), (public("b"), "203.0.113.8".to_owned())].into(),
        };
        let spec = json!({
            "primaryNicRef": { "resource": nic("one").to_string() }, "additionalNicRefs": ["two", "nics/missing"],
        });
        assert_eq!(addresses.all(&instance, &spec), ["203.0.113.7", "10.0.0.5", "fd00::5", "10.1.0.5"]);
        assert_eq!(addresses.public(&instance, &spec), ["203.0.113.7"]);
        assert!(addresses.all(&instance, &json!({})).is_empty());
    }
}
