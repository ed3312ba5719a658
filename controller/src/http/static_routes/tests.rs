use std::collections::BTreeSet;

use axum::routing::{MethodRouter, get};

use super::super::{Interface, routes};
use super::*;

/// Extracts a router's paths from its debug output.
fn paths(router: &axum::Router<Arc<HttpSettings>>) -> BTreeSet<String> {
    let text = format!("{router:?}");
    let own = text.split("fallback_router:").next().unwrap();
    own.split('"').filter(|part| part.starts_with('/')).map(str::to_owned).collect()
}

/// Extracts a handler's methods from its debug output.
fn methods(handler: &MethodRouter<Arc<HttpSettings>>) -> BTreeSet<String> {
    let text = format!("{handler:?}");
    let all = ["get", "head", "delete", "options", "patch", "post", "put", "trace", "connect"];
    let missing = |method: &&str| text.contains(&format!(" {method}: None,"));
    assert!(all.iter().any(missing), "it is listed otherwise by now: {text}");
    all.into_iter().filter(|method| !missing(method)).map(str::to_owned).collect()
}

#[test]
fn router_matches_the_table_exactly() {
    let table: BTreeSet<_> = TABLE.iter().map(|row| row.path.to_owned()).collect();
    assert_eq!(paths(&routes(Interface::All)), table);
    for row in TABLE.iter() {
        let declared: BTreeSet<_> = row.methods.iter().map(|(method, _)| (*method).to_owned()).collect();
        assert_eq!(methods(&row.router()), declared, "{}", row.path);
    }
    // An extra route or method would be detected.
    let more = routes(Interface::All).route("/more", get(readiness));
    assert!(paths(&more).contains("/more"));
    assert_eq!(methods(&get(readiness).put(readiness)), ["get".to_owned(), "put".to_owned()].into());
}
