//! JSON whose objects keep the order of their members.
//!
//! A model fills in the properties of a schema in their order, and [`Value`] would sort them. serde_json's feature `preserve_order` is
//! no remedy: it would apply to the whole workspace, and change the controllers' stored formats.

use std::fmt;

use indexmap::IndexMap;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

pub(crate) type Members = IndexMap<String, OrderedJson>;

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum OrderedJson {
    Object(Members),
    List(Vec<OrderedJson>),
    Scalar(Value),
}

impl OrderedJson {
    pub(crate) fn object<const N: usize>(members: [(&str, Self); N]) -> Self {
        Self::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// Returns a member of an object, unless it is null.
    pub(crate) fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.get(name).filter(|member| !member.is_null())
    }

    /// Returns a member that is neither a list nor an object, or else null.
    pub(crate) fn scalar(&self, name: &str) -> &Value {
        if let Some(Self::Scalar(value)) = self.get(name) { value } else { &Value::Null }
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Scalar(Value::Null))
    }

    pub(crate) fn to_value(&self) -> Value {
        json!(self)
    }
}

impl<T: Into<Value>> From<T> for OrderedJson {
    fn from(value: T) -> Self {
        match value.into() {
            Value::Object(members) => {
                Self::Object(members.into_iter().map(|(name, value)| (name, value.into())).collect())
            }
            Value::Array(items) => Self::List(items.into_iter().map(Self::from).collect()),
            scalar => Self::Scalar(scalar),
        }
    }
}

// A derived implementation would copy the document once for each level of its nesting.
impl<'de> Deserialize<'de> for OrderedJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonVisitor)
    }
}

struct JsonVisitor;

macro_rules! visit_scalars {
    ($($method:ident: $scalar:ty),+) => {$(
        fn $method<E>(self, value: $scalar) -> Result<OrderedJson, E> {
            Ok(value.into())
        }
    )+};
}

impl<'de> Visitor<'de> for JsonVisitor {
    type Value = OrderedJson;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("JSON")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str);

    fn visit_unit<E>(self) -> Result<OrderedJson, E> {
        Ok(Value::Null.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<OrderedJson, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(items)).map(OrderedJson::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<OrderedJson, A::Error> {
        Members::deserialize(MapAccessDeserializer::new(members)).map(OrderedJson::Object)
    }
}
