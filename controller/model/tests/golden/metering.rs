//! Samples of usage intervals, price lists, budgets and the closing of months.

use std::sync::Arc;

use rempart_api::billing::{Month, PriceListSpec, Treatment};
use rempart_api::gpu::InstanceGpus;
use rempart_api::{Kind, Urn};
use rempart_model::{
    BillingCommand, Command, CoreState, MeteredPeriod, Meters, Object, OpenInterval, Spec, UsageRecord,
};
use serde_json::json;

use crate::{check, map, time, uuid};

fn meters() -> Meters {
    Meters {
        sku: Some(Urn::in_tenant(Kind::InstanceSku, "public", "l4-1")),
        vcpus: Some(2),
        memory_mib: Some(4096),
        gpus: Some(Box::new(InstanceGpus { count: 1, model: "l4".into() })),
        running: Some(true),
        storage_bytes: Some(1 << 40),
        backup_target: Some("main".into()),
        ipv6: Some(false),
        prices: None,
    }
}

pub(crate) fn row(objects: &[Object]) -> Object {
    let instance = objects.iter().find(|object| object.spec.kind() == Kind::Instance).unwrap();
    Object { interval: Some(Arc::new(OpenInterval { since: time(1), meters: meters() })), ..instance.clone() }
}

pub(crate) fn core() -> CoreState {
    let period =
        MeteredPeriod { since: time(0), unobserved: vec![(time(1), time(2))], ..MeteredPeriod::default() };
    CoreState { metered: Some(Arc::new(period)), ..CoreState::default() }
}

pub(crate) fn closed_core() -> CoreState {
    let period = MeteredPeriod {
        waived: vec![(time(1), time(2))],
        closed: Some(Month::of(time(0))),
        ..MeteredPeriod::default()
    };
    CoreState { metered: Some(Arc::new(period)), ..CoreState::default() }
}

fn prices() -> PriceListSpec {
    let prices = json!([{"item": "instance", "variant": "dxs", "monthly": "4.5"}]);
    serde_json::from_value(
        json!({"validFrom": "2027-02-01", "currency": "EUR", "providerName": "Example", "prices": prices}),
    )
    .unwrap()
}

pub(crate) fn commands() -> [Command; 5] {
    let close =
        |unobserved| Command::Billing(BillingCommand::Close { month: Month::of(time(0)), unobserved });
    [
        Command::Put(Box::new(crate::entries::put(Urn::global(Kind::PriceList, "p"), prices().into()))),
        Command::Billing(BillingCommand::Tick),
        close(None),
        close(Some(Treatment::Charge)),
        close(Some(Treatment::Waive)),
    ]
}

pub(crate) fn price_list(objects: &[Object]) -> Object {
    let pool = objects.iter().find(|object| object.spec.kind() == Kind::AddressPool).unwrap();
    let meters = Meters { prices: Some(Arc::new(prices())), ..Meters::default() };
    let interval = Some(Arc::new(OpenInterval { since: time(1), meters }));
    Object { urn: Urn::global(Kind::PriceList, "p"), spec: Spec::from(prices()), interval, ..pool.clone() }
}

fn budget() -> (Urn, Spec) {
    let spec = json!({"amount": 500, "currency": "EUR", "forWorkspace": "w1", "enforced": true, "warnAtPercent": 90});
    (Urn::in_tenant(Kind::Budget, "t1", "b"), Spec::parse(Kind::Budget, &spec).unwrap())
}

pub(crate) fn put_budget() -> Command {
    let (urn, spec) = budget();
    Command::Put(Box::new(crate::entries::put(urn, spec)))
}

pub(crate) fn budget_row(objects: &[Object]) -> Object {
    let pool = objects.iter().find(|object| object.spec.kind() == Kind::AddressPool).unwrap();
    let (urn, spec) = budget();
    Object { urn, spec, ..pool.clone() }
}

#[test]
fn golden_usage_records_round_trip() {
    let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "x");
    let record = UsageRecord {
        tenant_uid: uuid(1),
        uid: uuid(2),
        part_of: Some(urn.sibling(Kind::ModelEndpoint, "chat")),
        urn,
        from: time(1),
        to: time(2),
        meters: meters(),
        labels: map(&[("env", "prod")]).into(),
    };
    check("usage", vec![record], |record| record.urn.kind().info().name.to_owned(), &[]);
}
