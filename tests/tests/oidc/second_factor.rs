//! Tests the requirement of a second factor with an identity provider, the CLI and an emergency token.

use rempart_api::audit::AuditQuery;
use rempart_api::{Kind, Urn};
use rempart_tests::{WAIT_TIMEOUT, binary, stdout_of, until};
use serde_json::{Value, json};

use super::sign_in::fixture;
use crate::web::terminal::Terminal;

const WORKSPACES: &str = "/providers/seca.workspace/v1/tenants/acme/workspaces";
const TENANT_ACCESS: &str = "/providers/rempart.identity/v1/tenants/acme/access";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_factor_is_required_without_locking_anyone_out() {
    let settings =
        [("REMPART_OPERATORS", "operator,corp:alice"), ("REMPART_SELF_SERVICE_QUOTA", "instances=2")];
    let lab = fixture(&settings).await;
    let url = lab.cluster.layout.url(1);
    let operator = lab.cluster.client(1, "operator").expect("a client");
    let acme = Urn::global(Kind::Tenant, "acme");
    operator.put(&acme, &json!({ "spec": { "owners": ["corp:alice", "bob"] } })).await.expect("a tenant");
    assert!(lab.begin(&mut lab.browser(), "/").await.contains("acr_values=gold"));
    let (mut weak, _) = lab.sign_in("alice", json!({ "amr": ["pwd"] })).await;
    let (mut strong, _) = lab.sign_in("alice", json!({ "acr": "gold" })).await;
    let everyone = json!({ "secondFactor": "everyone" });
    assert_eq!(weak.post(TENANT_ACCESS, &everyone).await.status, 409);

    // A login inherits the second factor of the browser that approves it.
    let terminal = Terminal::new();
    let login = terminal.login(&url);
    assert_eq!(strong.post(&login.path, &json!({ "approve": true })).await.status, 204);
    login.finish();
    terminal.succeeds("access second-factor everyone -t acme --yes");
    assert_eq!(weak.get(WORKSPACES).await.body["code"], "second-factor-required");
    assert_eq!(weak.get("/session").await.body["subject"], "corp:alice");
    assert_eq!(strong.get(WORKSPACES).await.status, 200);
    let report =
        || serde_json::from_str::<Value>(&terminal.succeeds("access list -t acme -o json")).expect("JSON");
    until("the recorded use", WAIT_TIMEOUT, || report().to_string().contains("provider-with-second-factor"))
        .await;
    assert_eq!(
        report()["subjects"][0],
        json!({ "subject": "bob", "hasFullAccess": true, "grants": [], "lastUses": [], "lacksSecondFactor": true })
    );

    terminal.succeeds("access second-factor operators --yes");
    assert_eq!(operator.get(&acme).await.expect_err("a refusal").status(), Some(403));
    // A new user needs no second factor to get a self-service tenant.
    let (carol, _) = lab.sign_in("carol", json!({})).await;
    assert_eq!(carol.get("/session").await.body["tenants"].as_array().map(Vec::len), Some(1));

    let mut mint = std::process::Command::new(binary("rempart-controller").expect("it is built"));
    mint.args(["token", "--emergency", "--subject", "operator", "--cluster-dir"])
        .arg(lab.cluster.layout.cluster_dir());
    let token = stdout_of(&mut mint);
    let as_root = |line: &str| {
        stdout_of(
            Terminal::new().command(line).env("REMPART_SERVER", &url).env("REMPART_TOKEN", token.trim()),
        )
    };
    until("the recorded emergency", WAIT_TIMEOUT, || {
        as_root("access list --installation").contains("emergency token")
    })
    .await;
    assert!(
        as_root("sovereignty --language en -o json")
            .contains("Operators do. Tenants that require one of their members: 1 of 2")
    );
    as_root("access second-factor nobody --installation");
    let trail = operator.audit(None, &AuditQuery::default()).await.expect("the audit trail");
    let actions: Vec<&str> = trail.items.iter().map(|entry| entry.action.as_str()).collect();
    for action in [
        "require-second-factor",
        "require-second-factor-of-operators",
        "accept-emergency-token",
        "waive-second-factor",
    ] {
        assert!(actions.contains(&action), "{action} is not in {actions:?}");
    }
}
