//! The Terraform resource and data source for each kind of the API.
//!
//! Both are derived from the API's table of kinds. A new kind needs code here only to expose status fields.

use std::sync::LazyLock;

use rempart_api::object_storage::SECRET_KEY;
use rempart_api::{Kind, KindInfo, Scope, Verbs};
use schemars::{Schema, schema_for};

use crate::schema::{Attribute, Presence, Type, attributes_of};
use crate::{extra_attributes, protocol};

/// The Terraform resource type of a kind.
#[derive(Debug)]
pub struct Resource {
    /// The API kind.
    pub kind: Kind,
    /// Terraform type name, such as `rempart_instance`.
    pub type_name: String,
    /// Identifying attributes, in URN order: `tenant`, `workspace` and `network` where the kind has them, then `name`.
    pub identity: Vec<Attribute>,
    /// Attributes of the spec.
    pub spec: Vec<Attribute>,
    /// Computed attributes, each mapped to a member of the status.
    pub outputs: Vec<Attribute>,
}

/// The resource types of all kinds except migrations, which are single operations and have no state to maintain,
/// models, whose files the provider cannot upload, and users, whose invitations do not belong in a state file.
pub static RESOURCES: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    Kind::table()
        .iter()
        .filter(|info| !matches!(info.kind, Kind::Migration | Kind::Model | Kind::User))
        .map(Resource::from_info)
        .collect()
});

/// Operations with a configurable timeout, written as `30s`, `10m` or `1h`.
pub const TIMEOUTS: [&str; 3] = ["create", "update", "delete"];

/// Mutable attributes, each with a read-only attribute that can change with it.
pub const DERIVED: [(&str, &str); 4] =
    [("certificate", "url"), ("domains", "url"), ("public_ip", "url"), ("public_ip", "public_address")];

/// Mutable attributes that can hold a placeholder, each with the read-only attribute that has the assigned value.
pub const ASSIGNED: [(&str, &str); 3] = [
    ("additional_cidrs", "assigned_additional_cidrs"),
    ("addresses", "assigned_addresses"),
    ("address", "ip_address"),
];

macro_rules! define_spec_of {
    ($($kind:ident($spec:ty)),+) => {
        fn spec_of(kind: Kind) -> Schema {
            match kind { $(Kind::$kind => schema_for!($spec)),+ }
        }
    };
}

rempart_api::with_spec_types!(define_spec_of);

/// Returns the status fields that configurations can use: those that are stable once set.
fn outputs_of(kind: Kind) -> Vec<Attribute> {
    let texts = Type::List(Box::new(Type::Text));
    let block = |family, description| Attribute::new(family, Type::Text, Presence::Computed, description);
    let cidr = Type::Object(vec![block("ipv4", "IPv4 CIDR."), block("ipv6", "IPv6 CIDR.")]);
    let assigned = ("assigned_cidr", "cidr", cidr.clone(), "`cidr`, with the blocks that the server chose.");
    let outputs: &[(&str, &str, Type, &str)] = match kind {
        Kind::Network => &[
            assigned,
            (
                "assigned_additional_cidrs",
                "additionalCidrs",
                Type::List(Box::new(cidr)),
                "`additional_cidrs`, with the blocks that the server chose.",
            ),
        ],
        Kind::Subnet => &[assigned],
        Kind::Nic => &[
            ("assigned_addresses", "addresses", texts, "Assigned addresses."),
            ("mac_address", "macAddress", Type::Text, "MAC address."),
        ],
        Kind::LoadBalancer => &[("addresses", "addresses", texts, "The addresses that clients connect to.")],
        Kind::PublicIp => &[("ip_address", "ipAddress", Type::Text, "The allocated address.")],
        Kind::Image => &[("size_mb", "sizeMB", Type::Number, "Size of the image's disk in MB.")],
        Kind::ModelEndpoint => &[
            ("url", "url", Type::Text, "Base URL for OpenAI clients."),
            ("address", "address", Type::Text, "Address in the endpoint's network."),
            ("public_address", "publicAddress", Type::Text, "Public address, if it has one."),
        ],
        Kind::ObjectStorageAccount => &[
            ("access_key", "accessKey", Type::Text, "The newest access key."),
            ("secret_key", SECRET_KEY, Type::Text, "Its secret, if the caller may change the account."),
            ("canonical_user_id", "canonicalUserId", Type::Text, "The account's ID in access control lists."),
            ("endpoint", "endpoint", Type::Text, "The URL of S3."),
            ("public_url", "publicUrl", Type::Text, "The URL below which others find its buckets."),
            ("region", "region", Type::Text, "The region that S3 clients name."),
            (
                "ca_certificate",
                "caCertificate",
                Type::Text,
                "The endpoint's certificate authority, if it is a private one.",
            ),
        ],
        Kind::SshKey => {
            &[("fingerprint", "fingerprint", Type::Text, "Fingerprint of the key: `SHA256:...`.")]
        }
        _ => &[],
    };
    let output = |(name, member, kind, description): &(&str, &str, Type, &str)| Attribute {
        member: (*member).to_owned(),
        sensitive: *member == SECRET_KEY,
        ..Attribute::new(name, kind.clone(), Presence::Computed, description)
    };
    outputs.iter().map(output).collect()
}

