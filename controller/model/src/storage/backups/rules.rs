//! Rules for backups and their destinations: operators' targets and tenants' buckets.

use rempart_api::backup::{BackedUpVolume, BackupBucketSpec, BackupSpec, BackupTargetSpec, ScheduleSpec};
use rempart_api::fields::FieldRules as _;
use rempart_api::object_storage::is_bucket_name;
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Reference, Urn};

use super::{Outlook, explain};
use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{Detail, Meters, Object};
use crate::core::refusal::{Faults as _, FieldError, Refusal};
use crate::core::spec::{
    Admission, Admitted, Link, LinkStrength, Spec, SpecRules, StatusFields, check_count, check_range,
    check_same, check_text, secret, without,
};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::{ObjectChange, Tx};
use crate::core::version::ClusterVersion;
use crate::storage::object_storage::{backup_destinations_affected_by, explain_shared_ceph};

impl SpecRules for BackupTargetSpec {
    without!(zone, usage, meters, status);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        check_text(faults, "/spec/place", &self.place, 255);
        let is_bucket = self.place.starts_with("s3://");
        if !is_bucket && !self.place.starts_with('/') {
            let why = message!(
                "backup.invalid-location",
                "must be s3://BUCKET/PREFIX, or the absolute path of a directory that is mounted on every host"
            );
            faults.add("/spec/place", why);
        }
        if self.place.strip_prefix("s3://").is_some_and(|rest| !has_valid_bucket(rest)) {
            let why = message!(
                "backup.invalid-bucket-name",
                "must be s3://BUCKET/PREFIX, with a bucket name of 3 to 63 lower-case letters, digits, hyphens and dots"
            );
            faults.add("/spec/place", why);
        }
        if self.place.split('/').any(|part| part == "..") || self.place.chars().any(char::is_control) {
            faults.add(
                "/spec/place",
                message!("backup.invalid-path", "must not contain .. or control characters"),
            );
        }
        for (pointer, text) in [("/spec/region", &self.region), ("/spec/accessKeyId", &self.access_key_id)] {
            if let Some(text) = text {
                check_text(faults, pointer, text, 255);
            }
        }
        if let Some(endpoint) = &self.endpoint {
            check_text(faults, "/spec/endpoint", endpoint, 255);
            if !endpoint.starts_with("https://") && !endpoint.starts_with("http://") {
                faults.add(
                    "/spec/endpoint",
                    message!("backup.invalid-endpoint", "must start with https:// or http://"),
                );
            }
        }
        if let Some(text) = &self.secret_access_key {
            secret::check_stored(faults, "/spec/secretAccessKey", text);
        }
        let missing = message!(
            "backup.access-key-incomplete",
            "is required: a bucket needs both an access key ID and a secret access key, and hosts use no other credentials"
        );
        let may_keep_secret = is_bucket && state.core.version >= ClusterVersion::WITH_KEPT_SAFEGUARDS;
        for (pointer, is_set) in [
            ("/spec/accessKeyId", self.access_key_id.is_some()),
            ("/spec/secretAccessKey", self.secret_access_key.is_some() || may_keep_secret),
        ] {
            match (is_bucket, is_set) {
                (true, false) => faults.add(pointer, &missing),
                (false, true) => faults.add(
                    pointer,
                    message!("backup.bucket-only", "applies only to a bucket, not to a directory"),
                ),
                _ => {}
            }
        }
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if self.access_key_id.is_some() && self.secret_access_key.is_none() {
            let secret_access_key = stored_secret(put.old.map(|old| &old.secret_access_key))?;
            object.spec = Self { secret_access_key, ..self.clone() }.into();
        }
        tx.request_probe(&mut object);
        Ok(put.activate(tx, object))
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        explain::explain_target(object).or_else(|| explain_shared_ceph(state, object))
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        backup_destinations_affected_by(state, change, Kind::BackupTarget)
    }
}

/// Returns the secret key for a PUT that omits it, as views do. `old` is that of the existing resource.
fn stored_secret(old: Option<&Option<Box<str>>>) -> Result<Option<Box<str>>, Refusal> {
    let why = message!("backup.bucket-field-required", "is required for a new bucket");
    old.cloned().ok_or_else(|| Refusal::invalid(vec![FieldError::new("/spec/secretAccessKey", why)]))
}

