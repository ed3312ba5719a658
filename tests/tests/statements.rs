//! Tests statements and budgets through the CLI, from a price list to the exports.

mod months;

use rempart_api::billing::{Amount, Month, Statement, StatementLine};
use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use rempart_tests::database::query;
use rempart_tests::{Cluster, stdout_of, tenant_command};
use serde_json::{Value, json};

use crate::restore::usage;

/// Starts a cluster with the tenant `acme`, and a price at which an address costs something within milliseconds.
async fn start(dir: &std::path::Path) -> (Cluster, Client, Client) {
    let cluster = Cluster::start(&dir.join("c"), 1).await.expect("a cluster");
    cluster.settled_version().await;
    let [operator, alice] =
        ["operator", "alice"].map(|subject| cluster.client(1, subject).expect("a client"));
    let prices = json!([{ "item": "public-ip", "variant": "ipv4", "monthly": "900000000" }]);
    let list = json!({ "spec": { "validFrom": "2020-01-01", "currency": "EUR", "providerName": "Example", "prices": prices } });
    operator.put(&Urn::global(Kind::PriceList, "all"), &list).await.expect("a price list");
    create_tenant(&operator).await;
    (cluster, operator, alice)
}

async fn create_tenant(operator: &Client) {
    let tenant = json!({ "spec": { "owners": ["alice"] } });
    operator.put(&Urn::global(Kind::Tenant, "acme"), &tenant).await.expect("a tenant");
}

/// Stores `count` copies of the only record of a resource, for as many other resources. Each lasts the whole of the year 2020.
fn copy_record(cluster: &Cluster, count: u32) {
    let sql = format!(
        "INSERT INTO usage_record SELECT 0, n, tenant_uid, new, 1577836800000, 1609459200000, \
           (body::jsonb || jsonb_build_object('uid', new, 'from', '2020-01-01T00:00:00Z', 'to', '2021-01-01T00:00:00Z'))::json \
         FROM usage_record, generate_series(1, {count}) n, LATERAL (SELECT md5(n::text)::uuid AS new) uids"
    );
    query(&cluster.layout, 1, &sql).expect("copies");
}

