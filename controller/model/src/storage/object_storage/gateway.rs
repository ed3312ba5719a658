//! Rules of the object gateway, and the warning for backups that it would lose together with their volumes.

use rempart_api::object_storage::{GatewayHealth, ObjectGatewaySpec};
use rempart_api::{Kind, Urn};
use x509_parser::pem::Pem;

use crate::core::command::PutCommand;
use crate::core::explanation::Explanation;
use crate::core::object::{Detail, GatewayReport, Object};
use crate::core::refusal::{Faults as _, FieldError, MAX_LISTED, Refusal, list_names};
use crate::core::spec::secret::check_stored;
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, StatusFields, check_count, without};
use crate::core::state::State;
use crate::core::tx::{ObjectChange, Tx};
use crate::core::version::ClusterVersion;
use crate::network::certificates::facts::normalise_pem;

const MAX_AUTHORITY_BYTES: usize = 16_384;

/// Returns the host and port of a URL without a path; `None` for any other text. Its characters need no quoting in clients' settings.
fn authority(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let is_plain = rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte));
    (is_plain && !rest.is_empty() && url.len() <= 255).then_some(rest)
}

fn check_url(faults: &mut Vec<FieldError>, pointer: impl Into<String>, url: &str) {
    if authority(url).is_none() {
        let why = message!(
            "object-gateway.invalid-url",
            "must be a URL without a path or a user, such as https://s3.example.eu"
        );
        faults.add(pointer, why);
    }
}

/// Checks that `text` has only certificates. Tenants read it, so a private key that was pasted along with them must not pass.
fn check_authority(faults: &mut Vec<FieldError>, pointer: &str, text: &str) {
    let is_certificate = |block: Pem| block.label == "CERTIFICATE" && block.parse_x509().is_ok();
    let is_valid = text.len() <= MAX_AUTHORITY_BYTES && !text.contains("PRIVATE KEY") && {
        let text = normalise_pem(text);
        let mut blocks = Pem::iter_from_buffer(text.as_bytes()).peekable();
        blocks.peek().is_some() && blocks.all(|block| block.is_ok_and(is_certificate))
    };
    if !is_valid {
        let why = message!(
            "object-gateway.invalid-authority",
            "must be the text of certificates in PEM, of at most 16 KiB and without a private key"
        );
        faults.add(pointer, why);
    }
}

fn check_token(faults: &mut Vec<FieldError>, pointer: &str, text: &str, max: usize) {
    let is_plain = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte));
    if !is_plain || !(1..=max).contains(&text.len()) {
        let why = message!(
            "object-gateway.invalid-token",
            "must have 1 to {max} letters, digits, hyphens, dots or underscores"
        );
        faults.add(pointer, why);
    }
}

impl SpecRules for ObjectGatewaySpec {
    without!(zone, usage, meters, status, dependents);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_url(faults, "/spec/endpoint", &self.endpoint);
        if let Some(url) = &self.internal_endpoint {
            check_url(faults, "/spec/internalEndpoint", url);
        }
        check_count(faults, "/spec/adminEndpoints", self.admin_endpoints.len(), 1, 8);
        for (position, url) in self.admin_endpoints.iter().enumerate().take(8) {
            check_url(faults, format!("/spec/adminEndpoints/{position}"), url);
        }
        check_token(faults, "/spec/accessKeyId", &self.access_key_id, 128);
        check_token(faults, "/spec/region", self.region(), 63);
        if let Some(secret) = &self.secret_access_key {
            check_stored(faults, "/spec/secretAccessKey", secret);
        }
        for (pointer, text) in [
            ("/spec/caCertificate", &self.ca_certificate),
            ("/spec/adminCaCertificate", &self.admin_ca_certificate),
        ] {
            text.iter().for_each(|text| check_authority(faults, pointer, text));
        }
    }

    fn new_detail(&self) -> Detail {
        Detail::Gateway(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if let Some((other, _)) = tx.state.object_gateway().filter(|(other, _)| other.urn != object.urn) {
            return Err(Refusal::conflict(message!(
                "object-gateway.second",
                "an installation has only one object gateway; change {} instead",
                other.urn
            )));
        }
        if self.secret_access_key.is_none() {
            let why = message!("object-gateway.secret-required", "is required for a new gateway");
            let old = put.old.ok_or_else(|| Refusal::invalid_at("/spec/secretAccessKey", why))?;
            let mut completed = self.clone();
            completed.secret_access_key.clone_from(&old.secret_access_key);
            object.spec = completed.into();
        }
        if let Detail::Gateway(report) = &mut object.detail
            && put.old_spec != Some(&object.spec)
        {
            // The addresses stay until the next check, so that a change of the key does not cut off the guests.
            (report.health, report.problems) = (GatewayHealth::Unknown, Vec::new());
        }
        Ok(put.activate(tx, object))
    }

    fn check_deletion(&self, tx: &Tx, object: &Object) -> Result<(), Refusal> {
        // A gateway that is lost for good cannot confirm deletions. Those accounts end with it, and their objects are left alone.
        let answers = |report: &GatewayReport| {
            matches!(report.health, GatewayHealth::Healthy | GatewayHealth::Degraded)
        };
        let is_working = object.gateway_report().is_some_and(answers);
        let accounts = tx
            .state
            .of_kind(Kind::ObjectStorageAccount)
            .filter(|account| is_working || !account.is_deleting());
        let mut accounts = accounts.take(MAX_LISTED + 1).peekable();
        if accounts.peek().is_none() {
            return Ok(());
        }
        Err(Refusal::conflict(message!(
            "resource.in-use",
            "{} is used by {}; delete or update the dependent resources first",
            object.urn,
            list_names(accounts.map(|account| account.urn.to_string()))
        )))
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Some(report) = object.gateway_report() else { return };
        fields.set("health", report.health);
        fields.set_list("problems", &report.problems);
        fields.set_list("openEndpoints", &report.open_endpoints);
        fields.set_some("certificateExpiresAt", report.certificate_expires_at);
        fields.set_list("unknownAccounts", &report.unknown_accounts);
    }

    fn explain(&self, _state: &State, object: &Object) -> Option<Explanation> {
        let report = object.gateway_report()?;
        let (reason, why) = match report.health {
            GatewayHealth::Healthy => return None,
            GatewayHealth::Unknown => (
                "NotProbed",
                message!("object-gateway.unchecked", "The controllers have not checked this gateway yet."),
            ),
            GatewayHealth::Unavailable => ("GatewayUnavailable", report.problems.join(" ").into()),
            _ => ("GatewayDegraded", report.problems.join(" ").into()),
        };
        Some(Explanation::shared(reason, why))
    }
}

