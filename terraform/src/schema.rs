//! Terraform attributes derived from the JSON schemas of the API's types: one mapping for all kinds.
//!
//! ```text
//!   sizeGB, an integer, x-only-grows     ──>  size_gb, a number that cannot be decreased
//!   skuRef, a reference, x-immutable     ──>  sku_ref, a string; changing it replaces the resource
//!   bootVolume, an object                ──>  boot_volume = { ... }
//! ```

use rempart_api::Kind;
use rempart_api::fields::{EXCLUSIVE, IMMUTABLE, ONLY_GROWS, REFERENCE, SECRET, Secrecy};
use serde::Deserialize as _;
use serde_json::{Map, Value as Json, json};

use crate::protocol::nested_type::Nesting;
use crate::protocol::{self, NestedType};
use crate::value::Value;

/// The type of an attribute.
#[derive(Debug, Clone, PartialEq)]
pub enum Type {
    #[allow(missing_docs)]
    Bool,
    #[allow(missing_docs)]
    Number,
    #[allow(missing_docs)]
    Text,
    /// Another resource: its name, path or URN.
    Reference,
    #[allow(missing_docs)]
    List(Box<Type>),
    /// A map of strings.
    Map,
    #[allow(missing_docs)]
    Object(Vec<Attribute>),
}

/// The source of an attribute's value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// The configuration must set it.
    Required,
    /// The configuration may set it.
    Optional,
    /// The configuration may set it; otherwise the provider supplies a default.
    Defaulted,
    /// The server sets it.
    Computed,
}

/// The effect of changing an attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutability {
    /// The resource is updated in place.
    Mutable,
    /// The value can be increased in place, but never decreased.
    OnlyGrows,
    /// The resource is replaced.
    Immutable,
}

/// An attribute of a resource or of a nested object.
#[derive(Debug, Clone, PartialEq)]
pub struct Attribute {
    /// Name in Terraform: `size_gb`.
    pub name: String,
    /// Name in the API: `sizeGB`.
    pub member: String,
    /// Type of the value.
    pub kind: Type,
    /// Source of the value.
    pub presence: Presence,
    /// User-facing description.
    pub description: String,
    /// Whether Terraform hides the value in its output.
    pub sensitive: bool,
    /// Whether the value is kept out of plans and state.
    pub write_only: bool,
    /// Whether the provider, and not Terraform, converts the value to its type; see [`crate::dynamic`].
    pub is_dynamic: bool,
    /// The effect of a change.
    pub mutability: Mutability,
    /// The server's default for an omitted value; null if there is none.
    pub default: Value,
    /// The kinds that this attribute, or one nested in it, can refer to.
    pub targets: Vec<Kind>,
    /// Whether the target of such a reference can have only one user.
    pub exclusive: bool,
}

impl Attribute {
    /// Creates an attribute that has the same name in Terraform and in the API.
    pub fn new(name: &str, kind: Type, presence: Presence, description: &str) -> Attribute {
        Attribute {
            name: name.to_owned(),
            member: name.to_owned(),
            kind,
            presence,
            description: description.to_owned(),
            sensitive: false,
            write_only: false,
            is_dynamic: false,
            mutability: Mutability::Mutable,
            default: Value::Null,
            targets: Vec::new(),
            exclusive: false,
        }
    }

    /// Creates an attribute that is not a member of the API's spec.
    pub fn provider_only(name: &str, kind: Type, presence: Presence, description: &str) -> Attribute {
        Attribute { member: String::new(), ..Attribute::new(name, kind, presence, description) }
    }

    /// Makes a change of the attribute force replacement.
    #[must_use]
    pub fn immutable(self) -> Attribute {
        Attribute { mutability: Mutability::Immutable, ..self }
    }

    /// Returns whether a change forces replacement.
    pub fn is_immutable(&self) -> bool {
        self.mutability == Mutability::Immutable
    }

    /// Returns the kind that this attribute refers to, if the reference prevents the deletion of its target.
    pub fn held_kind(&self) -> Option<Kind> {
        let [kind] = self.targets[..] else { return None };
        // Subnets and security groups have many users, and still cannot be deleted while in use.
        (self.exclusive || matches!(kind, Kind::Subnet | Kind::SecurityGroup)).then_some(kind)
    }

