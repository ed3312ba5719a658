//! The resource `rempart_object_storage_bucket`.
//!
//! Invariant: objects are deleted only if the state has `force_destroy`, so it must have been applied before the destroy.

use std::net::Ipv4Addr;

use rempart_api::object_storage::{Bucket, CreateBucket, is_bucket_name};

use super::{Located, flag, is_set, text};
use crate::diagnostics::{at, error, full_name, warning};
use crate::lifecycle::Outcome;
use crate::protocol::Diagnostic;
use crate::schema::{Attribute, Presence, Type};
use crate::value::{Object, Value};

pub(super) const OBJECT_LOCK: &str = "object_lock";
const FORCE_DESTROY: &str = "force_destroy";
const CREATED_AT: &str = "created_at";
const FORCE_HINT: &str = "To delete the objects with the bucket, apply force_destroy = true first.";

pub(super) fn attributes() -> Vec<Attribute> {
    let force_destroy = "Lets a destroy or a replacement delete the objects too, with their versions. It takes effect once it has been \
                         applied, and never for a bucket with object lock or with backups of volumes.";
    let created_at = "Creation time, which distinguishes it from a later bucket with the same name.";
    vec![
        flag(OBJECT_LOCK, "Enables versioning and object lock.").immutable(),
        flag(FORCE_DESTROY, force_destroy),
        Attribute::new(CREATED_AT, Type::Text, Presence::Computed, created_at),
    ]
}

fn created_at(bucket: &Bucket) -> Value {
    bucket.created_at.map_or(Value::Null, |time| Value::Text(time.to_string()))
}

fn is_recreated(known: &Object, bucket: &Bucket) -> bool {
    text(known, CREATED_AT).is_some_and(|known| created_at(bucket).text() != Some(known))
}

async fn get(located: &Located<'_>) -> Result<Option<Bucket>, Diagnostic> {
    located.unless_gone("read", located.client.bucket(&located.account, &located.name).await)
}

pub(super) async fn read(located: &Located<'_>, known: &Object) -> Result<Outcome, Diagnostic> {
    let Some(bucket) = get(located).await? else { return Ok((None, Vec::new())) };
    if is_recreated(known, &bucket) {
        return Ok(located.recreated());
    }
    let mut state = known.clone();
    state.insert(OBJECT_LOCK.to_owned(), Value::Bool(bucket.object_lock.unwrap_or_default()));
    state.insert(CREATED_AT.to_owned(), created_at(&bucket));
    Ok((Some(state), Vec::new()))
}

pub(super) async fn create(located: &Located<'_>, planned: &Object) -> Result<(), Diagnostic> {
    let request = CreateBucket { name: located.name.clone(), object_lock: is_set(planned, OBJECT_LOCK) };
    let created = located.client.create_bucket(&located.account, &request).await;
    created.map_err(|failure| located.failure("create", &failure))
}

/// Refuses an invalid name in the plan, because a replacement deletes the old bucket before the server sees the new one.
pub(super) fn check_name(config: &Object) -> Result<(), Diagnostic> {
    let Some(name) =
        text(config, "name").filter(|name| !is_bucket_name(name) || name.parse::<Ipv4Addr>().is_ok())
    else {
        return Ok(());
    };
    let detail = "Use 3 to 63 lower-case letters, digits, hyphens and dots. Begin and end with a letter or digit, and use no IP address.";
    Err(at("name", error(format!("Invalid bucket name {name:?}"), detail)))
}

/// Refuses to replace a bucket with object lock by one whose configuration omits it. Terraform plans the successor as a new bucket,
/// which would get the default.
pub(super) fn check_lock_is_stated(prior: &Object, config: &Object) -> Result<(), Diagnostic> {
    if is_set(prior, OBJECT_LOCK) && config.get(OBJECT_LOCK).is_none_or(|value| *value == Value::Null) {
        let detail = "The bucket has object lock, and its replacement would not. Set object_lock to true, or to false if that is intended.";
        return Err(error("The replacement of this bucket needs object_lock", detail));
    }
    Ok(())
}

/// Returns a warning of what will become of the objects, since the plan shows only the bucket. A `successor` is the planned state of a
/// replacement, with its location if that is known.
pub(super) async fn check_deletion(
    located: &Located<'_>,
    prior: &Object,
    successor: Option<(Option<Located<'_>>, &Object)>,
) -> Result<Option<Diagnostic>, Diagnostic> {
    let objects = get(located).await?.map_or(0, |bucket| bucket.objects);
    let bucket = located.describe();
    if objects == 0 {
        return Ok(None);
    }
    if !is_set(prior, FORCE_DESTROY) {
        // This is no error, because another resource of the same plan may delete the objects first.
        let detail = format!("Its deletion will fail unless it is empty by then. {FORCE_HINT}");
        return Ok(Some(warning(format!("The {bucket} is not empty"), detail)));
    }
    if let Some((new, planned)) = successor {
        let refusal =
            |detail: String| Err(error(format!("Replacing the {bucket} would delete its objects"), detail));
        if !is_set(planned, FORCE_DESTROY) {
            return refusal(
                "The state still has force_destroy. Turn that off in an apply of its own first.".to_owned(),
            );
        }
        if let Some(new) = new.filter(|new| (&new.account, &new.name) != (&located.account, &located.name)) {
            if new.unless_gone("check", new.client.buckets(&new.account).await)?.is_none() {
                let account = full_name(&new.account);
                return refusal(format!(
                    "It could then fail, because {account} does not exist. Correct account, or create that one in an apply of its own."
                ));
            }
            if get(&new).await?.is_some() {
                let taken = new.describe();
                return refusal(format!(
                    "It would then fail, because the {taken} exists. Choose another name."
                ));
            }
        }
    }
    let detail = format!("It has force_destroy. Objects that cannot be recovered afterwards: {objects}.");
    Ok(Some(warning(format!("This plan deletes the objects in {bucket}"), detail)))
}

pub(super) async fn delete(located: &Located<'_>, prior: &Object) -> Result<(), Diagnostic> {
    let Located { client, account, name, .. } = located;
    // A saved plan can be older than the bucket that has this name now.
    let Some(bucket) = get(located).await?.filter(|bucket| !is_recreated(prior, bucket)) else {
        return Ok(());
    };
    if is_set(prior, FORCE_DESTROY) {
        return located.unless_gone("delete", client.purge_bucket(account, &bucket).await).map(drop);
    }
    let deleted = client.delete_bucket(account, name).await;
    let has_objects = deleted.as_ref().is_err_and(|failure| failure.status() == Some(409));
    located.unless_gone("delete", deleted).map(drop).map_err(|mut fault| {
        if has_objects {
            fault.detail = format!("{}\n\n{FORCE_HINT}", fault.detail);
        }
        fault
    })
}
