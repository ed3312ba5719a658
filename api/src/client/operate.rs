//! Installation-wide operator queries, host drains, the audit trail, dry runs, and sign-in links for the web console.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Client, ClientError, Idempotency, decode};
use crate::audit::{self, AuditPage, AuditQuery};
use crate::cluster;
use crate::dry_run::{self, DryRun, DryRunReport, PlannedRequest, RightsQuery, Write};
use crate::fleet::{PlacementQuery, Placements};
use crate::fleet_network::{self, FleetNetwork, NetworkPolicyChange};
use crate::hardware::InitialPassword;
use crate::installation::Installation;
use crate::metrics::{self, InstanceMetricsList, MetricsHistory, Period};
use crate::migration::{Drain, DrainFallback, MovePreview, MoveRequest};
use crate::portability::GuestIdentity;
use crate::session::{self, SignInLink};
use crate::tpm::TpmState;
use crate::{Problem, Urn};

impl Client {
    /// Returns the installation's status and recommended actions. For operators.
    pub async fn installation(&self) -> Result<Installation, ClientError> {
        let path = format!("{}/status", cluster::BASE);
        let mut status: Value = self.get_with_query(&path, &()).await?;
        // Leaving out a finding of an unknown urgency would make the installation look healthy.
        let findings = status.get_mut("findings").and_then(Value::as_array_mut).into_iter().flatten();
        for urgency in findings.filter_map(|finding| finding.get_mut("urgency")) {
            if serde_json::from_value::<crate::installation::Urgency>(urgency.clone()).is_err() {
                *urgency = "now".into();
            }
        }
        decode(200, &path, Some(status))
    }

    /// Returns the server's OpenAPI document.
    pub async fn openapi(&self) -> Result<Value, ClientError> {
        self.get_with_query("/openapi.json", &()).await
    }

    /// Returns the latest metrics of the tenant's running instances.
    pub async fn current_metrics(&self, tenant: &str) -> Result<InstanceMetricsList, ClientError> {
        self.get_with_query(&metrics::CURRENT.replace("{tenant}", tenant), &()).await
    }

    /// Returns the metrics of an instance over a period.
    pub async fn metrics_history(
        &self,
        instance: &crate::Urn,
        period: Period,
    ) -> Result<MetricsHistory, ClientError> {
        let path = metrics::HISTORY
            .replace("{tenant}", instance.tenant())
            .replace("{workspace}", instance.workspace());
        self.get_with_query(&path.replace("{name}", instance.name()), &[("period", period)]).await
    }

    /// Returns the token counts of a model endpoint.
    pub async fn token_usage(&self, endpoint: &crate::Urn) -> Result<metrics::TokenUsage, ClientError> {
        let path = metrics::TOKEN_USAGE
            .replace("{tenant}", endpoint.tenant())
            .replace("{workspace}", endpoint.workspace());
        self.get_with_query(&path.replace("{name}", endpoint.name()), &()).await
    }

    /// Returns the distributions whose images the controllers can download.
    pub async fn distributions(&self) -> Result<crate::image::DistributionList, ClientError> {
        self.get_with_query(crate::image::DISTRIBUTIONS, &()).await
    }

    /// Returns the network policy and its effect on the hosts. For operators.
    pub async fn fleet_network(&self) -> Result<FleetNetwork, ClientError> {
        self.get_with_query(fleet_network::PATH, &()).await
    }

