//! Parses the responses of a server that may be newer than the client.
//!
//! The types are strict, because they also parse requests and the log. A response is parsed again without the enum values and map
//! keys that they reject. The result therefore shows less than the server sent: write the JSON back, not the parsed value.

use std::sync::atomic::{AtomicBool, Ordering};

use serde::de::DeserializeOwned;
use serde_json::{Error, Value};
use serde_path_to_error::Segment;

/// Maximum number of different unknown values in one response. Each costs a few passes over it.
const MAX_UNKNOWN: usize = 64;

static HAS_LEFT_OUT: AtomicBool = AtomicBool::new(false);

/// Returns whether [`parse`] has left anything out in this process. A program should then tell its user to upgrade it.
pub fn has_left_out() -> bool {
    HAS_LEFT_OUT.load(Ordering::Relaxed)
}

/// Parses a response, or a part of one. An unknown enum value is left out, together with the smallest list item, map entry or
/// optional member that holds it.
///
/// # Errors
/// If the response has another shape, or if the unknown value is in a member that `T` requires.
pub fn parse<T: DeserializeOwned>(response: &Value) -> Result<T, Error> {
    T::deserialize(response).or_else(|error| {
        let reductions = std::iter::successors(reduce::<T>(response), reduce::<T>);
        let parsed = reductions.take(MAX_UNKNOWN).find_map(|reduced| T::deserialize(&reduced).ok());
        parsed.inspect(|_| HAS_LEFT_OUT.store(true, Ordering::Relaxed)).ok_or(error)
    })
}

/// Returns `response` without the first value that `T` does not know, wherever it occurs in the same member.
fn reduce<T: DeserializeOwned>(response: &Value) -> Option<Value> {
    let error = serde_path_to_error::deserialize::<_, T>(response).err()?;
    // serde has no other way to tell its errors apart.
    let message = error.inner().to_string();
    let (name, _) = message.strip_prefix("unknown variant `")?.split_once("`, ")?;
    let path = path_to(name, response, error.path())?;
    (0..path.len()).rev().find_map(|depth| {
        let mut reduced = response.clone();
        remove(&mut reduced, &path, depth, name);
        let is_required =
            T::deserialize(&reduced).is_err_and(|own| own.to_string().starts_with("missing field"));
        (!is_required).then_some(reduced)
    })
}

/// A step towards an unknown value.
enum Step<'a> {
    AnyItem,
    Member(&'a str),
    /// A map's key is the unknown value.
    Key,
}

/// Returns the way to the unknown `name`, which is the string at `reported`, or a key of the map there.
fn path_to<'a>(
    name: &str,
    mut value: &Value,
    reported: &'a serde_path_to_error::Path,
) -> Option<Vec<Step<'a>>> {
    let mut path = Vec::new();
    for segment in reported {
        match segment {
            Segment::Seq { index } => {
                value = value.get(*index)?;
                path.push(Step::AnyItem);
            }
            Segment::Map { key } if key != name => {
                value = value.get(key)?;
                path.push(Step::Member(key));
            }
            _ => break,
        }
    }
    if value != name {
        value.get(name)?;
        path.push(Step::Key);
    }
    Some(path)
}

/// Removes the nodes at this `depth` of `path` that hold `name` at its end.
fn remove(value: &mut Value, path: &[Step<'_>], depth: usize, name: &str) {
    let Some((step, rest)) = path.split_first() else { return };
    match (step, value) {
        (Step::AnyItem, Value::Array(items)) if depth == 0 => items.retain(|item| !holds(item, rest, name)),
        (Step::AnyItem, Value::Array(items)) => {
            items.iter_mut().for_each(|item| remove(item, rest, depth - 1, name))
        }
        (Step::Member(key), Value::Object(members)) if depth == 0 => {
            members.retain(|own, member| own != key || !holds(member, rest, name));
        }
        (Step::Member(key), Value::Object(members)) => {
            members.get_mut(*key).into_iter().for_each(|member| remove(member, rest, depth - 1, name));
        }
        (Step::Key, Value::Object(members)) => _ = members.remove(name),
        _ => {}
    }
}

fn holds(value: &Value, path: &[Step<'_>], name: &str) -> bool {
    match path.split_first() {
        None => value == name,
        Some((Step::AnyItem, rest)) => {
            value.as_array().into_iter().flatten().any(|item| holds(item, rest, name))
        }
        Some((Step::Member(key), rest)) => holds(&value[*key], rest, name),
        Some((Step::Key, _)) => value.get(name).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize as _;
    use serde_json::json;

    use super::*;
    use crate::Status;
    use crate::network::{Direction, SecurityGroupSpec};
    use crate::tenancy::{Countable, TenantSpec, UsageStatus};

    #[test]
    fn unknown_quota_items_are_left_out_of_responses_and_refused_in_requests() {
        let spec = json!({"owners": ["a"], "quota": {"buckets": 1, "gpus": 2, "tapes": 3}});
        assert_eq!(parse::<TenantSpec>(&spec).unwrap().quota, [(Countable::Gpus, 2)].into());
        TenantSpec::deserialize(&spec).unwrap_err();
        let usage = json!({"state": "active", "conditions": [], "usage": {"buckets": {"used": 1}, "vCPU": {"used": 2}}});
        assert_eq!(
            Vec::from_iter(parse::<UsageStatus>(&usage).unwrap().usage.into_keys()),
            [Countable::Vcpu]
        );
    }

    #[test]
    fn an_unknown_value_takes_as_little_as_possible_with_it() {
        let mut rules = vec![json!({"direction": "sideways"}); 1000];
        rules.push(json!({"direction": "egress", "version": "IPv9", "protocol": "tcp"}));
        let rules = parse::<SecurityGroupSpec>(&json!({"rules": rules})).unwrap().rules.unwrap();
        assert!(
            matches!(&rules[..], [rule] if rule.direction == Direction::Egress && rule.version.is_none())
        );
        assert!(rules[0].protocol.is_some());
    }

    #[test]
    fn a_required_value_or_another_shape_is_still_an_error() {
        let error = parse::<Status>(&json!({"state": "frozen", "conditions": []})).unwrap_err();
        assert!(error.to_string().contains("frozen"), "{error}");
        parse::<TenantSpec>(&json!({"owners": 1})).unwrap_err();
    }
}
