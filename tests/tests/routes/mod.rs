//! Tests authorisation for every documented route, method and kind of caller. Unauthorised callers must get the same response, with
//! the same timing, for existing and missing resources.
//!
//! Routes come from the server's OpenAPI document, which `controller/src/http/{fixed,openapi}/tests.rs` proves to match the router
//! exactly. A route that is not classified here fails the test.

mod classes;
mod fixture;
mod outsiders;

use rempart_tests::Cluster;

use crate::routes::classes::{Caller, access};
use crate::routes::fixture::{Fixture, operations};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_route_enforces_its_access_class() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = Cluster::start(&dir.path().join("c"), 1).await.expect("a cluster");
    let fixture = Fixture::open(&cluster).await;
    let operations = operations(&fixture).await;
    assert!(operations.len() > 100, "{}", operations.len());
    let mut mismatches = Vec::new();
    for operation in &operations {
        for caller in Caller::ALL {
            let (status, body) =
                fixture.call_without_effect(operation, &fixture::EXISTING, caller.token(&fixture)).await;
            let got = (status != 401, status != 401 && status != 403);
            if got != access(operation, caller) {
                mismatches.push(format!("{caller:?}: {operation:?}: {status} {body}"));
            }
        }
    }
    assert_eq!(mismatches, Vec::<String>::new());
    assert!(fixture.is_intact().await, "a refused or invalid request changed the state");
}
