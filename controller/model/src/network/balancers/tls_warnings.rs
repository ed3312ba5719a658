//! Warns of a change that takes TLS, or its verification, away from a port of a load balancer.

use rempart_api::load_balancer::PortMode;

use super::members::Balancer;
use crate::core::message::Message;

/// Describes the ports that remain, but no longer terminate TLS or no longer verify their members' certificates.
pub(super) fn lost_tls(old: &Balancer<'_>, new: &Balancer<'_>) -> Vec<Message> {
    let name = new.object.urn.name();
    let mut warnings = Vec::new();
    for before in &old.spec.frontends {
        let port = before.port;
        let mut frontends = new.spec.frontends.iter();
        let Some(after) = frontends.find(|own| own.port == port && own.protocol == before.protocol) else {
            continue;
        };
        if before.mode() == PortMode::Https && after.mode() != PortMode::Https {
            warnings.push(message!(
                "balancer.warning-https-lost",
                "port {port} of load balancer {name} no longer serves HTTPS, and loses its certificates"
            ));
        }
        if before.target.tls_ca_certificate.is_some() && after.target.tls_ca_certificate.is_none() {
            warnings.push(message!(
                "balancer.warning-ca-lost",
                "port {port} of load balancer {name} loses the CA certificate with which it verifies its members"
            ));
        }
    }
    warnings
}
