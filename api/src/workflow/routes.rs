//! The request bodies of the workflows `create-nat-gateway` and `edit-routes`. Resources are given by name.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Request body of `create-nat-gateway`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct CreateNatGateway {
    /// Name of the network; defaults to `default`.
    pub network: Option<String>,
    /// Names of the subnets whose default route is to lead to the gateway; defaults to the network's only subnet. With an empty list,
    /// no route is changed.
    #[schemars(length(max = 100))]
    pub subnets: Option<Vec<String>>,
    /// Name of an unattached public IP. By default, an IPv4 address is allocated, and later released with the gateway.
    pub public_ip: Option<String>,
    /// Name of the security group that filters the connections.
    pub security_group: Option<String>,
    /// The zone; defaults to that of the first subnet, or else to the region's first.
    pub zone: Option<String>,
}

/// Request body of `edit-routes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct EditRoutes {
    /// Name of the route table; defaults to the network's only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// Destinations whose routes are removed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub remove: Vec<String>,
    /// Routes to add afterwards. A destination that has a route to another target is refused, unless it is also in `remove`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100))]
    pub add: Vec<NewRoute>,
}

/// A route for `edit-routes`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NewRoute {
    /// A CIDR block, or a single address.
    pub destination: String,
    /// The name of an instance, NAT gateway or internet gateway, an address in the network, or a reference such as `instances/NAME`.
    pub via: String,
}
