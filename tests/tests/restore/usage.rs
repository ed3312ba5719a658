//! Creates usage records without a host, for the tests of backups and of new controllers.

use rempart_api::client::Client;
use rempart_api::{Kind, Urn};
use serde_json::json;

/// Gives the tenant `acme` a public IP in a new workspace, and returns it.
pub(crate) async fn create_address(operator: &Client, alice: &Client) -> Urn {
    let pool = json!({ "spec": { "blocks": ["203.0.113.8/31"] } });
    operator.put(&Urn::global(Kind::AddressPool, "metered"), &pool).await.expect("a pool");
    alice.put(&Urn::in_tenant(Kind::Workspace, "acme", "metered"), &json!({})).await.expect("a workspace");
    let address = Urn::in_workspace(Kind::PublicIp, "acme", "metered", "ip");
    alice.put(&address, &json!({ "spec": { "version": "IPv4" } })).await.expect("an address");
    address
}

/// Deletes that address and its workspace, which leaves one usage record.
pub(crate) async fn delete_address(alice: &Client, address: &Urn) {
    alice.delete(address).await.expect("accepted");
    alice.delete(&address.parent().expect("its workspace")).await.expect("accepted");
}
