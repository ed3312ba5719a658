//! The JSON form of the specs that have a quota. It splits the limits into `quota` and `extendedQuota`; see [`Countable::is_extended`].

use std::collections::BTreeMap;

use schemars::{Schema, SchemaGenerator, json_schema};
use serde::de::{Error as _, IntoDeserializer as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

use super::{Countable, Quota};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TenantSpec {
    owners: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    subjects: Option<Vec<String>>,
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    suspended: bool,
    #[serde(skip_serializing_if = "Quota::is_empty", default, deserialize_with = "limits::<_, false>")]
    quota: Quota,
    #[serde(skip_serializing_if = "Quota::is_empty", default, deserialize_with = "limits::<_, true>")]
    extended_quota: Quota,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct WorkspaceQuotaSpec {
    #[serde(default, deserialize_with = "limits::<_, false>")]
    quota: Quota,
    #[serde(skip_serializing_if = "Quota::is_empty", default, deserialize_with = "limits::<_, true>")]
    extended_quota: Quota,
}

macro_rules! convert {
    ($spec:ident { $($other:ident),* }) => {
        impl From<super::$spec> for $spec {
            fn from(spec: super::$spec) -> Self {
                let (extended_quota, quota) = spec.quota.into_iter().partition(|(item, _)| item.is_extended());
                Self { quota, extended_quota, $($other: spec.$other),* }
            }
        }

        impl From<$spec> for super::$spec {
            fn from(spec: $spec) -> Self {
                Self { quota: spec.quota.into_iter().chain(spec.extended_quota).collect(), $($other: spec.$other),* }
            }
        }
    };
}

convert!(TenantSpec { owners, subjects, suspended });
convert!(WorkspaceQuotaSpec {});

/// Deserialises one of the two members. The keys are read as text first, so that the error for an invalid amount names its item.
fn limits<'de, D: Deserializer<'de>, const EXTENDED: bool>(deserializer: D) -> Result<Quota, D::Error> {
    let parse_entry = |(name, amount): (String, u64)| {
        let item = Countable::deserialize(name.as_str().into_deserializer())?;
        let other = if EXTENDED { "quota" } else { "extendedQuota" };
        (item.is_extended() == EXTENDED)
            .then_some((item, amount))
            .ok_or_else(|| D::Error::custom(format!("{name} belongs in {other}")))
    };
    BTreeMap::<String, u64>::deserialize(deserializer)?.into_iter().map(parse_entry).collect()
}

fn schema_of(items: impl Iterator<Item = Countable>) -> Schema {
    let amounts = items.map(|item| {
        // The maximum is the largest integer that every JSON client can represent.
        (item.name(), json!({ "type": "integer", "minimum": 0, "maximum": (1_u64 << 53) - 1 }))
    });
    json_schema!({ "type": "object", "properties": Map::from_iter(amounts), "additionalProperties": false })
}

pub(super) fn quota_schema(_: &mut SchemaGenerator) -> Schema {
    schema_of(Countable::all().filter(|item| !item.is_extended()))
}

/// Returns the schema of a quota that only requests have, and that therefore is not split.
pub(crate) fn whole_quota_schema(_: &mut SchemaGenerator) -> Schema {
    schema_of(Countable::all())
}

/// Adds `extendedQuota` to the schema of a spec.
pub(super) fn add_extended_quota(spec: &mut Schema) {
    let Some(Value::Object(properties)) = spec.get_mut("properties") else { return };
    let mut schema = schema_of(Countable::all().filter(|item| item.is_extended()));
    // Generated clients must accept the items of later releases.
    schema.remove("additionalProperties");
    schema.insert("description".to_owned(), "Further limits, which work like those of `quota`.".into());
    properties.insert("extendedQuota".to_owned(), schema.into());
}

#[test]
fn only_released_items_are_in_the_released_member() {
    let spec = super::WorkspaceQuotaSpec { quota: Countable::all().zip(1..).collect() };
    let written = json!(spec);
    assert_eq!(written["quota"], json!(Quota::from_iter(Countable::all().take(11).zip(1..))));
    assert_eq!(super::WorkspaceQuotaSpec::deserialize(written).unwrap(), spec);
    let misplaced = super::WorkspaceQuotaSpec::deserialize(json!({ "extendedQuota": { "gpus": 1 } }));
    assert_eq!(misplaced.unwrap_err().to_string(), "gpus belongs in quota");
}
