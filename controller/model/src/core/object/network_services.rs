//! The stored fields of NAT gateways, of load balancers and of their certificates.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};

use super::{Detail, Object};

/// Internal state of a NAT gateway that has a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NatGatewayDetail {
    /// The network of its NIC, which may be deleted in the same entry as the gateway.
    pub network: Urn,
    /// The host that translates its connections.
    pub host: String,
}

/// Internal state of a load balancer that is public or has a proxy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BalancerDetail {
    /// The network of its NIC, which may be deleted in the same entry as the balancer.
    pub network: Urn,
    /// The hosts that have its front, the holder first.
    pub hosts: Vec<String>,
    /// The state of its proxy on each of these hosts that has reported one. A former host on which it has failed stays until the next PUT,
    /// so that it is not chosen again.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub proxies: BTreeMap<String, ProxyState>,
    /// The host whose proxy has the upper half of the source ports. A proxy keeps its half for as long as it exists.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub upper_ports: Option<String>,
    /// The certificates that ports have lost while they await another.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub retained: Vec<RetainedCertificate>,
}

/// A copy of a certificate that ports no longer list. It outlives the resource, which Terraform deletes in the same run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedCertificate {
    /// The ports that may still need it.
    pub ports: BTreeSet<u32>,
    /// The chain and its key.
    pub certificate: ServedCertificate,
}

/// A certificate as a proxy serves it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServedCertificate {
    /// The resource, under whose name the key is sealed.
    pub urn: Urn,
    /// The certificate and its intermediate certificates, in PEM format.
    pub chain: String,
    /// The sealed private key.
    pub sealed_key: String,
}

/// The state of a balancer's proxy on one host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProxyState {
    /// The proxy does not start, or does not accept its configuration.
    Failed,
    /// The proxy serves its ports.
    Serving,
    /// The proxy also answers the challenges of a certificate authority.
    ServingChallenges,
}

/// Internal state of an automatic certificate.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateDetail {
    /// The result of the last successful order, which is served until another succeeds.
    pub issued: Option<IssuedCertificate>,
    /// Present if the last order has failed.
    pub failure: Option<OrderFailure>,
    /// The challenges of the latest order by the cloud's shared account, unless it has succeeded.
    pub challenges: Option<OrderChallenges>,
}

/// The HTTP challenges of one order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrderChallenges {
    /// The token for each domain.
    pub tokens: BTreeMap<String, String>,
    /// The time from which proxies no longer answer them.
    pub expires_at: Timestamp,
}

/// A certificate from a certificate authority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IssuedCertificate {
    /// The domains that the spec had at the time of the order.
    pub domains: Vec<String>,
    /// The certificate and its intermediate certificates, in PEM format.
    pub chain: String,
    /// The private key in PEM format, sealed like an uploaded one.
    pub sealed_key: String,
    /// The time from which it is due for renewal.
    pub renew_at: Timestamp,
}

/// The failure of a certificate's latest order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrderFailure {
    /// The cause and the next step, for the tenant.
    pub message: String,
    /// The time of the failure.
    pub at: Timestamp,
    /// The number of failures since the last success or PUT.
    pub count: u32,
    /// The time before which the authority's limits allow no order for the same domains.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub not_before: Option<Timestamp>,
}

impl Object {
    /// Returns the hosts of a network service, the holder first; empty for any other object.
    pub(crate) fn service_hosts(&self) -> &[String] {
        match &self.detail {
            Detail::LoadBalancer(detail) => &detail.hosts,
            Detail::NatGateway(detail) => std::slice::from_ref(&detail.host),
            _ => &[],
        }
    }
}
