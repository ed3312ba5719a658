//! Tests budgets, and the prices in plans.

use rempart_api::ErrorCode;
use rempart_api::action::InstanceAction;
use rempart_api::backup::RESTORED_FROM;

use super::*;
use crate::BackupEvent;
use crate::core::refusal::Refusal;
use crate::workflow::Planned;

fn budget(name: &str) -> Urn {
    Urn::in_tenant(Kind::Budget, "t1", name)
}

fn set_prices(world: &mut World, factor: u32) {
    let price = |item: &str, monthly: u32| json!({"item": item, "monthly": (monthly * factor).to_string()});
    let mut listed =
        vec![json!({"item": "instance", "variant": "big", "monthly": (30 * factor).to_string()})];
    let others = [
        ("instance", 10),
        ("stopped-instance", 0),
        ("gpu", 100),
        ("volume", 1),
        ("snapshot", 1),
        ("backup", 1),
    ];
    listed.extend(
        others
            .into_iter()
            .chain([("public-ip", 3), ("model-endpoint", 7)])
            .map(|(item, monthly)| price(item, monthly)),
    );
    world.put(&price_list("first"), prices("2027-01-01", json!(listed))).unwrap();
}

/// Enforces a budget for the workspace `w1`.
fn limit(world: &mut World, amount: u32) {
    world
        .put(
            &budget("b"),
            json!({"amount": amount, "currency": "EUR", "forWorkspace": "w1", "enforced": true}),
        )
        .unwrap();
}

/// Returns a world with the instance `web`, which costs 12 EUR with its volume, and a budget of `amount`.
fn limited(amount: u32) -> (World, Urn) {
    let mut world = World::for_workflows();
    set_prices(&mut world, 1);
    limit(&mut world, amount);
    let web = world.launched("web", json!({"sku": "dxs", "sizeGB": 2}));
    (world, web)
}

/// Returns the rate of a budget, and its reason if there is one.
fn shown(world: &World, name: &str) -> String {
    let reason = world.explanation(&budget(name)).map(|why| why.reason).unwrap_or_default();
    format!("{} {reason}", world.status(&budget(name))["monthlyRate"].as_str().unwrap()).trim().to_owned()
}

fn cost(planned: Result<Planned, Refusal>) -> String {
    planned.unwrap().monthly_cost.iter().map(ToString::to_string).collect()
}

#[track_caller]
fn over_budget<T: std::fmt::Debug>(outcome: Result<T, Refusal>, added: &str) {
    let refusal = outcome.unwrap_err();
    assert_eq!(refusal.code, Some(ErrorCode::BudgetExceeded), "{refusal:?}");
    assert!(refusal.detail.contains(&format!("adds {added} EUR a month")), "{refusal:?}");
}

#[test]
fn enforced_budget_refuses_each_kind_of_new_spending_and_names_the_amount() {
    let (mut world, web) = limited(13);
    world.add_gpu_skus();
    let refusal = world.put(&volume("data"), volume_spec(2)).unwrap_err();
    assert!(
        refusal
            .detail
            .contains("adds 2.00 EUR a month, for a total of 14.00 EUR, but budget b allows 13.00 EUR")
    );
    world.created(&volume("data"), volume_spec(1));
    assert_eq!(shown(&world, "b"), "13.00 BudgetNearlyReached");
    over_budget(world.put(&volume("data"), volume_spec(2)), "1.00");
    over_budget(world.put(&in_workspace(Kind::PublicIp, "ip"), json!({"version": "IPv4"})), "3.00");
    over_budget(world.put(&in_workspace(Kind::Snapshot, "s"), json!({"instanceRef": web})), "2.00");
    over_budget(world.plan(&web, "resize", json!({"sku": "big"})), "20.00");
    world.stop(&web).unwrap();
    world.converge();
    let resize = serde_json::from_value(json!({"skuRef": "skus/big"})).unwrap();
    over_budget(world.instance_action(&web, InstanceAction::Resize(resize)), "20.00");
    // No host has this GPU, so the instance would wait for one. Its placement could not be refused later.
    over_budget(world.put(&instance("gpu"), instance_with("data", json!({"skuRef": "skus/L4-2"}))), "210.00");
    // Other workspaces are not limited.
    world.created(&Urn::in_workspace(Kind::BlockStorage, "t1", "images", "large"), volume_spec(50));
}

#[test]
fn two_plans_that_each_fit_are_not_both_applied() {
    let (mut world, _) = limited(24);
    let launch = json!({"image": "debian-12", "sku": "dxs", "sizeGB": 2});
    let batches =
        ["a", "b"].map(|name| world.plan(&instance(name), "launch", launch.clone()).unwrap().batch.unwrap());
    let [first, second] = batches.map(|batch| world.apply(Command::Batch(Box::new(batch))));
    first.unwrap();
    over_budget(second, "12.00");
}

