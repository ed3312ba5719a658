//! Computes statements from the usage records in this controller's Postgres and the open intervals in its state.
//!
//! Records are read in pages, and lines are sent as they are completed, so memory does not grow with a month's activity. A controller that
//! lacks any record refuses to compute a statement.

mod export;
mod records;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::Stream;
use rempart_api::Timestamp;
use rempart_api::billing::Grouping;
use rempart_api::billing::{CurrentPrices, ExportFormat, Month, Statement};
use rempart_model::{Rater, State, Summary, Tariff};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use uuid::Uuid;

use crate::replica::now;
use crate::service::{Fault, ServiceError};
use crate::store::{Store, StoreError};
use export::LineWriter;
use records::Records;

/// Timeout for Postgres to catch up with the state.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// The source of statements. Cheap to clone.
#[derive(Clone)]
pub struct Statements {
    store: Arc<Store>,
    flushed: watch::Receiver<Option<u64>>,
    /// Lets one page be read at a time, so that statements take turns and leave connections for backups and the audit trail.
    turn: Arc<Semaphore>,
}

/// The subject of a statement. The caller must have checked permissions.
pub struct StatementScope {
    /// The current state.
    pub state: Arc<State>,
    /// The tenant's name; `None` for all tenants.
    pub tenant: Option<String>,
    /// The month.
    pub month: Month,
}

impl Statements {
    /// Creates the source. `flushed` is the last log index stored in Postgres.
    pub fn new(store: Arc<Store>, flushed: watch::Receiver<Option<u64>>) -> Statements {
        Statements { store, flushed, turn: Arc::new(Semaphore::new(1)) }
    }

    /// Returns the totals of a month.
    ///
    /// # Errors
    /// A control plane fault.
    pub async fn summarise(
        &self,
        scope: &StatementScope,
        grouping: Grouping,
    ) -> Result<Statement, ServiceError> {
        let tariff = self.tariff(scope).await?;
        let is_ambiguous = scope.tenant.is_none() && grouping == Grouping::Workspace;
        let grouping = if is_ambiguous { Grouping::TenantAndWorkspace } else { grouping };
        let mut summary = Summary::new(scope.state.blank_statement(scope.month, now()), grouping, tariff);
        let mut records = Records::of_resources(self.clone(), scope);
        while let Some(page) = records.next_page().await? {
            page.iter().for_each(|record| summary.add(record));
        }
        Ok(summary.finish())
    }

    /// Returns the lines of a month as a stream of bytes, without the usage from `end` on. An error is always its last item.
    ///
    /// # Errors
    /// As for [`Statements::summarise`].
    pub async fn export(
        &self,
        scope: &StatementScope,
        format: ExportFormat,
        end: Option<Timestamp>,
    ) -> Result<impl Stream<Item = io::Result<Bytes>> + use<>, ServiceError> {
        let tariff = self.tariff(scope).await?;
        let (month, region) = (scope.month, scope.state.core().region.to_string());
        let counted = scope.state.blank_statement(month, now()).until;
        let until = end.map_or(counted, |end| end.clamp(month.start(), counted));
        let last_moment = Timestamp::from_unix_ms(until.unix_ms().min(month.end().unix_ms() - 1));
        let provider = tariff.provider(last_moment).unwrap_or(&region).to_owned();
        let writer = LineWriter::new(format, month, provider, region);
        let work = (Records::of_resources(self.clone(), scope), Rater::new(month, until, tariff), writer);
        Ok(futures::stream::try_unfold(Some(work), |work| async {
            let Some((mut records, mut rater, mut writer)) = work else { return Ok(None) };
            let page = records
                .next_page()
                .await
                .inspect_err(|error| tracing::warn!(%error, "export of a statement failed"));
            let Some(page) = page.map_err(io::Error::other)? else {
                return Ok(Some((writer.finish(&rater.finish())?.into(), None)));
            };
            let bytes = writer.write(&Vec::from_iter(page.iter().flat_map(|record| rater.add(record))))?;
            Ok(Some((bytes.into(), Some((records, rater, writer)))))
        }))
    }

    /// Waits until this controller has every record of the state, and returns the month's prices.
    async fn tariff(&self, scope: &StatementScope) -> Result<Tariff, ServiceError> {
        let (mut flushed, index) = (self.flushed.clone(), scope.state.applied_index());
        let is_flushed = async { flushed.wait_for(|flushed| *flushed >= Some(index)).await.is_ok() };
        let gaps =
            timeout(FLUSH_TIMEOUT, async { is_flushed.await.then_some(self.store.audit_gaps().await) }).await;
        let Ok(Some(gaps)) = gaps else { return Err(ServiceError::Fault(Fault::store_stalled())) };
        if !gaps?.is_empty() {
            return Err(ServiceError::Fault(Fault::HistoryMissing));
        }
        let (mut records, mut prices) =
            (Records::stored(self.clone(), scope, Uuid::nil()..=Uuid::nil()), Vec::new());
        while let Some(page) = records.next_page().await? {
            prices.extend(page);
        }
        Ok(Tariff::new(&scope.state, prices))
    }
}

/// Returns the prices that are in effect.
pub fn current_prices(state: &State) -> CurrentPrices {
    state.current_prices(now())
}

/// Returns the latest month that has a statement.
pub fn current_month(state: &State) -> Month {
    Month::of(now().max(state.core().clock))
}

impl From<StoreError> for ServiceError {
    fn from(error: StoreError) -> ServiceError {
        ServiceError::Fault(Fault::StoreUnavailable(error.to_string()))
    }
}