    /// Returns whether "no value" can be written both as null and as an empty list or map. Terraform distinguishes the two; marking
    /// the attribute as computed lets the provider keep the form in the state.
    pub fn has_two_nothings(&self) -> bool {
        self.presence == Presence::Optional && matches!(self.kind, Type::List(_) | Type::Map)
    }

    /// Converts the attribute to its protocol message.
    pub fn to_protocol(&self) -> protocol::Attribute {
        let nested = match &self.kind {
            _ if self.is_dynamic => None,
            Type::Object(attributes) => Some((attributes, Nesting::Single)),
            Type::List(item) => match &**item {
                Type::Object(attributes) => Some((attributes, Nesting::List)),
                _ => None,
            },
            _ => None,
        };
        let kind = if self.is_dynamic { json!("dynamic") } else { self.kind.to_json() };
        protocol::Attribute {
            name: self.name.clone(),
            r#type: if nested.is_some() { Vec::new() } else { kind.to_string().into_bytes() },
            nested_type: nested.map(|(attributes, nesting)| NestedType {
                attributes: attributes.iter().map(Attribute::to_protocol).collect(),
                nesting: nesting.into(),
            }),
            description: self.description.clone(),
            required: self.presence == Presence::Required,
            optional: matches!(self.presence, Presence::Optional | Presence::Defaulted),
            computed: matches!(self.presence, Presence::Defaulted | Presence::Computed)
                || self.has_two_nothings()
                // A null of one type may then stand for that of another.
                || self.is_dynamic && self.presence != Presence::Required,
            sensitive: self.sensitive,
            write_only: self.write_only,
            description_kind: protocol::StringKind::Markdown.into(),
        }
    }
}

impl Type {
    /// Returns the attributes of an object, or of the objects in a list.
    pub fn nested(&self) -> &[Attribute] {
        match self {
            Type::Object(attributes) => attributes,
            Type::List(item) => item.nested(),
            _ => &[],
        }
    }

    /// Returns Terraform's JSON encoding of the type.
    pub fn to_json(&self) -> Json {
        match self {
            Type::Bool => json!("bool"),
            Type::Number => json!("number"),
            Type::Text | Type::Reference => json!("string"),
            Type::List(item) => json!(["list", item.to_json()]),
            Type::Map => json!(["map", "string"]),
            Type::Object(attributes) => {
                let members = attributes.iter().map(|one| (one.name.clone(), one.kind.to_json()));
                json!(["object", members.collect::<Map<_, _>>()])
            }
        }
    }
}

/// Derives the attributes of an API object from its JSON schema.
pub fn attributes_of(schema: &schemars::Schema) -> Vec<Attribute> {
    let root = schema.as_value();
    attributes(root, root)
}

/// Resolves `$ref`s, and unwraps a nullable schema to its non-null alternative.
fn resolve_schema<'a>(schema: &'a Json, root: &'a Json) -> &'a Json {
    if let Some(reference) = schema["$ref"].as_str() {
        let target = reference.strip_prefix('#').and_then(|pointer| root.pointer(pointer));
        return target.map_or(schema, |target| resolve_schema(target, root));
    }
    let either = schema["anyOf"].as_array().into_iter().flatten();
    let mut values = either.filter(|one| one["type"] != "null");
    match (values.next(), values.next()) {
        (Some(one), None) => resolve_schema(one, root),
        _ => schema,
    }
}

fn attributes(schema: &Json, root: &Json) -> Vec<Attribute> {
    let schema = resolve_schema(schema, root);
    let required: Vec<&str> =
        schema["required"].as_array().into_iter().flatten().filter_map(Json::as_str).collect();
    let members = schema["properties"].as_object().into_iter().flatten();
    let attribute = |(member, schema): (&String, &Json)| {
        let presence =
            if required.contains(&member.as_str()) { Presence::Required } else { Presence::Optional };
        let own = schema["description"].as_str();
        let description =
            own.or_else(|| resolve_schema(schema, root)["description"].as_str()).unwrap_or_default();
        let description = description.replace("[`", "`").replace("`]", "`");
        let kind = kind_of(schema, root)?;
        // A URL is as sensitive as the value that the configuration gives it.
        let sensitive =
            Secrecy::deserialize(&schema[SECRET]).is_ok_and(|secrecy| secrecy != Secrecy::CapabilityUrl);
        let mutability = if schema[IMMUTABLE] == true {
            Mutability::Immutable
        } else if schema[ONLY_GROWS] == true {
            Mutability::OnlyGrows
        } else {
            Mutability::Mutable
        };
        let targets = Vec::<Kind>::deserialize(&schema[REFERENCE])
            .unwrap_or_else(|_| kind.nested().iter().flat_map(|one| one.targets.clone()).collect());
        let exclusive = schema[EXCLUSIVE] == true || kind.nested().iter().any(|one| one.exclusive);
        let default = Value::from(schema["default"].clone());
        let base = Attribute::new(&snake_case(member), kind, presence, &description);
        Some(Attribute { member: member.clone(), sensitive, mutability, default, targets, exclusive, ..base })
    };
    members.filter_map(attribute).collect()
}

