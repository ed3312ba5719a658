//! Finds the lasting conditions that a tenant is notified of, such as an exceeded budget.
//!
//! Most arise from the passing of time or from a sum, and not from one log entry, so the leader looks for them. A channel stores the
//! alerts that it was told of, and is told again only after one has ended and returned.

use std::collections::BTreeMap;

use rempart_api::notification::AffectedResource;
use rempart_api::{Kind, Timestamp};

use crate::core::command::{NotificationCommand, NotificationStep};
use crate::core::object::{AlertKey, Detail, EventType};
use crate::core::spec::Spec;
use crate::core::state::State;
use crate::core::version::ClusterVersion;
use crate::notifications::queue::affected;
use crate::storage::backups::overdue_volumes;

/// The outage after which a host is reported. A reboot or a failover is over by then.
const HOST_OUTAGE_MS: i64 = 5 * 60_000;
/// The outage after which a key service is reported.
const KEY_OUTAGE_MS: i64 = 5 * 60_000;
/// The limit on the alerts in one log entry, and on the resources of each. Further alerts follow in the next entry.
const MAX_RAISED: usize = 20;
const MAX_RESOURCES: usize = 200;

type Alerts = BTreeMap<AlertKey, Vec<AffectedResource>>;

impl State {
    /// Returns a command for each channel whose alerts differ from those that hold at `now`.
    pub fn alert_changes(&self, now: Timestamp) -> Vec<NotificationCommand> {
        let channels =
            Vec::from_iter(self.of_kind(Kind::NotificationChannel).filter(|_| self.read_only().is_none()));
        let mut commands = Vec::new();
        for of_tenant in channels.chunk_by(|one, next| one.urn.tenant() == next.urn.tenant()) {
            let alerts = self.alerts_of(of_tenant[0].urn.tenant(), now);
            for channel in of_tenant {
                let Detail::Channel(detail) = &channel.detail else { continue };
                let new = alerts
                    .iter()
                    .filter(|(key, _)| channel.subscribes_to(key.0) && !detail.alerts.contains(key));
                let raised =
                    Vec::from_iter(new.take(MAX_RAISED).map(|(key, resources)| (*key, resources.clone())));
                let cleared =
                    Vec::from_iter(detail.alerts.iter().filter(|key| !alerts.contains_key(key)).copied());
                if !raised.is_empty() || !cleared.is_empty() {
                    let step = NotificationStep::Alerts { raised, cleared };
                    commands.push(NotificationCommand { channel: channel.uid, step });
                }
            }
        }
        commands
    }

    fn alerts_of(&self, tenant: &str, now: Timestamp) -> Alerts {
        let mut alerts = Alerts::new();
        let mut raise = |key: AlertKey, resource: Option<AffectedResource>| {
            let resources = alerts.entry(key).or_default();
            resources.extend(resource.filter(|_| resources.len() < MAX_RESOURCES));
        };
        let of_kind = |kind: Kind| self.of_tenant(kind, tenant).filter(|object| !object.is_deleting());
        for host in self.of_kind(Kind::Host) {
            let Detail::Host(detail) = &host.detail else { continue };
            // The tenants of a drained host were told of its maintenance.
            let is_down = !detail.reachable && detail.drain.is_none();
            if is_down && detail.since.is_some_and(|since| now.unix_ms() - since.unix_ms() >= HOST_OUTAGE_MS)
            {
                let own = self.on_host(host.urn.name()).filter(|object| object.urn.tenant() == tenant);
                for instance in
                    own.filter(|object| object.urn.kind() == Kind::Instance && !object.is_deleting())
                {
                    raise((EventType::HostUnreachable, host.uid), Some(affected(&instance.urn, None)));
                }
            }
        }
        for schedule in of_kind(Kind::BackupSchedule) {
            let Spec::BackupSchedule(spec) = &schedule.spec else { continue };
            let refused = schedule.detail.schedule().and_then(|detail| detail.refused.as_ref());
            if let Some(refused) = refused.filter(|refused| refused.alert_at <= now) {
                let resource = affected(&schedule.urn, Some(refused.reason.clone()));
                raise((EventType::BackupRefused, schedule.uid), Some(resource));
            }
            for volume in overdue_volumes(self, schedule, spec).into_iter().filter_map(|urn| self.get(urn)) {
                raise((EventType::BackupMissing, volume.uid), Some(affected(&volume.urn, None)));
            }
        }
        for budget in of_kind(Kind::Budget) {
            let Some((event, amounts)) = self.budget_alert(budget) else { continue };
            raise((event, budget.uid), Some(affected(&budget.urn, Some(amounts))));
            // The warning still holds, so that it is not sent when the rate falls below the amount again.
            raise((EventType::BudgetWarning, budget.uid), None);
        }
        if self.core.version >= ClusterVersion::WITH_QUOTA_WARNINGS {
            for account in of_kind(Kind::ObjectStorageAccount) {
                let Some(amounts) = account.nearly_full() else { continue };
                raise((EventType::QuotaWarning, account.uid), Some(affected(&account.urn, Some(amounts))));
            }
        }
        for key in self.of_tenant(Kind::WorkspaceKey, tenant) {
            let Some(detail) = key.key_detail() else { continue };
            if detail
                .problem
                .as_ref()
                .is_some_and(|problem| now.unix_ms() - problem.since.unix_ms() >= KEY_OUTAGE_MS)
            {
                raise((EventType::KeyFailing, key.uid), Some(affected(&key.urn, None)));
            }
            if let Some(at) = detail.destroy_at {
                raise((EventType::KeyDestruction, key.uid), Some(affected(&key.urn, Some(at.to_string()))));
            }
        }
        for certificate in of_kind(Kind::Certificate) {
            let Some(expiry) = certificate.endangered_expiry(now) else { continue };
            let event =
                if expiry <= now { EventType::CertificateExpired } else { EventType::CertificateExpiring };
            raise((event, certificate.uid), Some(affected(&certificate.urn, Some(expiry.to_string()))));
        }
        alerts
    }
}
