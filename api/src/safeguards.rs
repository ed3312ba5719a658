//! Safeguards: the settings that every PUT keeps if it omits them, because they guard against a loss.
//!
//! A request turns one off by stating it: as `off`, `false` or `0`, or as `null` together with [`KEEP_OMITTED`].
//!
//! SECA's clients compare the `extensions` of a response with those that they sent. A kept extension of an instance, a volume or a
//! public IP is therefore shown in the status, as [`KEPT_EXTENSIONS`].

use serde_json::Value;

use crate::failover::FAILOVER;
use crate::protection::DELETION_PROTECTION;
use crate::settings::{self, KEEP_OMITTED};
use crate::storage::{ENCRYPTION, REQUIRE_ENCRYPTION};
use crate::{Kind, ResourceView, StringMap};

/// Member of a status: the extensions that are in force although the last PUT omitted them.
pub const KEPT_EXTENSIONS: &str = "keptExtensions";

/// Returns the extensions of a kind that are safeguards.
pub fn extensions(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Instance => &[DELETION_PROTECTION, FAILOVER],
        Kind::BlockStorage | Kind::PublicIp => &[DELETION_PROTECTION],
        Kind::StorageSku => &[ENCRYPTION],
        Kind::Tenant => &[REQUIRE_ENCRYPTION],
        _ => &[],
    }
}

/// Returns the spec fields of a kind that are safeguards, in groups. A request that states the first field of a group replaces the
/// whole group.
fn field_groups(kind: Kind) -> &'static [&'static [&'static str]] {
    match kind {
        // The time zone decides which backup belongs to which day, week and month.
        Kind::BackupSchedule => &[
            &["keep"],
            &["keepDaily"],
            &["keepWeekly"],
            &["keepMonthly"],
            &["timeZone"],
            &["quiesce"],
            &["target"],
            &["bucketRef"],
        ],
        // Without a group, these admit everyone.
        Kind::LoadBalancer | Kind::NatGateway => &[&["securityGroupRef"]],
        Kind::Budget => &[&["enforced"]],
        Kind::Host => &[&["cordoned"], &["bmcUrl", "bmcUsername", "bmcCertificateSha256"]],
        Kind::Tenant => &[&["suspended"], &["quota"], &["extendedQuota"], &["subjects"]],
        _ => &[],
    }
}

/// Returns whether a spec field of a kind is a safeguard.
pub(crate) fn is_field(kind: Kind, field: &str) -> bool {
    field_groups(kind).iter().any(|group| group.contains(&field))
}

/// The safeguards that the body of a PUT does not mention.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct OmittedSafeguards {
    /// The keys of the extensions.
    pub extensions: Vec<String>,
    /// The names of the spec fields.
    pub fields: Vec<String>,
}

impl OmittedSafeguards {
    /// Finds the safeguards that `body` omits.
    pub fn of(kind: Kind, body: &Value) -> OmittedSafeguards {
        let is_omitted = |section: &str, key: &str| body[section].get(key).is_none();
        let groups = field_groups(kind).iter().filter(|group| is_omitted("spec", group[0]));
        let fields = groups.copied().flatten().filter(|field| {
            is_omitted("spec", field) && !settings::is_superseded(kind, field, &body["spec"])
        });
        let extensions = extensions(kind).iter().filter(|key| is_omitted("extensions", key));
        OmittedSafeguards {
            extensions: extensions.map(ToString::to_string).collect(),
            fields: fields.map(ToString::to_string).collect(),
        }
    }
}

/// Makes `update`, which is an edited copy of the body `before`, turn off the safeguards that were removed from it.
pub fn clear_removed(kind: Kind, before: &Value, update: &mut Value) {
    let omitted = OmittedSafeguards::of(kind, update);
    let lacks_extension = omitted.extensions.iter().any(|key| !before["extensions"][key].is_null());
    let lacks_field = omitted.fields.iter().any(|field| !before["spec"][field].is_null());
    if lacks_extension || lacks_field {
        settings::clear_removed(kind, before, update);
        update[KEEP_OMITTED] = true.into();
    }
}

impl ResourceView {
    /// Returns the extensions that are in force: those of the last PUT, and the safeguards that it omitted.
    pub fn all_extensions(&self) -> StringMap {
        let mut all = self.extensions.clone().unwrap_or_default();
        let kept = self.status.as_ref().and_then(|status| status[KEPT_EXTENSIONS].as_object());
        for (key, value) in kept.into_iter().flatten() {
            all.insert(key.clone(), value.as_str().unwrap_or_default().to_owned());
        }
        all
    }
}

#[test]
fn a_schedule_keeps_quiescing_until_a_request_turns_it_off() {
    let keeps_quiesce = |spec: Value| {
        let omitted = OmittedSafeguards::of(Kind::BackupSchedule, &serde_json::json!({ "spec": spec }));
        omitted.fields.contains(&"quiesce".to_owned())
    };
    assert!(keeps_quiesce(serde_json::json!({})) && !keeps_quiesce(serde_json::json!({ "quiesce": false })));
}

#[test]
fn a_schedule_keeps_its_destination_unless_it_names_another() {
    let keeps_bucket = |spec: Value| {
        let omitted = OmittedSafeguards::of(Kind::BackupSchedule, &serde_json::json!({ "spec": spec }));
        omitted.fields.contains(&"bucketRef".to_owned())
    };
    assert!(keeps_bucket(serde_json::json!({})) && !keeps_bucket(serde_json::json!({ "target": "main" })));
}