/// Returns whether `BUCKET/PREFIX` begins with a valid S3 bucket name.
fn has_valid_bucket(location: &str) -> bool {
    is_bucket_name(location.split_once('/').map_or(location, |(name, _)| name))
}

/// The address that the endpoint resolves to is checked by hosts, at each connection.
impl SpecRules for BackupBucketSpec {
    without!(zone, usage, meters, status);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        if !self.place.starts_with("s3://") {
            return faults
                .add("/spec/place", message!("backup.invalid-bucket-url", "must be s3://BUCKET/PREFIX"));
        }
        let mut target = self.target();
        // The secret may be omitted to keep the stored one.
        target.secret_access_key.get_or_insert_default();
        target.check(state, faults);
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if self.secret_access_key.is_none() {
            let secret_access_key = stored_secret(put.old.map(|old| &old.secret_access_key))?;
            object.spec = Self { secret_access_key, ..self.clone() }.into();
        }
        tx.request_probe(&mut object);
        Ok(put.activate(tx, object))
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        explain::explain_target(object).or_else(|| explain_shared_ceph(state, object))
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        backup_destinations_affected_by(state, change, Kind::BackupBucket)
    }
}

fn check_one_destination(faults: &mut Vec<FieldError>, target: Option<&String>, bucket: Option<&Reference>) {
    if target.is_some() && bucket.is_some() {
        faults.add(
            "/spec",
            message!("backup.target-and-bucket", "must specify either a target or a bucket, not both"),
        );
    }
}

impl SpecRules for BackupSpec {
    without!(zone, status, explain, dependents);

    fn check(&self, state: &State, faults: &mut Vec<FieldError>) {
        self.snapshot().check(state, faults);
        check_one_destination(faults, self.target.as_ref(), self.bucket_ref.as_ref());
    }

    fn check_change(&self, old: &Self, _detail: &Detail, faults: &mut Vec<FieldError>) {
        // Stored refusals name this field last.
        check_same(faults, "/spec/quiesce", &old.quiesce, &self.quiesce);
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if put.old.is_none() {
            tx.admit_new_backup(&mut object, self)?;
            return Ok(tx.write_and_notify_host(object));
        }
        // The operation in flight ends this transition, regardless of later PUTs.
        Ok(if object.is_copy_in_flight() { tx.write(object) } else { put.activate(tx, object) })
    }

    fn usage(&self, _state: &State, object: &Object, sums: &mut UsageSums) {
        let Detail::Backup(backup) = &object.detail else { return };
        let size_gb = match backup.stored_bytes {
            // A backup in the tenant's own bucket uses no operator storage, but counts as 1 GB to limit their number.
            _ if backup.bucket.is_some() && backup.is_stored() => 1,
            Some(bytes) => bytes.div_ceil(1 << 30).max(1),
            // The size of its increment is not known yet.
            None => backup.size_gb(),
        };
        sums.add(Countable::StorageGb, size_gb);
    }

    fn meters(&self, _state: &State, object: &Object) -> Option<Meters> {
        let Detail::Backup(backup) = &object.detail else { return None };
        // The provider of a tenant's own bucket charges for it.
        let bytes = backup.stored_bytes.filter(|_| backup.bucket.is_none() && !backup.removed)?;
        Some(Meters { backup_target: Some(backup.target.clone()), ..Meters::of_storage(bytes) })
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Detail::Backup(backup) = &object.detail else { return };
        fields.set_some("takenAt", backup.taken_at);
        fields.set_some("verifiedAt", backup.verified_at.filter(|_| !backup.broken));
        if let Some(bytes) = backup.stored_bytes {
            fields.set("storedMB", bytes.div_ceil(1 << 20));
        }
        let read_bytes: Option<u64> = backup.disks().map(|disk| disk.read_bytes).sum();
        fields.set_some("readMB", read_bytes.map(|bytes| bytes.div_ceil(1 << 20)));
        fields.set("sizeGB", backup.size_gb());
        fields.set("skuRef", &backup.first.sku);
        fields.set("target", &backup.target);
        fields.set("volumeUid", backup.first.volume_uid);
        let volumes = backup.disks().map(|disk| BackedUpVolume {
            name: disk.volume.name().to_owned(),
            size_gb: disk.size_gb,
            sku_ref: disk.sku.clone(),
        });
        fields.set("volumes", volumes.collect::<Vec<_>>());
        fields.set_some("instance", backup.instance.as_ref());
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        let Detail::Backup(backup) = &object.detail else { return None };
        explain::explain(state, object, backup)
    }
}