impl Resource {
    fn from_info(info: &KindInfo) -> Resource {
        let word = match info.kind {
            // Named after its collection.
            Kind::RouteTable => "route_table".to_owned(),
            _ => info.name.replace('-', "_"),
        };
        let mut identity = Vec::new();
        for (scope, name, presence, description) in [
            (
                Scope::Tenant,
                "tenant",
                Presence::Defaulted,
                "Tenant of the resource. Defaults to the provider's tenant.",
            ),
            (
                Scope::Workspace,
                "workspace",
                Presence::Defaulted,
                "Workspace of the resource. Defaults to the provider's workspace.",
            ),
            (Scope::Network, "network", Presence::Required, "Network of the resource."),
        ] {
            if info.scope >= scope {
                identity.push(Attribute::new(name, Type::Text, presence, description).immutable());
            }
        }
        let description = "Name, unique within its collection.";
        identity.push(Attribute::new("name", Type::Text, Presence::Required, description).immutable());
        let mut spec = attributes_of(&spec_of(info.kind));
        for attribute in &mut spec {
            // A rule's spec has its own labels and annotations, besides those of every resource.
            if ["labels", "annotations"].contains(&attribute.name.as_str()) {
                attribute.name = format!("spec_{}", attribute.name);
            }
            let omission_allows_all = matches!(
                info.kind,
                Kind::SecurityGroup
                    | Kind::SecurityGroupRule
                    | Kind::RoleAssignment
                    | Kind::Tenant
                    | Kind::WorkspaceQuota
            );
            attribute.is_dynamic = omission_allows_all && !attribute.kind.nested().is_empty();
            // The server returns its default, so the plan must contain it too.
            if !attribute.default.is_empty() {
                attribute.presence = Presence::Defaulted;
            }
        }
        extra_attributes::add_to(info.kind, &mut spec);
        Resource {
            kind: info.kind,
            type_name: format!("rempart_{word}"),
            identity,
            spec,
            outputs: outputs_of(info.kind),
        }
    }

