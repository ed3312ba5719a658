//! Tests prices, statements and the closing of months.

use rempart_api::billing::Grouping;
use rempart_api::billing::{MONTHLY_PRICE, Month, Statement, StatementLine, StatementState, Treatment};
use rempart_api::{Kind, Timestamp, Urn};
use serde_json::{Value, json};

use crate::core::command::{BillingCommand, Command};
use crate::core::refusal::RefusalClass::{Conflict, Invalid};
use crate::fixture::*;
use crate::{Outcome, Rater, Summary, Tariff, UsageRecord};

mod budgets;
mod random;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

fn february() -> Month {
    "2027-02".parse().unwrap()
}

fn price_list(name: &str) -> Urn {
    Urn::global(Kind::PriceList, name)
}

fn prices(from: &str, prices: Value) -> Value {
    json!({"validFrom": from, "currency": "EUR", "prices": prices})
}

/// Returns a world in mid-January with the running instance `vm`, and prices for it and its volume.
fn world() -> World {
    let mut world = World::for_migrations();
    let listed = json!([{"item": "instance", "variant": "DXS", "monthly": "28"}, {"item": "volume", "monthly": "0.045"}]);
    world.created(&price_list("first"), prices("2027-01-01", listed));
    world
}

/// Lets time pass under a leader, and stops the clock at `moment_ms`.
fn wait_until(world: &mut World, moment_ms: i64) {
    while world.clock < moment_ms {
        world.stop_clock_at((world.clock + 20 * HOUR_MS).min(moment_ms));
        while let Some(command) = world.state.due_billing_command(Timestamp::from_unix_ms(world.clock)) {
            world.done(Command::Billing(command));
        }
    }
}

/// Waits until `days` of February have passed.
fn wait_for_day(world: &mut World, days: i64) {
    wait_until(world, february().start().unix_ms() + days * DAY_MS);
}

/// Returns the tariff, and the records of resources in the order in which a controller reads them.
fn history(world: &World) -> (Tariff, Vec<UsageRecord>) {
    let open = world.state.objects().filter_map(|object| world.state.open_record(object));
    let mut records: Vec<UsageRecord> = world.usage.iter().cloned().chain(open).collect();
    records.retain(|record| !record.tenant_uid.is_nil());
    records.sort_by_key(|record| (record.uid, record.to));
    (Tariff::new(&world.state, world.usage.iter().cloned()), records)
}

fn statement(world: &World, group_by: &str) -> Statement {
    let (tariff, records) = history(world);
    let blank = world.state.blank_statement(february(), Timestamp::from_unix_ms(world.clock));
    let mut summary = Summary::new(blank, Grouping::parse(group_by).unwrap(), tariff);
    records.iter().for_each(|record| summary.add(record));
    summary.finish()
}

fn lines(world: &World) -> Vec<StatementLine> {
    let (tariff, records) = history(world);
    let mut rater = Rater::new(february(), february().end(), tariff);
    let lines: Vec<StatementLine> = records.iter().flat_map(|record| rater.add(record)).collect();
    [lines, rater.finish()].concat()
}

/// Returns the item and the amount of each line of `vm`.
fn charges(world: &World) -> Vec<String> {
    let lines = lines(world).into_iter().filter(|line| line.name == "vm");
    lines.map(|line| format!("{} {}", line.item, line.amount.unwrap_or_default())).collect()
}

fn close(world: &mut World, month: Month, unobserved: Option<Treatment>) -> Outcome {
    world.apply(Command::Billing(BillingCommand::Close { month, unobserved }))
}

/// These bytes are frozen, because a closed statement is computed again by every later release.
#[test]
fn whole_month_costs_the_monthly_price() {
    let mut world = world();
    wait_for_day(&mut world, 29);
    let statement = statement(&world, "item");
    assert_eq!(
        json!(statement.totals),
        json!([{"currency": "EUR", "amount": "28.045", "forecast": "28.045"}])
    );
    assert_eq!(
        (statement.state, statement.unpriced_items),
        (StatementState::Closed, vec!["image".to_owned()])
    );
    let (uid, tenant_uid) = (world.get(&volume("boot")).uid, world.get(&Urn::global(Kind::Tenant, "t1")).uid);
    let expected = json!({
        "id": format!("2027-02-{uid}-1"), "tenant": "t1", "tenantUid": tenant_uid, "workspace": "w1", "name": "boot", "uid": uid,
        "item": "volume", "variant": "rd100", "from": "2027-02-01T00:00:00.000Z", "to": "2027-03-01T00:00:00.000Z",
        "quantity": "1.000000000", "unit": "GiB-Months", "unitPrice": "0.045", "amount": "0.045", "currency": "EUR", "labels": {},
    });
    assert_eq!(json!(lines(&world).iter().find(|line| line.uid == uid)), expected);
}