/// Checks only the syntax of the time zone: the zone database differs between releases, so admission checks that the zone exists.
fn check_calendar(spec: &ScheduleSpec, faults: &mut Vec<FieldError>) {
    if spec.at.is_some() {
        if spec.minute_of_day().is_none() {
            faults.add(
                "/spec/at",
                message!("schedule.time-of-day", "must be a time of day from 00:00 to 23:59, such as 02:30"),
            );
        }
        let hours = spec.every_hours;
        if !hours.is_multiple_of(24) && !24_u32.is_multiple_of(hours) {
            let why = message!(
                "schedule.interval-with-time",
                "must be 1, 2, 3, 4, 6, 8, 12 or a multiple of 24 when a time of day is set; got {hours}"
            );
            faults.add("/spec/everyHours", why);
        }
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/_+-".contains(&byte);
    let is_name = |zone: &str| (1..=64).contains(&zone.len()) && zone.bytes().all(is_allowed);
    if !spec.time_zone.as_deref().is_none_or(is_name) {
        faults.add(
            "/spec/timeZone",
            message!("schedule.time-zone-name", "must be an IANA time zone name, such as Europe/Paris"),
        );
    }
    for (pointer, count) in [
        ("/spec/keepDaily", spec.keep_daily),
        ("/spec/keepWeekly", spec.keep_weekly),
        ("/spec/keepMonthly", spec.keep_monthly),
    ] {
        check_range(faults, pointer, count.unwrap_or(0).into(), 0, 1000);
    }
}

impl SpecRules for ScheduleSpec {
    without!(zone, usage, meters);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_one_destination(faults, self.target.as_ref(), self.bucket_ref.as_ref());
        check_range(faults, "/spec/everyHours", self.every_hours.into(), 1, 8760);
        check_range(faults, "/spec/keep", self.keep.into(), 1, 1000);
        check_count(faults, "/spec/blockStorageRefs", self.block_storage_refs.len(), 0, 64);
        check_count(faults, "/spec/instanceRefs", self.instance_refs.len(), 0, 64);
        if self.all_instances && !self.instance_refs.is_empty() {
            faults.add(
                "/spec/instanceRefs",
                message!(
                    "schedule.all-instances-conflict",
                    "cannot be combined with allInstances; omit one of them"
                ),
            );
        }
        if self.all_volumes && !self.block_storage_refs.is_empty() {
            faults.add(
                "/spec/blockStorageRefs",
                message!(
                    "schedule.all-volumes-conflict",
                    "cannot be combined with allVolumes; omit one of them"
                ),
            );
        }
        check_calendar(self, faults);
    }

    fn links(&self) -> Vec<Link<'_>> {
        let lists = [
            ("blockStorageRefs", &self.block_storage_refs, Kind::BlockStorage),
            ("instanceRefs", &self.instance_refs, Kind::Instance),
        ];
        let sources = lists.into_iter().flat_map(|(field, list, kind)| {
            let link = move |(position, source)| {
                Link::new(format!("/spec/{field}/{position}"), source, kind, LinkStrength::Copied)
            };
            list.iter().take(64).enumerate().map(link)
        });
        sources.chain(self.declared_links()).collect()
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if let Some(old) = put.old {
            tx.start_grace_period(&mut object.detail, self, old);
        }
        Ok(put.activate(tx, object))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let outlook = Outlook::of(state, object);
        fields.set_some("nextRunAt", outlook.next_run);
        if let Some(end) = outlook.grace_end {
            fields.set("gracePeriodEndsAt", end);
            fields.set("releasedBackups", Vec::from_iter(outlook.released.iter().map(|urn| urn.name())));
        }
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        explain::explain_schedule(state, object, self)
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        let Some(Spec::Backup(backup)) = change.versions().next().map(|object| &object.spec) else {
            return Vec::new();
        };
        let schedule = backup.schedule.iter().map(|name| change.urn.sibling(Kind::BackupSchedule, name));
        schedule.filter(|schedule| state.get(schedule).is_some()).collect()
    }
}
