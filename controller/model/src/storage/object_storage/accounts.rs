//! Rules of object storage accounts.

use rempart_api::object_storage::{GatewayHealth, ObjectStorageAccountSpec};
use rempart_api::tenancy::Countable;
use rempart_api::{Kind, Phase, Urn};

use super::desired::{gateway_user, quota_bytes};
use super::keys::{access_key_id, new_key};
use crate::core::explanation::{Explanation, FleetCauses};
use crate::core::object::{AccountDetail, Detail, Meters, Object};
use crate::core::refusal::{FieldError, Refusal};
use crate::core::spec::{Admission, Admitted, Spec, SpecRules, StatusFields, check_range, without};
use crate::core::state::State;
use crate::core::state::usage::UsageSums;
use crate::core::tx::{ObjectChange, Tx};
use crate::network::certificates::facts::normalise_pem;

/// The share of its quota at which an account is reported. The recorded usage can be a tenth too low.
const WARNING_PERCENT: u64 = 80;

impl Object {
    /// Returns the usage and the quota of an account, if it is nearly full.
    pub(crate) fn nearly_full(&self) -> Option<String> {
        let Spec::ObjectStorageAccount(spec) = &self.spec else { return None };
        let bytes = self.account_detail()?.usage?.bytes;
        let percent = bytes.saturating_mul(100) / quota_bytes(spec);
        (percent >= WARNING_PERCENT).then(|| format!("{percent} % / {} GB", spec.quota_gb))
    }
}

impl Tx {
    /// Changes an account for a request. That is also allowed during its deletion, because its keys work until that is complete.
    pub(super) fn change_account(
        &mut self,
        urn: &Urn,
        change: impl FnOnce(&mut AccountDetail) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        let mut object = (*self.expect(urn)?).clone();
        let Detail::Account(detail) = &mut object.detail else { return Err(Refusal::not_found(urn)) };
        change(detail)?;
        object.count_request(self.now);
        if object.status.state == Phase::Active {
            object.status.enter(Phase::Updating, self.now);
        }
        self.write(object);
        Ok(())
    }
}

fn is_unavailable(gateway: &Object) -> bool {
    gateway.gateway_report().is_some_and(|report| report.health == GatewayHealth::Unavailable)
}

impl SpecRules for ObjectStorageAccountSpec {
    without!(zone);

    fn check(&self, _state: &State, faults: &mut Vec<FieldError>) {
        check_range(faults, "/spec/quotaGB", self.quota_gb.into(), 1, 1_000_000);
        check_range(faults, "/spec/maxBuckets", self.max_buckets.into(), 1, 1000);
    }

    fn new_detail(&self) -> Detail {
        Detail::Account(Box::default())
    }

    fn admit(&self, tx: &mut Tx, mut object: Object, put: Admission<'_, Self>) -> Admitted {
        if tx.state.object_gateway().is_none() {
            return Err(Refusal::conflict(message!(
                "s3.not-offered",
                "this cloud does not offer object storage; ask its operator to connect an object gateway"
            )));
        }
        if put.old.is_none() {
            let key = new_key(access_key_id(object.uid), None, tx.now);
            if let Detail::Account(detail) = &mut object.detail {
                detail.keys.push(key);
            }
            object.status.enter(Phase::Creating, tx.now);
        } else if object.status.state == Phase::Active {
            object.status.enter(Phase::Updating, tx.now);
        }
        Ok(tx.write(object))
    }

    fn usage(&self, _state: &State, _object: &Object, sums: &mut UsageSums) {
        sums.add(Countable::ObjectStorageGb, self.quota_gb.into());
    }

    fn meters(&self, _state: &State, object: &Object) -> Option<Meters> {
        let bytes = object.account_detail()?.usage?.bytes;
        (bytes > 0).then(|| Meters::of_storage(bytes))
    }

    fn status(&self, state: &State, object: &Object, fields: &mut StatusFields) {
        let Some((_, gateway)) = state.object_gateway() else { return };
        let (endpoint, urn) = (gateway.endpoint.trim_end_matches('/'), &object.urn);
        fields.set("endpoint", endpoint);
        fields.set("publicUrl", format!("{endpoint}/~{}/{}/{}", urn.tenant(), urn.workspace(), urn.name()));
        fields.set("region", gateway.region());
        fields.set_some("caCertificate", gateway.ca_certificate.as_deref().map(normalise_pem));
    }

    fn own_status(&self, object: &Object, fields: &mut StatusFields) {
        let Some(detail) = object.account_detail() else { return };
        fields.set_some("accessKey", detail.current_key());
        fields.set("canonicalUserId", gateway_user(object.uid));
        fields.set("keys", &detail.keys);
        fields.set_some("usage", detail.usage);
    }

    fn explain_work(&self, state: &State, object: &Object, _fleet: &dyn FleetCauses) -> Option<Explanation> {
        let detail = object.account_detail()?;
        let is_applied = detail.applied_version == object.resource_version && !detail.adopts_keys;
        let (reason, why) = if state.object_gateway().is_some_and(|(gateway, _)| is_unavailable(gateway)) {
            let why = message!(
                "s3.unavailable",
                "The object storage service is not responding. Changes, such as the revocation of a key, take effect when it is back."
            );
            ("GatewayUnavailable", why)
        } else if detail.purges {
            ("Purging", message!("s3.purging", "The buckets and their objects are being deleted."))
        } else if !is_applied {
            (
                "AwaitingGateway",
                message!("s3.applying", "The change is being applied to the object storage service."),
            )
        } else if let Some(bucket) = &detail.locked_bucket {
            let why = message!(
                "s3.purge-stopped",
                "The account was not purged, because bucket {bucket} has object lock. Delete its objects once their locks have \
                 ended, and then purge the account again."
            );
            ("ObjectsLocked", why)
        } else if object.is_deleting() {
            let why = message!(
                "s3.buckets-remain",
                "The account still has buckets, and is charged until they are gone. Delete them, or purge the account."
            );
            ("BucketsRemain", why)
        } else {
            return None;
        };
        Some(Explanation::shared(reason, why))
    }

    fn explain(&self, state: &State, object: &Object) -> Option<Explanation> {
        let detail = object.account_detail()?;
        let (reason, why) = if state.is_suspended(object.urn.tenant()) {
            let why = message!(
                "s3.suspended",
                "All requests to this account are refused until the operator lifts the tenant's suspension."
            );
            ("TenantSuspended", why)
        } else if detail.keys.is_empty() {
            (
                "NoAccessKey",
                message!("s3.no-key", "The account has no access key. Rotate its key to get one."),
            )
        } else if detail.usage?.bytes >= quota_bytes(self) {
            ("QuotaReached", message!("s3.full", "The account is full. Delete objects, or raise its quota."))
        } else {
            return None;
        };
        Some(Explanation::shared(reason, why))
    }

    fn dependents(state: &State, change: &ObjectChange) -> Vec<Urn> {
        if change.urn.kind() == Kind::Tenant {
            let accounts = state.of_tenant(Kind::ObjectStorageAccount, change.urn.name());
            return accounts.map(|account| account.urn.clone()).collect();
        }
        let [before, after] = [&change.before, &change.after].map(|version| {
            let gateway = version.as_deref().filter(|object| object.urn.kind() == Kind::ObjectGateway)?;
            Some((&gateway.spec, is_unavailable(gateway)))
        });
        if before == after {
            return Vec::new();
        }
        state.of_kind(Kind::ObjectStorageAccount).map(|account| account.urn.clone()).collect()
    }
}