#[test]
fn prices_never_apply_before_they_are_saved() {
    let mut world = world();
    let instance = |monthly: &str| json!([{"item": "instance", "monthly": monthly}]);
    world.created(&price_list("announced"), prices("2027-02-22", instance("280")));
    wait_for_day(&mut world, 7);
    world.created(&price_list("backdated"), prices("2027-01-20", instance("56")));
    wait_for_day(&mut world, 14);
    world.deleted(&price_list("backdated"));
    wait_for_day(&mut world, 29);
    assert_eq!(charges(&world), ["instance 14.00", "instance 14.00", "instance 70.00"]);
    let closed = lines(&world);
    world.updated(&price_list("announced"), prices("2027-02-01", instance("1")));
    world.deleted(&price_list("first"));
    world.deleted(&crate::fixture::instance("vm"));
    assert_eq!(lines(&world), closed);
}

#[test]
fn annotation_outside_the_shared_catalogue_prices_nothing() {
    let (mut world, sku) = (World::for_migrations(), Urn::in_tenant(Kind::InstanceSku, "t1", "seca.dxs"));
    world.created(&sku, json!({"vCPU": 1, "ram": 1}));
    world.edit(&sku, |put| _ = put.annotations.insert(MONTHLY_PRICE.into(), "7 EUR".into())).unwrap();
    wait_for_day(&mut world, 29);
    world.deleted(&sku);
    assert_eq!(charges(&world), ["instance 0.00"]);
}

#[test]
fn typing_errors_in_a_price_list_are_refused_or_pointed_out() {
    let (mut world, urn) = (world(), price_list("first"));
    assert!(!world.status(&urn).to_string().contains("UnknownVariant"));
    let mut list = prices("2027-01-01", json!([{"item": "instance", "variant": "dsx", "monthly": "1"}]));
    world.updated(&urn, list.clone());
    assert!(world.status(&urn).to_string().contains("UnknownVariant"));
    list["currency"] = json!("ERU");
    assert_eq!(world.put(&urn, list).unwrap_err().class, Invalid);
}

#[test]
fn lost_records_mark_the_months_that_they_may_belong_to() {
    let mut world = world();
    wait_for_day(&mut world, 1);
    world.state.note_lost_usage();
    let is_incomplete =
        |month: &str| world.state.blank_statement(month.parse().unwrap(), Timestamp::default()).incomplete;
    assert_eq!(["2027-01", "2027-02", "2027-03"].map(is_incomplete), [true, true, false]);
}

