//! The stored fields of NAT gateways, of load balancers and of their certificates.

use std::collections::BTreeMap;

use rempart_api::{Timestamp, Urn};
use serde::{Deserialize, Serialize};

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
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateDetail {
    /// The result of the last successful order, which is served until another succeeds.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub issued: Option<IssuedCertificate>,
    /// Present if the last order has failed.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub failure: Option<OrderFailure>,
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
}