impl Tx {
    /// Completes the deletions of accounts that have waited for the gateway, which is gone now.
    pub(crate) fn forget_accounts(&mut self) {
        let accounts = self.state.of_kind(Kind::ObjectStorageAccount).map(|account| account.urn.clone());
        Vec::from_iter(accounts).iter().for_each(|account| self.remove(account));
    }
}

fn has_ceph_pool(host: &Object) -> bool {
    matches!(&host.detail, Detail::Host(host) if host.report.pools.iter().any(|pool| pool.ceph.is_some()))
}

/// Returns the host of a URL, in the form in which two spellings of it are equal.
fn host_of(url: &str) -> String {
    let authority = url.split('/').nth(2).unwrap_or_default();
    let host = authority
        .rsplit_once(':')
        .filter(|(_, port)| !port.ends_with(']'))
        .map_or(authority, |(host, _)| host);
    host.trim_end_matches('.').to_ascii_lowercase()
}

impl State {
    /// Returns whether a backup target or bucket is at the object gateway, and volumes may be in the gateway's Ceph cluster.
    pub fn shares_ceph_with_volumes(&self, destination: &Spec) -> bool {
        self.is_in_own_ceph(destination) && self.of_kind(Kind::Host).any(|host| has_ceph_pool(host))
    }

    /// Returns whether a backup target or bucket is at the object gateway, unless that has a Ceph cluster of its own.
    pub fn is_in_own_ceph(&self, destination: &Spec) -> bool {
        let endpoint = match destination {
            Spec::BackupTarget(target) => target.endpoint.as_ref(),
            Spec::BackupBucket(bucket) => Some(&bucket.endpoint),
            _ => None,
        };
        let Some((endpoint, (_, gateway))) = endpoint.zip(self.object_gateway()) else { return false };
        let mut own =
            [&gateway.endpoint].into_iter().chain(&gateway.internal_endpoint).chain(&gateway.admin_endpoints);
        !gateway.separate_ceph && own.any(|url| host_of(url) == host_of(endpoint))
    }
}

/// Checks that a backup target or bucket would survive the loss of the volumes' Ceph cluster. One that is already there can be updated.
///
/// # Errors
/// If it would not, and `sameDisk` does not accept that.
pub fn check_separate_ceph(state: &State, put: &PutCommand) -> Result<(), Refusal> {
    let is_accepted = match &put.spec {
        Spec::BackupTarget(target) => target.same_disk,
        Spec::BackupBucket(bucket) => {
            bucket.same_disk || state.core.version < ClusterVersion::WITH_GUARDED_BACKUP_BUCKETS
        }
        _ => return Ok(()),
    };
    let was_shared = state.get(&put.urn).is_some_and(|old| state.shares_ceph_with_volumes(&old.spec));
    if is_accepted || was_shared || !state.shares_ceph_with_volumes(&put.spec) {
        return Ok(());
    }
    let why = message!(
        "backup.same-ceph-refused",
        "is in the same Ceph cluster as the volumes, so one failure would lose both; choose another S3 service, or set sameDisk"
    );
    Err(Refusal::invalid_at("/spec/endpoint", why))
}

/// Warns about a backup target or bucket that would be lost together with the volumes.
pub(crate) fn explain_shared_ceph(state: &State, destination: &Object) -> Option<Explanation> {
    let why = message!(
        "backup.same-ceph",
        "This bucket is in the same Ceph cluster as the volumes, so the loss of that cluster also loses their backups. Keep \
         backups at another site too."
    );
    state.shares_ceph_with_volumes(&destination.spec).then(|| Explanation::shared("SameCeph", why))
}

/// Returns the backup targets or buckets, as `kind` says, for which `change` can alter [`explain_shared_ceph`].
pub(crate) fn backup_destinations_affected_by(state: &State, change: &ObjectChange, kind: Kind) -> Vec<Urn> {
    let [before, after] = [&change.before, &change.after].map(Option::as_deref);
    let matters = match change.urn.kind() {
        Kind::ObjectGateway => before.map(|gateway| &gateway.spec) != after.map(|gateway| &gateway.spec),
        Kind::Host => before.is_some_and(has_ceph_pool) != after.is_some_and(has_ceph_pool),
        _ => false,
    };
    if matters { state.of_kind(kind).map(|object| object.urn.clone()).collect() } else { Vec::new() }
}
