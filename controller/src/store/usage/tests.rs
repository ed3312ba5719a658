//! Tests of the table of usage records.

use super::super::rows::Write;
use super::super::testing::{audit, batch, fresh_store, full_state, usage};
use super::*;

#[tokio::test]
async fn records_outlast_snapshots_and_the_audit_trail() {
    let store = fresh_store().await;
    let rows = [usage(0, 0), usage(0, 1)];
    let writes = rows.iter().cloned().map(Write::Usage).chain([Write::Audit(audit(0, 0))]);
    store.commit(&batch(0, writes.collect())).await.unwrap();
    store.commit(&batch(1, vec![Write::Replace(full_state(Vec::new()))])).await.unwrap();
    assert!(store.trim_audit(i64::MAX).await.unwrap());
    assert_eq!(store.usage(UsageKey::first_of(0), u64::MAX, 10).await.unwrap(), rows);
}

#[tokio::test]
async fn pages_continue_within_an_entry_and_may_be_added_twice() {
    let store = fresh_store().await;
    let rows = [usage(1, 0), usage(2, 0), usage(2, 1), usage(2, 2), usage(3, 0), usage(4, 0)];
    store.add_usage(&rows[..3]).await.unwrap();
    store.add_usage(&rows).await.unwrap();
    assert_eq!(store.usage(UsageKey::first_of(2), 3, 2).await.unwrap(), rows[1..3]);
    assert_eq!(store.usage(rows[2].key.next(), 3, 5).await.unwrap(), rows[3..5]);
}

#[tokio::test]
async fn a_page_of_large_records_is_shorter() {
    let store = fresh_store().await;
    let body = serde_json::json!("x".repeat(PAGE_BYTES / 4)).to_string();
    let rows = Vec::from_iter((1..=6).map(|index| UsageRow { body: body.clone(), ..usage(index, 0) }));
    store.add_usage(&rows).await.unwrap();
    assert_eq!(store.usage(UsageKey::first_of(0), u64::MAX, 500).await.unwrap(), rows[..4]);
    assert_eq!(store.usage(rows[3].key.next(), u64::MAX, 500).await.unwrap(), rows[4..]);
}

#[tokio::test]
async fn search_returns_the_records_of_a_period_resource_by_resource() {
    let store = fresh_store().await;
    let row = |log_index, tenant, uid, from_ms, to_ms| UsageRow {
        tenant_uid: Uuid::from_u128(tenant),
        uid: Uuid::from_u128(uid),
        from_ms,
        to_ms,
        ..usage(log_index, 0)
    };
    let wanted = [row(3, 2, 7, 5, 11), row(6, 2, 7, 11, 30), row(5, 2, 8, 12, 13)];
    let others = [
        row(1, 2, 8, 0, 10),
        row(2, 1, 6, 10, 11),
        row(4, 3, 9, 10, 12),
        row(7, 2, 8, 20, 31),
        row(9, 2, 9, 15, 32),
    ];
    store.add_usage(&[&wanted[..], &others].concat()).await.unwrap();
    let mut search = UsageSearch::new(Uuid::from_u128(2)..=Uuid::from_u128(2), 10..20, 8);
    assert_eq!(store.search_usage(&search, 1).await.unwrap(), wanted[..1]);
    search.continue_after(&wanted[0]);
    assert_eq!(store.search_usage(&search, 10).await.unwrap(), wanted[1..]);
}
