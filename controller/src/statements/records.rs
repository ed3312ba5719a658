//! Merges the stored usage records of a month with the open intervals, in the order of tenant, resource and time.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rempart_api::billing::Item;
use rempart_api::{Kind, Urn};
use rempart_model::{Object, State, UsageRecord};
use uuid::Uuid;

use super::{StatementScope, Statements};
use crate::service::{Fault, ServiceError};
use crate::store::UsageSearch;

/// The maximum number of records in a page.
const PAGE_RECORDS: u16 = 1000;
/// The size of labels at which a page ends.
const PAGE_LABEL_BYTES: usize = 1 << 20;

/// A cursor over the records of a month.
pub(super) struct Records {
    source: Statements,
    state: Arc<State>,
    /// `None` once all stored records have been read.
    search: Option<UsageSearch>,
    /// The number of rows to ask for. It follows the length of the last page, so that Postgres sends few rows in vain.
    limit: u32,
    /// Stored records that have been read but not returned, the next one last.
    stored: Vec<UsageRecord>,
    /// The resources whose open intervals have not been returned, each with the uid of its tenant; the next one last.
    open: Vec<(Uuid, Arc<Object>)>,
}

impl Records {
    /// Returns the cursor over the stored records of `tenants`.
    pub(super) fn stored(
        source: Statements,
        scope: &StatementScope,
        tenants: RangeInclusive<Uuid>,
    ) -> Records {
        let period_ms = scope.month.start().unix_ms()..scope.month.end().unix_ms();
        let search = Some(UsageSearch::new(tenants, period_ms, scope.state.applied_index()));
        Records {
            source,
            state: scope.state.clone(),
            search,
            limit: PAGE_RECORDS.into(),
            stored: Vec::new(),
            open: Vec::new(),
        }
    }

    /// Returns the cursor over all usage of the scope's tenants.
    pub(super) fn of_resources(source: Statements, scope: &StatementScope) -> Records {
        let state = &scope.state;
        let (tenants, uids): (Vec<&Arc<Object>>, _) = match &scope.tenant {
            // The nil uid stands for prices.
            None => (state.of_kind(Kind::Tenant).collect(), Uuid::from_u128(1)..=Uuid::max()),
            Some(name) => {
                let tenant = state.get(&Urn::global(Kind::Tenant, name));
                let uid = tenant.map_or(Uuid::max(), |tenant| tenant.uid);
                (Vec::from_iter(tenant), uid..=uid)
            }
        };
        let mut open = Vec::new();
        for kind in Kind::table().iter().map(|row| row.kind).filter(|kind| Item::of(*kind).is_some()) {
            for tenant in &tenants {
                let billable =
                    state.of_tenant(kind, tenant.urn.name()).filter(|object| object.meters().is_some());
                open.extend(billable.map(|object| (tenant.uid, object.clone())));
            }
        }
        open.sort_unstable_by_key(|(tenant, object)| std::cmp::Reverse((*tenant, object.uid)));
        Records { open, ..Records::stored(source, scope, uids) }
    }

    /// Returns the next records, or `None` after the last.
    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<UsageRecord>>, ServiceError> {
        // A month may have only open intervals, and must still not keep a thread from other requests.
        tokio::task::yield_now().await;
        if self.stored.is_empty() {
            self.read_stored().await?;
        }
        let mut page = Vec::new();
        let mut label_bytes = 0;
        // When the stored records run out, the next ones in Postgres may precede the next open interval.
        while page.len() < usize::from(PAGE_RECORDS)
            && label_bytes < PAGE_LABEL_BYTES
            && (self.search.is_none() || !self.stored.is_empty())
        {
            let stored = self.stored.last().map(|record| (record.tenant_uid, record.uid));
            // A resource's open interval follows all its records.
            let open = self
                .open
                .pop_if(|(tenant, object)| stored.is_none_or(|stored| (*tenant, object.uid) < stored));
            let Some(record) =
                open.and_then(|(_, object)| self.state.open_record(&object)).or_else(|| self.stored.pop())
            else {
                break;
            };
            label_bytes += record.labels.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            page.push(record);
        }
        Ok(Some(page).filter(|page| !page.is_empty()))
    }

    async fn read_stored(&mut self) -> Result<(), ServiceError> {
        let Some(search) = &mut self.search else { return Ok(()) };
        let _turn = self.source.turn.acquire().await;
        let rows = self.source.store.search_usage(search, self.limit).await?;
        self.limit = u32::try_from(2 * rows.len()).unwrap_or(u32::MAX).min(PAGE_RECORDS.into());
        match rows.last() {
            Some(last) => search.continue_after(last),
            None => self.search = None,
        }
        let records: Result<_, _> = rows.iter().rev().map(|row| serde_json::from_str(&row.body)).collect();
        let unreadable =
            |error| ServiceError::Fault(Fault::Internal(format!("a usage record is unreadable: {error}")));
        self.stored = records.map_err(unreadable)?;
        Ok(())
    }
}