    /// Changes the network policy. For operators.
    pub async fn change_network_policy(&self, change: &NetworkPolicyChange) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), fleet_network::PATH);
        self.send(reqwest::Method::POST, &url, Some(&serde_json::json!(change)), None).await.map(drop)
    }

    /// Starts a check of the network between all hosts. [`Client::fleet_network`] returns its results. For operators.
    pub async fn start_network_check(&self) -> Result<(), ClientError> {
        let url = format!("{}{}", self.base_url(), fleet_network::CHECK_PATH);
        self.send(reqwest::Method::POST, &url, None, None).await.map(drop)
    }

    /// Returns the host placements of all tenants' resources. For operators.
    pub async fn placements(&self, query: &PlacementQuery) -> Result<Placements, ClientError> {
        self.get_with_query("/providers/rempart.fleet/v1/placements", query).await
    }

    /// Cordons a host and starts moving its instances and volumes away; the host's `status.drain` shows the progress. A repeated
    /// request retries the resources that could not move. For operators.
    pub async fn drain(&self, host: &Urn, fallback: DrainFallback) -> Result<(), ClientError> {
        let url = format!("{}/drain", self.url(host));
        let request = self.request(reqwest::Method::POST, &url).json(&Drain { fallback });
        self.send_with_retries(request, &url, Idempotency::Idempotent).await.map(|_| ())
    }

    /// Predicts the effects of a migration or a drain, and changes nothing. For operators.
    pub async fn preview_moves(&self, request: &MoveRequest) -> Result<MovePreview, ClientError> {
        self.post_json(dry_run::MOVES, request, Idempotency::Idempotent).await
    }

    /// Returns a page of the audit trail, newest first: one tenant's for its administrators, or the whole trail for operators.
    pub async fn audit(&self, tenant: Option<&str>, query: &AuditQuery) -> Result<AuditPage, ClientError> {
        let within = tenant.map(|tenant| format!("/tenants/{tenant}")).unwrap_or_default();
        self.get_with_query(&format!("{}{within}/entries", audit::BASE), query).await
    }

    /// Dry-runs a sequence of PUTs, and returns the problem for each, or `None` if it would be accepted. Nothing is written.
    pub async fn dry_run(&self, writes: &[(Urn, Value)]) -> Result<Vec<Option<Problem>>, ClientError> {
        self.dry_run_with_warnings(writes).await.map(|(problems, _)| problems)
    }

    /// Like [`Client::dry_run`], and also returns the server's warnings about the writes as a whole. A null body stands
    /// for a deletion.
    pub async fn dry_run_with_warnings(
        &self,
        writes: &[(Urn, Value)],
    ) -> Result<(Vec<Option<Problem>>, Vec<String>), ClientError> {
        let DryRunReport { answers, warnings, .. } = self.dry_run_report(writes).await?;
        Ok((answers.into_iter().map(|verdict| verdict.problem).collect(), warnings))
    }

    /// Like [`Client::dry_run`], and returns the whole report, which includes the cost.
    pub async fn dry_run_report(&self, writes: &[(Urn, Value)]) -> Result<DryRunReport, ClientError> {
        self.try_writes(
            writes.iter().map(|(urn, body)| Write::new(self.write_path(urn), body.clone())).collect(),
        )
        .await
    }

    /// Returns the server's warnings about an action on all of `instances`.
    pub async fn action_warnings(&self, instances: &[Urn], action: &str) -> Result<Vec<String>, ClientError> {
        let writes = instances.iter().map(|urn| Write::action(&self.write_path(urn), action));
        Ok(self.try_writes(writes.collect()).await?.warnings)
    }

    async fn try_writes(&self, writes: Vec<Write>) -> Result<DryRunReport, ClientError> {
        let url = format!("{}{}", self.base_url(), dry_run::PATH);
        let request = self.request(reqwest::Method::POST, &url).json(&DryRun { writes });
        let (status, body) = self.send_with_retries(request, &url, Idempotency::Idempotent).await?;
        decode(status, &url, body)
    }

    /// Reads the instance-id, firmware and UEFI variables of an instance.
    pub async fn guest_identity(&self, instance: &Urn) -> Result<GuestIdentity, ClientError> {
        let path = format!("/providers/{}/v1/{}/guest/identity", crate::console::PROVIDER, instance.path());
        self.get_with_query(&path, &[("", ""); 0]).await
    }

    /// Reads the state of the TPM that belongs to a volume in a snapshot. Fails with 404 if it has none.
    pub async fn tpm_state(&self, snapshot: &Urn, volume: &str) -> Result<TpmState, ClientError> {
        let path =
            format!("/providers/{}/v1/{}/tpm", snapshot.kind().info().provider.name(), snapshot.path());
        self.get_with_query(&path, &[("volume", volume)]).await
    }

    /// Reads the initial password of a Windows instance.
    pub async fn initial_password(&self, instance: &Urn) -> Result<InitialPassword, ClientError> {
        let path = format!("/providers/{}/v1/{}/guest/password", crate::console::PROVIDER, instance.path());
        self.get_with_query(&path, &[("", ""); 0]).await
    }

    /// Checks the permission to delete each of `urns`, and returns the problem for each one that lacks it. Deletes nothing.
    pub async fn check_delete_permissions(&self, urns: &[Urn]) -> Result<Vec<Option<Problem>>, ClientError> {
        let planned = |urn| PlannedRequest {
            method: "DELETE".to_owned(),
            path: self.url(urn).split_off(self.base_url().len()),
        };
        let query = RightsQuery { requests: urns.iter().map(planned).collect() };
        let url = format!("{}{}", self.base_url(), dry_run::RIGHTS);
        let request = self.request(reqwest::Method::POST, &url).json(&query);
        let (status, body) = self.send_with_retries(request, &url, Idempotency::Idempotent).await?;
        let report: DryRunReport = decode(status, &url, body)?;
        Ok(report.answers.into_iter().map(|verdict| verdict.problem).collect())
    }

    /// Creates a single-use link that signs this client's subject in to the web console.
    pub async fn sign_in_link(&self) -> Result<SignInLink, ClientError> {
        let url = format!("{}{}", self.base_url(), session::LINKS);
        // Safe to retry: an unused link does no harm.
        let (status, body) = self
            .send_with_retries(self.request(reqwest::Method::POST, &url), &url, Idempotency::Idempotent)
            .await?;
        decode(status, &url, body)
    }

    /// Creates the invitation link of an account, which replaces any earlier one. For operators.
    pub async fn invite(&self, user: &str, invite: &crate::user::Invite) -> Result<SignInLink, ClientError> {
        // Safe to retry: the second link replaces the first, and finds no credentials left to reset.
        self.post_json(&crate::user::INVITATION.replace("{name}", user), invite, Idempotency::Idempotent)
            .await
    }

    pub(super) async fn get_with_query<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &impl Serialize,
    ) -> Result<T, ClientError> {
        let url = format!("{}{path}", self.base_url());
        let request = self.request(reqwest::Method::GET, &url).query(query);
        let (status, body) = self.send_with_retries(request, &url, Idempotency::Idempotent).await?;
        decode(status, &url, body)
    }
}