/// Returns the type for a schema, or `None` if a configuration cannot express it.
fn kind_of(schema: &Json, root: &Json) -> Option<Type> {
    let schema = resolve_schema(schema, root);
    // Only a reference can be either a string or an object.
    if schema["anyOf"].is_array() {
        return Some(Type::Reference);
    }
    if schema["enum"].is_array() || schema["oneOf"].is_array() || schema["const"].is_string() {
        return Some(Type::Text);
    }
    let name = match &schema["type"] {
        Json::Array(names) => names.iter().filter_map(Json::as_str).find(|name| *name != "null")?,
        name => name.as_str()?,
    };
    Some(match name {
        "boolean" => Type::Bool,
        "integer" | "number" => Type::Number,
        "string" => Type::Text,
        "array" => Type::List(Box::new(kind_of(&schema["items"], root)?)),
        "object" if schema["properties"].is_object() => Type::Object(attributes(schema, root)),
        "object" if schema["additionalProperties"]["type"] == "string" => Type::Map,
        _ => return None,
    })
}

/// Converts to snake case: `sizeGB` to `size_gb`, `vCPU` to `vcpu`.
fn snake_case(member: &str) -> String {
    let mut name = String::new();
    let mut before = None::<char>;
    for one in member.chars() {
        if one.is_uppercase() && name.len() > 1 && before.is_some_and(|before| !before.is_uppercase()) {
            name.push('_');
        }
        name.extend(one.to_lowercase());
        before = Some(one);
    }
    name
}

#[cfg(test)]
mod tests {
    use rempart_api::compute::InstanceSpec;
    use rempart_api::network::SecurityGroupSpec;
    use schemars::schema_for;

    use super::*;

    #[test]
    fn attribute_names_are_snake_case() {
        for (member, name) in
            [("sizeGB", "size_gb"), ("vCPU", "vcpu"), ("publicIpRefs", "public_ip_refs"), ("ipv4", "ipv4")]
        {
            assert_eq!(snake_case(member), name);
        }
    }

    #[test]
    fn types_are_derived_from_the_schemas() {
        let attributes = attributes_of(&schema_for!(InstanceSpec));
        let find =
            |name: &str| attributes.iter().find(|one| one.name == name).unwrap_or_else(|| panic!("{name}"));
        assert_eq!((&find("sku_ref").kind, find("sku_ref").presence), (&Type::Reference, Presence::Required));
        assert!(find("zone").is_immutable() && !find("boot_volume").is_immutable());
        assert_eq!(find("ssh_keys").kind, Type::List(Box::new(Type::Text)));
        assert_eq!(find("primary_nic_ref").kind, Type::Reference);
        assert!(find("user_data").sensitive && find("user_data").presence == Presence::Optional);
        let Type::Object(volume) = &find("boot_volume").kind else { panic!("an object") };
        let volume: Vec<_> = volume.iter().map(|one| (one.name.as_str(), &one.kind)).collect();
        assert_eq!(volume, [("device_ref", &Type::Reference), ("type", &Type::Text)]);
        let group = attributes_of(&schema_for!(SecurityGroupSpec));
        let rules = group.iter().find(|one| one.name == "rules").expect("rules");
        let json = rules.kind.to_json().to_string();
        for part in [
            r#""ports":["object",{"from":"number","list":["list","number"]"#,
            r#""annotations":["map","string"]"#,
        ] {
            assert!(json.contains(part), "{part}: {json}");
        }
    }
}