/// Sets a budget that the one existing address uses up, and tries to create another.
fn check_budget(cluster: &Cluster, dir: &std::path::Path) {
    let run = |line: &str| {
        let output = tenant_command(cluster, dir, line).output().expect("it runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    };
    let manifest = "metadata: {kind: public-ip, workspace: metered, name: second}\nspec: {version: IPv4}\n";
    std::fs::write(dir.join("ip.yaml"), manifest).expect("written");
    let list = "metadata: {kind: price-list, name: later}\n\
                spec: {validFrom: '2999-01-01', currency: EUR, prices: [{item: public-ip, variant: ipv5, monthly: '1'}]}\n";
    std::fs::write(dir.join("list.yaml"), list).expect("written");
    let mut apply = tenant_command(cluster, dir, "apply -f list.yaml");
    let output = apply
        .env("REMPART_TOKEN", cluster.layout.token("operator").expect("a token"))
        .output()
        .expect("it runs");
    assert!(String::from_utf8_lossy(&output.stderr).contains("no variant ipv5"), "{output:?}");
    for (line, succeeds, expected) in [
        ("budget set all --amount 9,50", false, "a whole number"),
        ("budget set all --amount 5 --currency usd", false, "prices are in: EUR"),
        ("budget set all --amount 900000000", true, "BudgetNearlyReached"),
        ("apply -f ip.yaml --dry-run", true, "The monthly cost rises by 900000000.00 EUR."),
        (
            "apply -f ip.yaml --dry-run --atomic",
            true,
            "to 1800000000.00 EUR, which is above the 900000000.00 EUR of budget all",
        ),
        ("budget set all --enforce --for-workspace metered", true, "for workspace metered"),
        ("apply -f ip.yaml", false, "adds 900000000.00 EUR a month"),
        ("budget delete all --yes", true, ""),
    ] {
        let (has_succeeded, text) = run(line);
        assert!(has_succeeded == succeeds && text.contains(expected), "{line}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statement_and_its_exports_have_the_same_total() {
    let dir = tempfile::tempdir().expect("a directory");
    let (cluster, operator, alice) = start(dir.path()).await;
    let rempart = |line: &str| stdout_of(&mut tenant_command(&cluster, dir.path(), line));
    let fails = |line: &str, expected: &str| {
        let output = tenant_command(&cluster, dir.path(), line).output().expect("it runs");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && stderr.contains(expected), "{line}: {stderr}");
    };
    assert!(rempart("prices").contains("900000000.00 EUR"));
    let address = usage::create_address(&operator, &alice).await;
    let running = alice.statement(Some("acme"), None, "workspace").await.expect("a statement");
    assert!(running.totals[0].forecast > running.totals[0].amount && running.groups[0].name == "metered");
    check_budget(&cluster, dir.path());
    usage::delete_address(&alice, &address).await;
    let statement: Statement = serde_json::from_str(&rempart("statement show -o json")).expect("a statement");
    let total = statement.totals[0].amount;
    assert!(total > Amount(0) && statement.totals[0].forecast == total, "{statement:?}");

    // A price that is gone still applies to its time.
    copy_record(&cluster, 2001);
    operator.delete(&Urn::global(Kind::PriceList, "all")).await.expect("deleted");
    assert!(rempart("statement show --by item").contains(&format!("{total} EUR")));
    let lines = |line: &str| -> Vec<StatementLine> {
        let mut exported: Value = serde_json::from_str(&rempart(line)).expect("JSON");
        serde_json::from_value(exported["items"].take()).expect("lines")
    };
    assert_eq!(
        Vec::from_iter(lines("statement export --format json").iter().map(|line| line.amount)),
        [Some(total)]
    );
    assert!(rempart("statement export").contains(&format!(",{total},EUR,")));
    std::fs::write(dir.path().join("bill.csv"), rempart("statement export --format focus")).expect("written");
    let report = rempart("dependence bill.csv -o json");
    assert!(report.contains(&format!("\"{total}\"")), "{total}: {report}");
    let paged = lines("statement export 2020-02 --format json");
    assert!(paged.len() == 2001 && paged.is_sorted_by(|one, next| one.uid < next.uid));
    assert!(paged.iter().all(|line| line.quantity == "1.000000000" && line.amount.is_none()));

    fails("statement show 2999-01", "a month up to");
    fails("statement show --by colour", "label:KEY");
    fails("statement show --all-tenants", "permission");
    let waive = serde_json::from_value(json!({ "unobserved": "waive" })).expect("a request");
    let refused = operator.close_month(Month::of(statement.until), waive).await.expect_err("it is open");
    assert!(refused.to_string().contains("has not ended"), "{refused}");

    // The operator can still bill a deleted tenant, and its successor sees nothing of it.
    let tenant = Urn::global(Kind::Tenant, "acme");
    operator
        .put(&tenant, &json!({ "spec": { "owners": ["alice"], "suspended": true } }))
        .await
        .expect("suspended");
    operator.delete(&tenant).await.expect("deleted");
    rempart_tests::until_some("the tenant to be gone", rempart_tests::WAIT_TIMEOUT, || async {
        operator.get(&tenant).await.err().filter(|error| error.status() == Some(404)).ok_or_else(String::new)
    })
    .await;
    create_tenant(&operator).await;
    assert_eq!(lines("statement export --format json"), []);
    let all = operator.statement(None, None, "workspace").await.expect("a statement");
    assert_eq!((all.groups[0].name.as_str(), all.groups[0].cost.amount), ("acme/metered", total));

    query(&cluster.layout, 1, "INSERT INTO audit_gap VALUES (1, 1)").expect("a gap");
    let token = cluster.layout.token("operator").expect("a token");
    let url = format!("{}/providers/rempart.billing/v1/statements/current", cluster.layout.url(1));
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    assert_eq!(http.get(url).bearer_auth(token).send().await.expect("an answer").status(), 503);
}
