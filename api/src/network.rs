//! Provider `seca.network`: networks and their resources.
//!
//! Strings are kept as the client sent them. The model parses and validates blocks, addresses and ranges.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Reference, Status, StringMap, empty_as_absent};

/// A network performance class.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NetworkSkuSpec {
    /// Bandwidth in Mbit/s, 1..800000.
    #[schemars(range(min = 1, max = 800_000))]
    pub bandwidth: u32,
    /// Packets per second, 1..200000000000.
    #[schemars(range(min = 1, max = 200_000_000_000_u64))]
    pub packets: u64,
}

/// An IPv4 block, an IPv6 block or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
pub struct Cidr {
    /// IPv4 CIDR block. With an all-zero address, the server chooses the block.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "empty_as_absent")]
    #[schemars(length(max = 18))]
    pub ipv4: Option<String>,
    /// IPv6 CIDR block. With an all-zero address, the server chooses the block.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "empty_as_absent")]
    #[schemars(length(max = 43))]
    pub ipv6: Option<String>,
}

/// Desired state of a network.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkSpec {
    /// Primary CIDR block; immutable.
    #[schemars(extend("x-immutable" = true))]
    pub cidr: Cidr,
    /// Additional CIDR blocks, at most 32.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[schemars(length(max = 32))]
    pub additional_cidrs: Option<Vec<Cidr>>,
    /// Default network SKU of the network's NICs; immutable.
    #[reference(NetworkSku, AtPut, fixed)]
    pub sku_ref: Reference,
}

/// Status of a network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Primary CIDR block, as specified or as chosen by the server.
    pub cidr: Cidr,
    /// Additional CIDR blocks.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub additional_cidrs: Option<Vec<Cidr>>,
}

/// Desired state of a subnet.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubnetSpec {
    /// CIDR block, within a block of the network; immutable.
    #[schemars(extend("x-immutable" = true))]
    pub cidr: Cidr,
    /// Route table of the same network.
    #[reference(RouteTable, AtPut)]
    pub route_table_ref: Reference,
    /// Zone of the instances that use the subnet; empty for any zone. Can be changed only while the subnet has no NICs.
    #[schemars(length(max = 32))]
    pub zone: String,
    /// Default network SKU of the subnet's NICs.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[reference(NetworkSku, AtPut)]
    pub sku_ref: Option<Reference>,
}

/// Status of a subnet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SubnetStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// CIDR block, as specified or as chosen by the server.
    pub cidr: Cidr,
    /// The effective route table; absent if it was deleted.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub route_table_ref: Option<Reference>,
}

/// Desired state of a route table.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RouteTableSpec {
    /// The routes, 1..1000.
    #[schemars(length(min = 1, max = 1000))]
    pub routes: Vec<Route>,
}

/// Status of a route table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RouteTableStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Status of each route, in the order of the spec.
    pub routes: Vec<Status>,
}

/// One route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Route {
    /// IPv4 or IPv6 CIDR, 1..43 characters.
    #[schemars(length(min = 1, max = 43))]
    pub destination_cidr_block: String,
    /// Next hop: an internet gateway, a NAT gateway, an instance, or an address within the network.
    #[schemars(extend("x-reference" = ["internet-gateway", "instance", "internet-nat-gateway-instance"]))]
    pub target_ref: Reference,
}

/// Desired state of an internet gateway.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InternetGatewaySpec {
    /// Allows outbound connections only; defaults to false.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub egress_only: Option<bool>,
}

/// Desired state of a NIC.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NicSpec {
    /// Up to 32 addresses in the subnet. With `0.0.0.0` or `::`, the server chooses an address of that family. Defaults to one
    /// address of each family that the subnet has.
    #[schemars(length(max = 32), inner(length(min = 1, max = 39)))]
    pub addresses: Option<Vec<String>>,
    /// The NIC's subnet; immutable.
    #[reference(Subnet, Strong, fixed)]
    pub subnet_ref: Reference,
    /// Public addresses associated with the NIC, up to 16. Each can be associated with only one NIC.
    #[schemars(length(max = 16))]
    #[reference(PublicIp, Strong, exclusive)]
    pub public_ip_refs: Option<Vec<Reference>>,
    /// Security groups, up to 16. Without any, all inbound traffic is denied.
    #[schemars(length(max = 16))]
    #[reference(SecurityGroup, Strong)]
    pub security_group_refs: Option<Vec<Reference>>,
    /// Network SKU; defaults to that of the subnet or network. Can be set only once.
    #[reference(NetworkSku, AtPut, fixed_once_set)]
    pub sku_ref: Option<Reference>,
}