#[test]
fn tenant_above_its_budget_can_still_run_repair_and_delete() {
    let (mut world, web) = limited(12);
    set_prices(&mut world, 2);
    assert_eq!(
        (shown(&world, "b"), world.power_state(&web)),
        ("24.00 BudgetExceeded".to_owned(), "on".to_owned())
    );
    for action in [InstanceAction::Stop, InstanceAction::Start] {
        world.instance_action(&web, action).unwrap();
        world.converge();
        assert_eq!(shown(&world, "b"), "24.00 BudgetExceeded");
    }
    world.edit(&web, |put| _ = put.labels.insert("team".into(), "sales".into())).unwrap();
    assert_eq!(cost(world.workflow(&web, "rebuild", json!({}))), "");
    world.converge();

    let backup = in_workspace(Kind::Backup, "monday");
    world.created(&backup, json!({"instanceRef": web}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(1 << 30));
    world.converge();
    assert_eq!(cost(world.workflow(&web, "restore", json!({"backup": "monday", "inPlace": true}))), "");
    world.converge();
    over_budget(world.plan(&instance("big"), "launch", json!({"backup": "monday", "sku": "big"})), "64.00");
    let mut export = world.put_command(&in_workspace(Kind::Snapshot, "export"), json!({"instanceRef": web}));
    over_budget(world.apply(Command::Create(Box::new(export.clone()))), "4.00");
    export.annotations.insert(rempart_api::snapshot::EXPORT_OF.into(), "web".into());
    world.apply(Command::Create(Box::new(export.clone()))).unwrap();
    world.converge();
    world.deleted(&export.urn);
    world.converge();
    assert_eq!(cost(world.workflow(&web, "delete", json!({}))), "The monthly cost falls by 24.00 EUR.");
    // A deletion frees the budget at once, although the host has not confirmed it.
    assert_eq!(shown(&world, "b"), "2.00");
    world.converge();
    let restored = world.workflow(&instance("copy"), "restore", json!({"backup": "monday"})).unwrap();
    assert!(
        restored.warnings.iter().any(|warning| warning.contains("to 26.00 EUR, which is above")),
        "{restored:?}"
    );
}

#[test]
fn endpoint_counts_with_its_parts_before_they_exist() {
    let (mut world, _) = limited(20);
    world.add_model("small", "b", 512);
    let request = json!({"model": "small", "image": "debian-12", "sku": "dxs"});
    over_budget(world.plan(&endpoint(), "serve", request.clone()), "20.00");
    limit(&mut world, 32);
    assert_eq!(cost(world.workflow(&endpoint(), "serve", request)), "The monthly cost rises by 20.00 EUR.");
    assert_eq!(shown(&world, "b"), "32.00 BudgetNearlyReached");
    limit(&mut world, 0);
    world.run_endpoint();
    assert_eq!(
        (shown(&world, "b").as_str(), world.power_state(&instance("endpoint-chat")).as_str()),
        ("32.00 BudgetExceeded", "on")
    );
    over_budget(world.plan(&endpoint(), "serve", json!({"sku": "big"})), "20.00");
    world.deleted(&endpoint());
    assert_eq!(shown(&world, "b"), "12.00 BudgetExceeded");
}

#[test]
fn budget_that_is_not_enforced_warns_above_its_level() {
    let (mut world, web) = limited(1000);
    let warnings = |world: &mut World, spec: Value| {
        world.put(&budget("all"), spec).unwrap();
        let planned = world.plan(&web, "resize", json!({"sku": "big"})).unwrap();
        planned.warnings.iter().map(ToString::to_string).collect::<String>()
    };
    // The tenant also has the volume of its image, of 2 GB.
    assert_eq!(warnings(&mut world, json!({"amount": 100, "currency": "EUR"})), "");
    assert_eq!(
        warnings(&mut world, json!({"amount": 100, "currency": "EUR", "warnAtPercent": 33})),
        "this raises the monthly rate to 34.00 EUR, of the 100.00 EUR of budget all"
    );
    assert!(
        warnings(&mut world, json!({"amount": 33, "currency": "EUR"})).contains("is above the 33.00 EUR")
    );
    world.workflow(&web, "resize", json!({"sku": "big"})).unwrap();
    let smaller = world.plan(&web, "resize", json!({"sku": "dxs"}));
    assert!(smaller.as_ref().unwrap().warnings.is_empty());
    assert_eq!(cost(smaller), "The monthly cost falls by 20.00 EUR.");
}

#[test]
fn budget_that_would_limit_nothing_says_so() {
    let (mut world, _) = limited(1000);
    refused(world.put(&budget("x"), json!({"amount": 1, "currency": "USD"})), Invalid, "prices are in: EUR");
    refused(world.put(&budget("x"), json!({"amount": 1, "currency": "eur"})), Invalid, "capital letters");
    refused(
        world.put(&budget("x"), json!({"amount": 1, "currency": "EUR", "forWorkspace": ""})),
        Invalid,
        "forWorkspace",
    );
    world.created(&budget("x"), json!({"amount": 1, "currency": "EUR", "forWorkspace": "w9"}));
    assert_eq!(shown(&world, "x"), "0.00 WorkspaceMissing");
    world.deleted(&price_list("first"));
    let sku = Urn::in_tenant(Kind::InstanceSku, "public", "seca.dxs");
    world.edit(&sku, |put| _ = put.annotations.insert(MONTHLY_PRICE.into(), "28 CHF".into())).unwrap();
    assert_eq!(shown(&world, "b"), "0.00 OtherCurrency");
    limit(&mut world, 5);
    // The reference spells the SKU differently from its annotation.
    world.created(&volume("boot"), volume_spec(1));
    world.created(&instance("vm"), instance_with("boot", json!({"skuRef": "skus/DXS"})));
    world.created(&budget("swiss"), json!({"amount": 100, "currency": "CHF"}));
    assert_eq!(shown(&world, "swiss"), "56.00");
}

fn restore_volume(world: &mut World, name: &str, size_gb: u32) -> crate::Outcome {
    let mut put = world.put_command(&volume(name), volume_spec(size_gb));
    put.extensions.insert(RESTORED_FROM.into(), "monday".into());
    world.apply(Command::Put(Box::new(put)))
}

/// Returns a world whose instance `web` has a backup, and whose budget allows nothing.
fn backed_up() -> (World, Urn) {
    let (mut world, web) = limited(12);
    let backup = in_workspace(Kind::Backup, "monday");
    world.created(&backup, json!({"instanceRef": web}));
    world.converge();
    world.back_up(&backup, BackupEvent::Stored(0));
    world.converge();
    limit(&mut world, 0);
    (world, web)
}

#[test]
fn only_one_replacement_of_a_lost_volume_passes_the_budget() {
    let (mut world, web) = backed_up();
    over_budget(restore_volume(&mut world, "copy", 2), "2.00");
    world.workflow(&web, "delete", json!({})).unwrap();
    world.converge();
    over_budget(restore_volume(&mut world, "larger", 3), "3.00");
    restore_volume(&mut world, "first", 2).unwrap();
    over_budget(restore_volume(&mut world, "second", 2), "2.00");
    over_budget(restore_volume(&mut world, "first", 3), "1.00");
}

#[test]
fn only_one_replacement_of_a_lost_instance_passes_the_budget() {
    let (mut world, web) = backed_up();
    let request = json!({"backup": "monday"});
    over_budget(world.plan(&instance("copy"), "restore", request.clone()), "12.00");
    world.workflow(&web, "restore", json!({"backup": "monday", "inPlace": true})).unwrap();
    world.converge();
    world.workflow(&web, "delete", json!({})).unwrap();
    world.converge();
    over_budget(world.plan(&instance("big"), "restore", json!({"backup": "monday", "sku": "big"})), "30.00");
    world.workflow(&instance("first"), "restore", request.clone()).unwrap();
    over_budget(world.plan(&instance("second"), "restore", request), "12.00");
}

#[test]
fn only_one_export_snapshot_of_an_administrator_passes_the_budget() {
    let (mut world, web) = backed_up();
    let editor = json!({"roles": ["seca.workspace-editor"], "subs": ["bob"], "scopes": [{}]});
    world.created(&Urn::in_tenant(Kind::RoleAssignment, "t1", "bob"), editor);
    let owner = world.actor.clone();
    let mut export = |actor: &str, name: &str, of: &str| {
        world.actor = actor.into();
        let mut put = world.put_command(&in_workspace(Kind::Snapshot, name), json!({"instanceRef": web}));
        put.annotations.insert(rempart_api::snapshot::EXPORT_OF.into(), of.into());
        let outcome = world.apply(Command::Create(Box::new(put)));
        world.converge();
        outcome
    };
    over_budget(export(&owner, "a", "x"), "2.00");
    over_budget(export("bob", "a", "web"), "2.00");
    export(&owner, "a", "web").unwrap();
    over_budget(export(&owner, "b", "web"), "2.00");
}

#[test]
fn a_sku_cannot_lose_its_price_unnoticed() {
    let (mut world, web) = limited(100);
    let sku = world.state.targets(world.get(&web), Kind::InstanceSku).next().unwrap();
    let mut put = world.put_command(&sku, world.get(&sku).spec.to_json());
    for (price, is_valid) in [
        ("4,50 EUR", false),
        ("4.50 €", false),
        ("4.50", false),
        ("4.50 eur", false),
        ("4.50 EUO", false),
        ("4.50 EUR", true),
    ] {
        put.annotations.insert(MONTHLY_PRICE.into(), price.into());
        assert_eq!(crate::check_sku_price(&put).is_ok(), is_valid, "{price}");
    }
    world.apply(Command::Put(Box::new(put))).unwrap();
    refused(world.delete(&sku), crate::RefusalClass::Conflict, "would become free");
    let listed = json!([{"item": "instance", "variant": "dxs", "monthly": "4.50"}]);
    world.put(&price_list("first"), prices("2027-01-01", listed)).unwrap();
    world.deleted(&sku);
}
