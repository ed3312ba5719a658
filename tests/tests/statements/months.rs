//! Tests the turn of a month with a running controller, on a clock that the test advances.

use std::process::Command;

use rempart_api::billing::{Amount, Month, Statement, StatementState};
use rempart_api::client::Client;
use rempart_api::{Kind, Timestamp, Urn};
use rempart_tests::{Cluster, ShiftedClock, WAIT_TIMEOUT, binary, stdout_of, until_some};
use serde_json::{Value, json};

use crate::restore::usage;

const HOUR_MS: i64 = 3_600_000;

fn hours_after(time: Timestamp, hours: i64) -> Timestamp {
    Timestamp::from_unix_ms(time.unix_ms() + hours * HOUR_MS)
}

/// Returns a token that is valid by `clock`.
fn token(cluster: &Cluster, clock: &ShiftedClock, subject: &str) -> String {
    let mut command = Command::new(binary("rempart-controller").expect("it is built"));
    command.args(["token", "--lifetime-seconds", "86400", "--subject", subject]);
    command.arg("--cluster-dir").arg(cluster.layout.cluster_dir()).envs(clock.environment());
    stdout_of(&mut command).trim().to_owned()
}

async fn wait_for(client: &Client, month: Month, state: StatementState) -> Statement {
    until_some(&format!("{month} to be {state:?}"), WAIT_TIMEOUT, || async {
        let found =
            client.statement(Some("acme"), Some(month), "item").await.map_err(|error| error.to_string())?;
        if found.state == state { Ok(found) } else { Err(format!("{found:?}")) }
    })
    .await
}

/// Returns the start, the end and the amount of the only line that the export of `month` has.
async fn line(cluster: &Cluster, token: &str, month: Month, query: &str) -> (Timestamp, Timestamp, Amount) {
    let url = format!(
        "{}/providers/rempart.billing/v1/tenants/acme/statements/{month}/lines?format=json{query}",
        cluster.layout.url(1)
    );
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let text =
        http.get(url).bearer_auth(token).send().await.expect("an answer").text().await.expect("a body");
    let lines: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(lines["items"].as_array().map(Vec::len), Some(1), "{text}");
    serde_json::from_value(json!(["from", "to", "amount"].map(|field| &lines["items"][0][field])))
        .expect("a line")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn month_closes_at_midnight_unless_the_control_plane_was_away() {
    let dir = tempfile::tempdir().expect("a directory");
    let first = Month::of(hours_after(ShiftedClock::real_time(), 24));
    let second = first.next();
    let clock = ShiftedClock::at(hours_after(first.end(), -3));
    let environment = clock.environment();
    let environment = environment.each_ref().map(|(name, value)| (*name, value.as_str()));
    let mut cluster = Cluster::start_with(&dir.path().join("c"), 1, &environment).await.expect("a cluster");
    let url = cluster.layout.url(1);
    let sign_in =
        |cluster: &Cluster, subject| Client::new(&url, &token(cluster, &clock, subject)).expect("a client");
    let [operator, alice] = ["operator", "alice"].map(|subject| sign_in(&cluster, subject));
    for (name, from, monthly) in [("old", first, "7440"), ("new", second, "100")] {
        let prices = json!([{ "item": "public-ip", "monthly": monthly }]);
        let spec = json!({ "validFrom": format!("{from}-01"), "currency": "EUR", "prices": prices });
        operator
            .put(&Urn::global(Kind::PriceList, name), &json!({ "spec": spec }))
            .await
            .expect("a price list");
    }
    super::create_tenant(&operator).await;
    let address = usage::create_address(&operator, &alice).await;
    let shown = wait_for(&alice, first, StatementState::Open).await;

    clock.set(hours_after(first.end(), 1));
    let closed = wait_for(&alice, first, StatementState::Closed).await;
    let alices = token(&cluster, &clock, "alice");
    let (from, to, amount) = line(&cluster, &alices, first, "").await;
    assert_eq!((to, amount), (first.end(), closed.totals[0].amount));
    let share =
        |from: Timestamp| u128::try_from(first.end().unix_ms() - from.unix_ms()).expect("it is earlier");
    let expected = Amount::whole(7440).0 * share(from) / share(first.start());
    assert!(amount.0.abs_diff(expected) < 10_000, "{amount} is not within a cent of {expected} millionths");
    assert_eq!(line(&cluster, &alices, second, "").await.0, second.start());
    let earlier = line(&cluster, &alices, first, &format!("&until={}", shown.until)).await;
    assert_eq!(earlier.2, shown.totals[0].amount, "a download ends where the page's total did");

    // The controller is away for the rest of the second month.
    cluster.take(1).terminate();
    clock.set(hours_after(second.end(), 1));
    cluster.start_controller(1).expect("it starts");
    let [operator, alice] = ["operator", "alice"].map(|subject| sign_in(&cluster, subject));
    let held = wait_for(&alice, second, StatementState::Held).await;
    assert_eq!(held.totals[0].amount, Amount::whole(100));
    let waive = serde_json::from_value(json!({ "unobserved": "waive" })).expect("a request");
    operator.close_month(second, waive).await.expect("closed");
    let waived = wait_for(&alice, second, StatementState::Closed).await;
    assert!(waived.totals[0].amount < Amount::whole(1), "only the first hour was observed: {waived:?}");

    usage::delete_address(&alice, &address).await;
    operator.delete(&Urn::global(Kind::PriceList, "old")).await.expect("deleted");
    assert_eq!(wait_for(&alice, first, StatementState::Closed).await, closed);
}
