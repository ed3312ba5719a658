//! Terraform values: JSON values, plus unknown.

use std::collections::BTreeMap;

use rmpv::Value as Packed;
use serde_json::{Number, Value as Json};

use crate::protocol::DynamicValue;

/// A Terraform value. An object has every attribute of its type, null if unset.
#[derive(Debug, Clone, PartialEq, Default)]
pub enum Value {
    /// Known only after its dependencies have been applied.
    Unknown,
    #[default]
    #[allow(missing_docs)]
    Null,
    #[allow(missing_docs)]
    Bool(bool),
    #[allow(missing_docs)]
    Number(Number),
    #[allow(missing_docs)]
    Text(String),
    #[allow(missing_docs)]
    List(Vec<Value>),
    /// Objects and maps.
    Object(Object),
}

/// Attributes by name.
pub type Object = BTreeMap<String, Value>;

impl Value {
    /// Decodes a protocol value; an absent one is null.
    ///
    /// # Errors
    /// When the encoding is invalid.
    pub fn read(value: Option<&DynamicValue>) -> Result<Value, String> {
        unpack(read_packed(value)?)
    }

    /// Encodes the value for the protocol.
    pub fn write(self) -> Option<DynamicValue> {
        write_packed(&pack(self))
    }

    /// Returns the string, if the value is one.
    pub fn text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the attributes, if the value is an object.
    pub fn object(self) -> Option<Object> {
        match self {
            Value::Object(object) => Some(object),
            _ => None,
        }
    }

    /// Returns whether the value contains no unknowns.
    pub fn is_known(&self) -> bool {
        match self {
            Value::Unknown => false,
            Value::List(items) => items.iter().all(Value::is_known),
            Value::Object(members) => members.values().all(Value::is_known),
            _ => true,
        }
    }

    /// Returns whether the value is null or equivalent to it: false or empty.
    pub fn is_empty(&self) -> bool {
        match self {
            Value::Null | Value::Bool(false) => true,
            Value::Text(text) => text.is_empty(),
            Value::List(items) => items.is_empty(),
            Value::Object(members) => members.values().all(Value::is_empty),
            Value::Unknown | Value::Bool(true) | Value::Number(_) => false,
        }
    }
}

/// Parses JSON.
///
/// # Errors
/// When `text` is not valid JSON.
pub fn json(text: &[u8]) -> Result<Json, String> {
    serde_json::from_slice(text).map_err(|error| format!("Terraform sent invalid JSON: {error}"))
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.to_owned())
    }
}

impl From<Json> for Value {
    fn from(json: Json) -> Value {
        match json {
            Json::Null => Value::Null,
            Json::Bool(bool) => Value::Bool(bool),
            Json::Number(number) => Value::Number(number),
            Json::String(text) => Value::Text(text),
            Json::Array(items) => Value::List(items.into_iter().map(Value::from).collect()),
            Json::Object(members) => {
                Value::Object(members.into_iter().map(|(name, value)| (name, value.into())).collect())
            }
        }
    }
}

pub(crate) fn read_packed(value: Option<&DynamicValue>) -> Result<Packed, String> {
    let Some(value) = value else { return Ok(Packed::Nil) };
    if value.msgpack.is_empty() {
        let json = if value.json.is_empty() { Json::Null } else { json(&value.json)? };
        return Ok(pack(json.into()));
    }
    let packed = rmpv::decode::read_value(&mut &value.msgpack[..]);
    packed.map_err(|error| format!("Terraform sent an invalid value: {error}"))
}

pub(crate) fn write_packed(packed: &Packed) -> Option<DynamicValue> {
    let mut msgpack = Vec::new();
    // Writing to a `Vec` cannot fail.
    let _ = rmpv::encode::write_value(&mut msgpack, packed);
    Some(DynamicValue { msgpack, json: Vec::new() })
}

pub(crate) fn unpack(packed: Packed) -> Result<Value, String> {
    let unsupported =
        |unknown: &Packed| format!("Terraform sent a value whose type is not known here: {unknown}");
    Ok(match packed {
        Packed::Nil => Value::Null,
        Packed::Boolean(bool) => Value::Bool(bool),
        Packed::Integer(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => Value::Number(number.into()),
            (_, Some(number)) => Value::Number(number.into()),
            _ => return Err(unsupported(&Packed::Integer(number))),
        },
        Packed::F32(number) => float(f64::from(number)),
        Packed::F64(number) => float(number),
        Packed::String(text) => {
            Value::Text(text.into_str().ok_or("Terraform sent a string that is not valid UTF-8")?)
        }
        // The value of a dynamic attribute follows its type.
        Packed::Array(mut typed) if matches!(typed[..], [Packed::Binary(_), _]) => unpack(typed.remove(1))?,
        Packed::Array(items) => Value::List(items.into_iter().map(unpack).collect::<Result<_, _>>()?),
        Packed::Map(members) => {
            let member = |(name, value): (Packed, Packed)| match name {
                Packed::String(name) => Ok((
                    name.into_str().ok_or("Terraform sent a name that is not valid UTF-8")?,
                    unpack(value)?,
                )),
                other => Err(unsupported(&other)),
            };
            Value::Object(members.into_iter().map(member).collect::<Result<_, String>>()?)
        }
        // Extension 12 is an unknown value with refinements, which the provider ignores.
        Packed::Ext(0 | 12, _) => Value::Unknown,
        other => return Err(unsupported(&other)),
    })
}

fn float(number: f64) -> Value {
    Number::from_f64(number).map_or(Value::Null, Value::Number)
}

pub(crate) fn pack(value: Value) -> Packed {
    match value {
        Value::Unknown => Packed::Ext(0, vec![0]),
        Value::Null => Packed::Nil,
        Value::Bool(bool) => Packed::Boolean(bool),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => Packed::from(number),
            (_, Some(number)) => Packed::from(number),
            _ => Packed::F64(number.as_f64().unwrap_or_default()),
        },
        Value::Text(text) => Packed::from(text),
        Value::List(items) => Packed::Array(items.into_iter().map(pack).collect()),
        Value::Object(members) => {
            Packed::Map(members.into_iter().map(|(name, value)| (Packed::from(name), pack(value))).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_round_trip() {
        let known = json!({ "a": [1, -2, 1.5, u64::MAX], "b": { "c": null, "d": "é" }, "e": true });
        let Value::Object(mut members) = Value::from(known) else { panic!("an object") };
        members.insert("later".to_owned(), Value::Unknown);
        let value = Value::Object(members);
        assert!(!value.is_known());
        assert_eq!(Value::read(value.clone().write().as_ref()), Ok(value));
        assert_eq!(Value::read(None), Ok(Value::Null));
        let as_json = DynamicValue { msgpack: Vec::new(), json: b"[1]".to_vec() };
        assert_eq!(Value::read(Some(&as_json)), Ok(Value::from(json!([1]))));
        // An array header that announces two items, with none following.
        let broken = DynamicValue { msgpack: vec![0x92], json: Vec::new() };
        assert!(Value::read(Some(&broken)).is_err());
    }

    #[test]
    fn null_and_empty_values_are_equivalent() {
        for empty in
            [json!(null), json!(""), json!([]), json!({}), json!(false), json!({ "a": null, "b": [] })]
        {
            assert!(Value::from(empty.clone()).is_empty(), "{empty}");
        }
        for something in [json!(0), json!("0"), json!([null]), json!(true)] {
            assert!(!Value::from(something.clone()).is_empty(), "{something}");
        }
    }
}
