//! The status fields of an endpoint, and the causes for which only an endpoint fails.

use std::net::IpAddr;

use rempart_api::Reference;
use rempart_api::inference::ModelEndpointSpec;
use serde_json::{Map, Value, json};

use super::PartNames;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, EndpointRollout, Object};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::network::certificates::facts::CertificateFacts;

pub(crate) fn endpoint_status(
    state: &State,
    endpoint: &Object,
    spec: &ModelEndpointSpec,
) -> Map<String, Value> {
    let names = PartNames::of(&endpoint.urn);
    let part = |urn| state.get(urn).filter(|part| part.manager() == Some(&endpoint.urn));
    let address_of = |urn| match &part(urn).filter(|part| !part.is_deleting())?.detail {
        Detail::Nic(nic) => nic.dhcp_addresses().next(),
        Detail::PublicIp(public) => Some(public.address),
        _ => None,
    };
    let (address, public_address) = (address_of(&names.nic), address_of(&names.public_ip));
    let certificate = spec.certificate.as_deref().and_then(CertificateFacts::read);
    let host = certificate.as_ref().and_then(|facts| facts.host_name(endpoint.urn.name()));
    let host = host.or_else(|| public_address.or(address).map(url_host));
    let scheme = if spec.certificate.is_some() { "https" } else { "http" };
    let report = part(&names.instance).and_then(|instance| match &instance.detail {
        Detail::Instance(detail) => detail.service.as_ref()?.report.as_ref(),
        _ => None,
    });
    let rollback_reason = endpoint.rollout().and_then(|rollout| match rollout {
        EndpointRollout::RollingBack(reason) | EndpointRollout::RolledBack(reason) => Some(reason),
        EndpointRollout::Pending(_) => None,
    });
    let fields = [
        ("url", json!(host.map(|host| format!("{scheme}://{host}/v1")))),
        ("address", json!(address)),
        ("publicAddress", json!(public_address)),
        ("task", json!(state.model_of(endpoint).map(|model| model.file.task))),
        ("certificateExpiresAt", json!(certificate.map(|facts| facts.expires_at))),
        ("upToDate", json!(report.is_some_and(|report| report.revision == endpoint.resource_version))),
        ("instanceRef", json!(part(&names.instance).map(|instance| Reference::to_urn(&instance.urn)))),
        ("rollbackReason", json!(rollback_reason)),
    ];
    fields
        .into_iter()
        .filter(|(_, value)| !value.is_null())
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn url_host(address: IpAddr) -> String {
    if address.is_ipv6() { format!("[{address}]") } else { address.to_string() }
}

/// Explains an endpoint whose model answers, but whose clients refuse its certificate.
pub(crate) fn explain_expiry(state: &State, endpoint: &Object) -> Option<Explanation> {
    let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
    let facts = CertificateFacts::read(spec.certificate.as_deref()?)?;
    let message = "The certificate has expired, so clients refuse to connect. Upload a renewed one.";
    (facts.expires_at < state.core.clock).then(|| Explanation::new("CertificateExpired", message, message))
}