    /// Looks up a resource type by its Terraform name.
    ///
    /// # Errors
    /// When there is no such type.
    pub fn by_type_name(type_name: &str) -> Result<&'static Resource, String> {
        let found = RESOURCES.iter().find(|resource| resource.type_name == type_name);
        found.ok_or_else(|| format!("unknown resource type {type_name}"))
    }

    /// Returns whether this is a managed resource, rather than only a data source.
    pub fn is_managed(&self) -> bool {
        self.kind.info().verbs == Verbs::All || self.is_sku()
    }

    /// Returns whether this is a SKU, which operators write in the shared tenant and tenants only read.
    pub fn is_sku(&self) -> bool {
        matches!(self.kind, Kind::InstanceSku | Kind::StorageSku | Kind::NetworkSku)
    }

    /// Returns all attributes of the resource.
    pub fn attributes(&self) -> Vec<Attribute> {
        let computed =
            |name: &str, description: &str| Attribute::new(name, Type::Text, Presence::Computed, description);
        let notes =
            |name: &str, description: &str| Attribute::new(name, Type::Map, Presence::Optional, description);
        let mut all = vec![computed("id", "URN of the resource, by which other resources refer to it.")];
        all.push(computed(
            "created_at",
            "Creation time, which distinguishes it from a later resource with the same name.",
        ));
        all.extend(self.identity.iter().cloned());
        all.push(notes("labels", "Labels."));
        all.push(notes("annotations", "Annotations."));
        all.push(notes(
            "extensions",
            "Settings that SECA does not define, such as the source snapshot of a volume.",
        ));
        all.extend(self.spec.iter().cloned());
        all.extend(self.outputs.iter().cloned());
        // Hosts have no `state`: an offline host must not look as if it were still being created.
        if self.kind.info().has_status && self.kind != Kind::Host {
            all.push(computed("state", "State of the resource; `active` once it matches the configuration."));
        }
        if self.is_managed() {
            let each = |name: &&str| {
                Attribute::new(
                    name,
                    Type::Text,
                    Presence::Optional,
                    "A duration such as `30s`, `10m` or `1h`. Defaults to 20 minutes.",
                )
            };
            let timeouts = Type::Object(TIMEOUTS.iter().map(each).collect());
            all.push(Attribute::new("timeouts", timeouts, Presence::Optional, "Timeouts of the operations."));
        }
        all
    }

    /// Returns the attributes of the data source. All are computed, except those that select the resource.
    pub fn data_attributes(&self) -> Vec<Attribute> {
        let mut all = self.attributes();
        all.retain(|one| one.name != "timeouts" && !extra_attributes::is_config_only(one));
        for attribute in &mut all {
            let is_identity = self.identity.iter().any(|candidate| candidate.name == attribute.name);
            attribute.presence = match attribute.presence {
                Presence::Required if is_identity && attribute.name != "name" => Presence::Required,
                _ if is_identity => Presence::Defaulted,
                _ => Presence::Computed,
            };
            attribute.is_dynamic = false;
            mark_computed(&mut attribute.kind);
        }
        let selector = "Label selector to use instead of a name, such as `os=debian,env!=test`.";
        all.push(Attribute::new("selector", Type::Text, Presence::Optional, selector));
        let newest = "Selects the most recently created match. Otherwise, multiple matches are an error.";
        all.push(Attribute::new("newest", Type::Bool, Presence::Optional, newest));
        all
    }
}

fn mark_computed(kind: &mut Type) {
    match kind {
        Type::Object(attributes) => attributes.iter_mut().for_each(|one| {
            one.presence = Presence::Computed;
            mark_computed(&mut one.kind);
        }),
        Type::List(item) => mark_computed(item),
        _ => {}
    }
}

/// Builds a protocol schema from `attributes`.
pub fn schema(attributes: &[Attribute], description: &str) -> protocol::Schema {
    let attributes = attributes.iter().map(Attribute::to_protocol).collect();
    let block = protocol::Block {
        version: 0,
        attributes,
        description: description.to_owned(),
        description_kind: protocol::StringKind::Markdown.into(),
    };
    protocol::Schema { version: 0, block: Some(block) }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;
    use crate::schema::Mutability;

    /// A released attribute that starts to force replacement would destroy users' resources.
    #[test]
    fn released_attributes_keep_their_mutability() {
        let released = include_str!("../../tests/released/interfaces/terraform.txt");
        let mut marked = String::new();
        for resource in RESOURCES.iter() {
            for one in resource.identity.iter().chain(&resource.spec) {
                let mutability = match one.mutability {
                    Mutability::Mutable => continue,
                    Mutability::OnlyGrows => "only grows",
                    Mutability::Immutable => "immutable",
                };
                let (type_name, name) = (&resource.type_name, &one.name);
                if released.contains(&format!(" {type_name}.{name}: ")) {
                    let _ = writeln!(marked, "{type_name} {name} {mutability}");
                }
            }
        }
        assert_eq!(marked, include_str!("../../tests/released/interfaces/terraform-replacement.txt"));
    }

    #[test]
    fn attribute_names_are_unique_and_not_reserved() {
        let own = ["count", "for_each", "provider", "depends_on", "lifecycle", "connection", "provisioner"];
        for resource in RESOURCES.iter() {
            for attributes in [resource.attributes(), resource.data_attributes()] {
                let mut names: Vec<_> = attributes.iter().map(|one| one.name.as_str()).collect();
                assert!(!names.iter().any(|name| own.contains(name)), "{}: {names:?}", resource.type_name);
                let count = names.len();
                names.sort_unstable();
                names.dedup();
                assert_eq!(names.len(), count, "{}: {names:?}", resource.type_name);
            }
        }
    }
}