/// Status of a NIC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NicStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Assigned addresses. They are kept as long as the spec requests them.
    pub addresses: Vec<String>,
    /// MAC address, fixed for the lifetime of the NIC.
    pub mac_address: String,
    /// Associated public addresses.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub public_ip_refs: Option<Vec<Reference>>,
}

/// An IP address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum IpVersion {
    /// IPv4.
    #[serde(rename = "IPv4")]
    V4,
    /// IPv6.
    #[serde(rename = "IPv6")]
    V6,
}

impl std::fmt::Display for IpVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            IpVersion::V4 => "IPv4",
            IpVersion::V6 => "IPv6",
        })
    }
}

/// Desired state of a public address.
#[field_rules]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PublicIpSpec {
    /// Address family; immutable.
    #[immutable]
    pub version: IpVersion,
    /// A specific address to allocate. If absent, any free address is allocated for the lifetime of the resource. Can be changed only
    /// while no NIC uses it.
    #[serde(skip_serializing_if = "Option::is_none", default, deserialize_with = "empty_as_absent")]
    #[schemars(length(max = 39))]
    pub address: Option<String>,
}

/// Status of a public address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PublicIpStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// The allocated address, fixed for the lifetime of the resource.
    pub ip_address: String,
    /// The instance of the associated NIC, or the NIC itself if it is not attached.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub attached_to: Option<Reference>,
}

/// Desired state of a security group. Traffic that it does not allow is denied.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecurityGroupSpec {
    /// Inline rules, up to 500.
    #[schemars(length(max = 500))]
    pub rules: Option<Vec<SecurityGroupRuleSpec>>,
    /// Shared rules, up to 500.
    #[schemars(length(max = 500))]
    #[reference(SecurityGroupRule, AtPut)]
    pub rule_refs: Option<Vec<Reference>>,
}

/// Status of a security group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecurityGroupStatus {
    /// State and history.
    #[serde(flatten)]
    pub status: Status,
    /// Status of the inline rules, then of the shared rules; at most 500.
    pub rules: Vec<Status>,
}

/// A rule that allows traffic, either shared or inline in a security group.
#[field_rules]
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecurityGroupRuleSpec {
    /// Direction, relative to the guest.
    pub direction: Direction,
    /// IP version; both when absent.
    pub version: Option<IpVersion>,
    /// Protocol. Defaults to any, or to `tcp+udp` if `ports` is set.
    pub protocol: Option<Protocol>,
    /// Ports; all when absent.
    pub ports: Option<Ports>,
    /// ICMP type and code; all when absent. Requires protocol `icmp`.
    pub icmp: Option<Icmp>,
    /// Peers, up to 32: CIDR blocks, addresses, gateways, instances or security groups. Any peer when absent.
    #[schemars(length(max = 32))]
    #[schemars(extend("x-reference" = ["internet-gateway", "instance", "security-group"]))]
    pub source_ref: Option<Vec<Reference>>,
    /// Annotations; keys of 1..256 characters, values of up to 1024.
    #[serde(default)]
    #[schemars(schema_with = "notes_schema")]
    pub annotations: Option<StringMap>,
}

fn notes_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": ["object", "null"],
        "propertyNames": { "minLength": 1, "maxLength": 256 },
        "additionalProperties": { "type": "string", "maxLength": 1024 },
    })
}

/// The direction in which a connection is initiated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Direction {
    /// Inbound, to the guest.
    Ingress,
    /// Outbound, from the guest.
    Egress,
}

/// The protocol that a rule allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs)]
pub enum Protocol {
    Tcp,
    Udp,
    /// TCP and UDP.
    #[serde(rename = "tcp+udp")]
    TcpAndUdp,
    Icmp,
}

/// The ports of a rule; at least one is required. The integers are wide so that an out-of-range port gets a range error.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Default, JsonSchema)]
pub struct Ports {
    /// First port, 1..65535. Without `to`, only this port.
    #[schemars(range(min = 1, max = 65535))]
    pub from: Option<i64>,
    /// Last port (inclusive), 1..65535. Without `from`, only this port.
    #[schemars(range(min = 1, max = 65535))]
    pub to: Option<i64>,
    /// Up to 100 individual ports.
    #[schemars(length(max = 100), inner(range(min = 1, max = 65535)))]
    pub list: Option<Vec<i64>>,
}

/// An ICMP type and code.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Icmp {
    /// ICMP type, 0..8.
    #[serde(rename = "type")]
    #[schemars(range(min = 0, max = 8))]
    pub kind: i64,
    /// ICMP code, 0..5.
    #[schemars(range(min = 0, max = 5))]
    pub code: i64,
}
