//! NAT gateways: the resource of SECA's extension provider `seca.natgateway`, version `v1beta1`.
//!
//! Rempart adds the status fields `publicAddress`, `networkRef` and `subnetRefs`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status};

/// Desired state of a NAT gateway. The subnets that have a route to it reach the internet from its public address.
#[field_rules]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NatGatewaySpec {
    /// The NIC that places the gateway in a network; immutable. It must have no public IP, and no other user.
    #[reference(Nic, Strong, exclusive, fixed)]
    pub nic_ref: Reference,
    /// The source address of the connections. The gateway serves only its IP version.
    #[reference(PublicIp, Strong, exclusive)]
    pub public_ip_ref: Reference,
    /// The zone whose hosts are preferred; immutable. The subnet of the NIC must serve it.
    #[schemars(length(min = 1, max = 32))]
    #[immutable]
    pub zone: String,
    /// A security group, in addition to those of the NIC. Ingress rules admit the instances, and egress rules allow their destinations.
    /// Without any group, every connection passes.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[reference(SecurityGroup, Strong)]
    pub security_group_ref: Option<Reference>,
}

/// Status of a NAT gateway.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NatGatewayStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The address that external servers see.
    pub public_address: Option<String>,
    /// The network of its NIC.
    pub network_ref: Option<Reference>,
    /// The subnets that have a route to it.
    #[serde(default)]
    pub subnet_refs: Vec<Reference>,
}
