//! The status fields of an endpoint, and the causes for which only an endpoint fails.

use std::net::IpAddr;

use rempart_api::inference::ModelEndpointSpec;
use rempart_api::{Phase, Reference};

use super::PartNames;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, EndpointRollout, Object};
use crate::core::spec::{Spec, StatusFields};
use crate::core::state::State;
use crate::network::certificates;
use crate::network::certificates::facts::CertificateFacts;

pub(super) fn add_fields(
    state: &State,
    endpoint: &Object,
    spec: &ModelEndpointSpec,
    fields: &mut StatusFields,
) {
    let names = PartNames::of(&endpoint.urn);
    let part = |urn| state.get(urn).filter(|part| part.manager() == Some(&endpoint.urn));
    let address_of = |urn| match &part(urn).filter(|part| !part.is_deleting())?.detail {
        Detail::Nic(nic) => nic.dhcp_addresses().next(),
        Detail::PublicIp(public) => Some(public.address),
        _ => None,
    };
    let (address, public_address) =
        (address_of(&names.nic), address_of(&names.public_ip).filter(|_| spec.public_ip == Some(true)));
    let certificate = certificate_in_service(state, endpoint);
    // The URL must not change when the certificate is issued, because Terraform has stored it by then.
    let domain = spec.domains.iter().flatten().next().map(|name| certificates::normalise_name(name));
    let scheme = if spec.certificate.is_some() || domain.is_some() { "https" } else { "http" };
    let host = domain
        .or_else(|| certificate.as_ref()?.host_name(endpoint.urn.name()))
        .or_else(|| public_address.or(address).map(url_host));
    let file = state.model_of(endpoint).map(|model| &model.file);
    let rollback_reason = endpoint.rollout().and_then(|rollout| match rollout {
        EndpointRollout::RollingBack(reason) | EndpointRollout::RolledBack(reason) => Some(reason),
        EndpointRollout::Pending(_) => None,
    });
    fields.set_some("url", host.map(|host| format!("{scheme}://{host}/v1")));
    fields.set_some("address", address);
    fields.set_some("publicAddress", public_address);
    fields.set_some("task", file.map(|file| file.task));
    fields.set_some("reranker", file.and_then(|file| file.reranker.then_some(true)));
    fields.set_some("certificateExpiresAt", certificate.map(|facts| facts.expires_at));
    fields.set("upToDate", state.current_service_report(endpoint).is_some());
    fields.set_some("instanceRef", part(&names.instance).map(|instance| Reference::to_urn(&instance.urn)));
    fields.set_some("rollbackReason", rollback_reason);
}

fn url_host(address: IpAddr) -> String {
    if address.is_ipv6() { format!("[{address}]") } else { address.to_string() }
}

fn certificate_in_service(state: &State, endpoint: &Object) -> Option<CertificateFacts> {
    let Spec::ModelEndpoint(spec) = &endpoint.spec else { return None };
    let issued = state.managed_certificate(endpoint).and_then(Object::issued_certificate);
    CertificateFacts::read(issued.map(|issued| &issued.chain).or(spec.certificate.as_ref())?)
}

/// Explains an endpoint whose model answers, but whose certificate has expired or is being ordered.
pub(crate) fn explain_certificate(state: &State, endpoint: &Object) -> Option<(Phase, Explanation)> {
    let has_expired =
        certificate_in_service(state, endpoint).is_some_and(|facts| facts.expires_at < state.core.clock);
    if let Some(automatic) = state.managed_certificate(endpoint) {
        // The endpoint is active before its first certificate, because clients point the domains to its address only afterwards.
        let phase = if has_expired { Phase::Error } else { Phase::Active };
        return Some((phase, certificates::status::explain(state, automatic)?));
    }
    let message = message!(
        "endpoint.certificate-expired",
        "The certificate has expired, so clients refuse to connect. Upload a renewed one."
    );
    has_expired.then(|| (Phase::Error, Explanation::shared("CertificateExpired", message)))
}