#[test]
fn annotation_of_a_sku_applies_unless_the_list_names_the_sku() {
    let (mut world, sku) = (World::for_migrations(), Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs"));
    let annotate = |world: &mut World, price: &str| {
        world.edit(&sku, |put| _ = put.annotations.insert(MONTHLY_PRICE.into(), price.into())).unwrap();
    };
    annotate(&mut world, "28 CHF");
    world.created(&price_list("all"), prices("2027-01-01", json!([{"item": "instance", "monthly": "280"}])));
    let current = json!(world.state.current_prices(Timestamp::default()).items);
    assert_eq!(
        current[2],
        json!({"item": "instance", "variant": "seca.dxs", "monthly": "28.00", "currency": "CHF", "namesVariant": false})
    );
    assert_eq!((&current[1]["variant"], &current[1]["priceList"]), (&json!("big"), &json!("all")));
    wait_for_day(&mut world, 1);
    annotate(&mut world, "56,00 CHF");
    wait_for_day(&mut world, 2);
    annotate(&mut world, "56 CHF");
    world.created(
        &price_list("own"),
        prices("2027-02-04", json!([{"item": "instance", "variant": "dxs", "monthly": "0"}])),
    );
    assert_eq!(charges(&world), ["instance 1.00", "instance 10.00", "instance 2.00", "instance 0.00"]);
    let totals = statement(&world, "item").totals;
    assert_eq!(
        Vec::from_iter(totals.iter().map(|cost| format!("{} {}", cost.forecast, cost.currency))),
        ["3.00 CHF", "10.00 EUR"]
    );
}

#[test]
fn stopped_instance_costs_the_same_unless_it_has_a_price() {
    let mut world = world();
    world.stop(&instance("vm")).unwrap();
    world.report("h1");
    let listed =
        json!([{"item": "instance", "monthly": "28"}, {"item": "stopped-instance", "monthly": "2.80"}]);
    world.created(&price_list("second"), prices("2027-02-11", listed));
    assert_eq!(charges(&world), ["stopped-instance 10.00", "stopped-instance 1.80"]);
}

#[test]
fn cost_and_forecast_are_grouped_by_the_labels_of_the_time() {
    let mut world = world();
    wait_for_day(&mut world, 7);
    world.edit(&instance("vm"), |put| _ = put.labels.insert("team".into(), "sales".into())).unwrap();
    wait_for_day(&mut world, 14);
    let statement = statement(&world, "label:team");
    let expected = json!([
        {"name": "", "currency": "EUR", "amount": "7.0225", "forecast": "7.045"},
        {"name": "sales", "currency": "EUR", "amount": "7.00", "forecast": "21.00"},
    ]);
    assert_eq!((json!(statement.groups), statement.state), (expected, StatementState::Open));
    assert_eq!(statement.label_keys, ["team"]);
    let ids = lines(&world).into_iter().filter(|line| line.name == "vm").map(|line| line.id);
    assert_eq!(
        Vec::from_iter(ids),
        [1, 2].map(|line| format!("2027-02-{}-{line}", world.get(&instance("vm")).uid))
    );
}

#[test]
fn jump_of_the_clock_holds_the_month_until_an_operator_decides() {
    let mut world = world();
    wait_for_day(&mut world, 21);
    refused(close(&mut world, february(), Some(Treatment::Charge)), Conflict, "has not ended");
    world.clock += 400 * DAY_MS;
    // The entry that brings the jump cannot close the month either.
    refused(close(&mut world, february(), None), Conflict, "has not ended");
    assert_eq!(world.state.due_billing_command(Timestamp::from_unix_ms(world.clock)), None);
    refused(close(&mut world, february(), None), Conflict, "an operator must close it");
    assert_eq!(
        (statement(&world, "item").state, world.state.held_month()),
        (StatementState::Held, Some(february()))
    );
    for (treatment, charge) in [(Treatment::Charge, "instance 28.00"), (Treatment::Waive, "instance 21.00")] {
        let mut world = world.clone();
        close(&mut world, february(), Some(treatment)).unwrap();
        refused(close(&mut world, february(), Some(Treatment::Waive)), Conflict, "already closed");
        let statement = statement(&world, "item");
        assert_eq!((statement.state, charges(&world)), (StatementState::Closed, vec![charge.to_owned()]));
        assert_eq!(statement.unobserved[0].waived, treatment == Treatment::Waive);
        assert_eq!(world.state.held_month(), Some(february().next()));
    }
}

#[test]
fn invalid_price_lists_are_refused() {
    let mut world = world();
    let one = |price: Value| prices("2027-03-01", json!([price]));
    let twice = json!([{"item": "volume", "variant": "seca.a", "monthly": "1"}, {"item": "volume", "variant": "A", "monthly": "2"}]);
    for (spec, expected) in [
        (one(json!({"item": "vm", "monthly": "1"})), "must be one of instance, "),
        (one(json!({"item": "image", "variant": "a", "monthly": "1"})), "has only one price"),
        (one(json!({"item": "gpu", "monthly": "4,50"})), "with a decimal point"),
        (one(json!({"item": "gpu", "monthly": "1000000000"})), "at most nine digits"),
        (prices("2027-03-01", twice), "repeats the item"),
        (prices("2027-02-29", json!([{"item": "gpu", "monthly": "1"}])), "must be a date"),
        (
            json!({"validFrom": "2027-03-01", "currency": "eur", "prices": [{"item": "gpu", "monthly": "1"}]}),
            "capital letters",
        ),
    ] {
        refused(world.put(&price_list("other"), spec), Invalid, expected);
    }
    let same_day = prices("2027-01-01", json!([{"item": "gpu", "monthly": "1"}]));
    refused(world.put(&price_list("other"), same_day), Conflict, "price list first already starts");
}
