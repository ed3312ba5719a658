//! Attributes that are declared as dynamic, so that the provider sees their misspelt keys.
//!
//! Terraform converts a value to its declared type, and drops unknown keys of objects in silence. An omitted part of a firewall rule,
//! a scope or a quota allows everything, so the provider converts those itself.
//! The rest of the provider sees only converted values.
//!
//! Invariant: a value that goes back unchanged keeps the type in which Terraform sent it. Terraform requires that of a plan.

use rempart_api::fields::nearest;
use rmpv::Value as Packed;
use serde_json::Value as Json;

use crate::diagnostics::{at, error};
use crate::kinds::Resource;
use crate::protocol::{Diagnostic, DynamicValue};
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value, pack, read_packed, unpack, write_packed};

/// Decodes and encodes the objects of one request about a resource.
#[derive(Debug)]
pub struct Codec {
    resource: &'static Resource,
    /// The name, converted value and encoding of each dynamic attribute that was decoded, in that order.
    received: Vec<(&'static str, Value, Packed)>,
    /// The errors in those values.
    pub faults: Vec<Diagnostic>,
}

impl Codec {
    /// Creates a codec for one request.
    pub fn new(resource: &'static Resource) -> Codec {
        Codec { resource, received: Vec::new(), faults: Vec::new() }
    }

    fn dynamic_attributes(&self) -> impl Iterator<Item = &'static Attribute> + use<> {
        self.resource.spec.iter().filter(|attribute| attribute.is_dynamic)
    }

    /// Decodes a configuration, a plan or a state. If several have the same value, the first one's type is the one that is kept.
    ///
    /// # Errors
    /// When the encoding is invalid.
    pub fn decode(&mut self, value: Option<&DynamicValue>) -> Result<Option<Object>, String> {
        self.decode_packed(read_packed(value)?)
    }

    /// Decodes a stored state. It has each dynamic value beside its type, unless a provider up to 0.5.0 wrote it.
    ///
    /// # Errors
    /// When a value cannot be represented.
    pub fn decode_stored(&mut self, stored: Json) -> Result<Object, String> {
        let Json::Object(members) = stored else { return Ok(Object::new()) };
        let packed = members.into_iter().map(|(name, value)| {
            let is_dynamic = self.dynamic_attributes().any(|attribute| attribute.name == name);
            let packed = match (value.get("type"), value.get("value")) {
                (Some(kind), Some(inner)) if is_dynamic => with_type(kind, inner.clone().into()),
                _ => pack(value.into()),
            };
            (Packed::from(name), packed)
        });
        Ok(self.decode_packed(Packed::Map(packed.collect()))?.unwrap_or_default())
    }

    fn decode_packed(&mut self, packed: Packed) -> Result<Option<Object>, String> {
        let Some(mut object) = unpack(packed.clone())?.object() else { return Ok(None) };
        for attribute in self.dynamic_attributes() {
            let name = attribute.name.as_str();
            let Some(value) = object.get_mut(name) else { continue };
            let mut faults = Vec::new();
            *value = convert(&attribute.kind, std::mem::take(value), name, &mut faults);
            self.faults.extend(faults.into_iter().map(|fault| at(name, fault)));
            let encoded = &packed[name];
            if encoded.is_nil() || encoded[0].is_bin() {
                self.received.push((name, value.clone(), encoded.clone()));
            }
        }
        Ok(Some(object))
    }

    /// Encodes a plan or a state.
    pub fn encode(&self, object: Option<Object>) -> Option<DynamicValue> {
        let Some(object) = object else { return Value::Null.write() };
        let members = object.into_iter().map(|(name, value)| {
            let received = self.received.iter().find(|(own, known, _)| *own == name && *known == value);
            let packed = match (received, self.dynamic_attributes().find(|attribute| attribute.name == name))
            {
                (Some((.., encoded)), _) => encoded.clone(),
                (None, Some(attribute)) if !matches!(value, Value::Null | Value::Unknown) => {
                    with_type(&attribute.kind.to_json(), value)
                }
                _ => pack(value),
            };
            (Packed::from(name), packed)
        });
        write_packed(&Packed::Map(members.collect()))
    }
}

fn with_type(kind: &Json, value: Value) -> Packed {
    Packed::Array(vec![Packed::Binary(kind.to_string().into_bytes()), pack(value)])
}

/// Converts the value at `place` to `kind` as Terraform would, but adds an error for each unknown key.
fn convert(kind: &Type, value: Value, place: &str, faults: &mut Vec<Diagnostic>) -> Value {
    match (kind, value) {
        (_, value @ (Value::Null | Value::Unknown))
        | (Type::Bool, value @ Value::Bool(_))
        | (Type::Number, value @ Value::Number(_))
        | (Type::Text | Type::Reference, value @ Value::Text(_)) => value,
        (Type::Text | Type::Reference, Value::Number(number)) => Value::Text(number.to_string()),
        (Type::Text | Type::Reference, Value::Bool(bool)) => Value::Text(bool.to_string()),
        (Type::Number, Value::Text(text)) if text.parse::<serde_json::Number>().is_ok() => {
            text.parse().map_or(Value::Null, Value::Number)
        }
        (Type::List(item), Value::List(items)) => {
            let convert_item = |(index, value)| convert(item, value, &format!("{place}[{index}]"), faults);
            Value::List(items.into_iter().enumerate().map(convert_item).collect())
        }
        (Type::Map, Value::Object(entries)) => {
            let convert_entry = |(key, value)| {
                let value = convert(&Type::Text, value, &format!("{place}.{key}"), faults);
                (key, value)
            };
            Value::Object(entries.into_iter().map(convert_entry).collect())
        }
        (Type::Object(attributes), Value::Object(members)) => {
            convert_object(attributes, members, place, faults)
        }
        (kind, _) => {
            let expected = match kind {
                Type::Bool => "true or false",
                Type::Number => "a number",
                Type::Text | Type::Reference => "a string",
                Type::List(_) => "a list, in [ ]",
                Type::Map | Type::Object(_) => "an object, in { }",
            };
            faults.push(error(format!("Invalid value for {place}"), format!("It must be {expected}.")));
            Value::Null
        }
    }
}

fn convert_object(
    attributes: &[Attribute],
    mut members: Object,
    place: &str,
    faults: &mut Vec<Diagnostic>,
) -> Value {
    let mut converted = Object::new();
    for Attribute { name, kind, presence, .. } in attributes {
        let value = members.remove(name).unwrap_or_default();
        if *presence == Presence::Required && value == Value::Null {
            faults.push(error(format!("Missing key {name} in {place}"), "It is required."));
        }
        converted.insert(name.clone(), convert(kind, value, &format!("{place}.{name}"), faults));
    }
    let names = || attributes.iter().map(|attribute| attribute.name.as_str());
    for (key, _) in members.iter().filter(|(_, value)| **value != Value::Null) {
        let suggestion =
            nearest(key, names()).map(|name| format!("Did you mean {name}? ")).unwrap_or_default();
        let detail = format!("{suggestion}The keys are: {}.", Vec::from_iter(names()).join(", "));
        faults.push(error(format!("Unknown key {key} in {place}"), detail));
    }
    Value::Object(converted)
}
