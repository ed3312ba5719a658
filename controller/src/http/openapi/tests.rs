use std::collections::BTreeSet;
use std::path::Path;

use axum::http::Method;
use rempart_api::Urn;

use super::super::route::Route;
use super::*;

/// Returns whether an operation is a static route, which the resource router does not handle.
fn is_fixed(method: &str, path: &str) -> bool {
    let route = static_routes::TABLE.iter().find(|row| row.path == path);
    route.is_some_and(|row| row.methods.iter().any(|(allowed, _)| *allowed == method))
}

fn operations() -> BTreeSet<(String, String)> {
    let document = document();
    let paths = document["paths"].as_object().unwrap();
    let methods = |item: &Value| item.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let all =
        paths.iter().flat_map(|(path, item)| methods(item).into_iter().map(|method| (method, path.clone())));
    all.filter(|(method, _)| method != "parameters").collect()
}

/// Fills in a value for every path parameter.
fn filled(path: &str) -> String {
    let name = |part| match part {
        // These parameters have a fixed set of values or a fixed format.
        "{provider}" => "seca.compute",
        "{id}" => "h1:00000000-0000-0000-0000-000000000007",
        "{repair}" => "remove",
        part if part.starts_with('{') => "x",
        part => part,
    };
    path.split('/').map(name).collect::<Vec<_>>().join("/")
}

fn is_routed(method: &str, path: &str) -> bool {
    let method = Method::from_bytes(method.to_uppercase().as_bytes()).unwrap();
    Route::parse(&filled(path)).is_some_and(|route| route.target.call(&method).is_ok())
}

#[test]
fn every_operation_has_its_route() {
    for (method, path) in operations() {
        // Its collections depend on its provider: `route` tries it with every kind.
        let explain = path.starts_with("/providers/rempart.explain/");
        assert!(explain || is_fixed(&method, &path) || is_routed(&method, &path), "{method} {path}");
    }
}

#[test]
fn every_route_is_in_the_document() {
    let all = operations();
    let known = |method: &str, path: &str| {
        all.iter().any(|(other_method, at)| other_method == method && filled(at) == path)
    };
    for row in Kind::table() {
        let urn = Urn::in_network(row.kind, "x", "x", "x", "x").sibling(row.kind, "x");
        let item = format!("/providers/{}/{}", row.provider.id(), urn.path());
        let collection = item.strip_suffix("/x").unwrap();
        assert!(known("get", collection), "{collection}");
        for method in ["get", "put", "delete"] {
            assert_eq!(known(method, &item), is_routed(method, &item), "{method} {item}");
        }
        if let Some(under) = row.kept_under {
            let item = format!("/providers/{}/v1/{}", under.name(), urn.path());
            assert!(known("get", item.strip_suffix("/x").unwrap()), "{item}");
            for method in ["get", "put", "delete"] {
                assert_eq!(known(method, &item), is_routed(method, &item), "{method} {item}");
            }
        }
        for beneath in row.actions.iter().copied().chain(["content"]) {
            let path = format!("{item}/{beneath}");
            for method in ["post", "put"] {
                assert_eq!(known(method, &path), is_routed(method, &path), "{method} {path}");
            }
        }
    }
    for row in static_routes::TABLE.iter() {
        for (method, access) in &row.methods {
            assert!(all.contains(&((*method).to_owned(), row.path.to_owned())), "{method} {}", row.path);
            // Routes that take no API token declare that.
            let open = document()["paths"][row.path][*method]["security"] == json!([]);
            assert_eq!(
                open,
                matches!(access, Access::Public { .. } | Access::Browsers | Access::ConsoleToken),
                "{method} {}",
                row.path
            );
        }
    }
}

#[test]
fn references_resolve_and_names_are_unique() {
    fn references(value: &Value, found: &mut Vec<String>) {
        match value {
            Value::Object(members) => {
                if let Some(Value::String(to)) = members.get("$ref") {
                    found.push(to.clone());
                }
                members.values().for_each(|value| references(value, found));
            }
            Value::Array(items) => items.iter().for_each(|value| references(value, found)),
            _ => {}
        }
    }
    let document = document();
    let mut found = Vec::new();
    references(&document, &mut found);
    assert!(found.len() > 100);
    for to in found {
        assert!(document.pointer(to.strip_prefix('#').unwrap()).is_some(), "{to}");
    }
    let mut ids = BTreeSet::new();
    for item in document["paths"].as_object().unwrap().values() {
        for operation in
            item.as_object().unwrap().values().filter_map(|operation| operation["operationId"].as_str())
        {
            assert!(ids.insert(operation.to_owned()), "{operation}");
        }
    }
}

/// Regenerate with `OPENAPI_WRITE=1 make check ONLY=rempart_controller::http::openapi`.
#[test]
fn committed_document_is_up_to_date() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/openapi.json");
    if std::env::var_os("OPENAPI_WRITE").is_some() {
        std::fs::write(&file, TEXT.as_str()).unwrap();
    }
    let actual = std::fs::read_to_string(&file).unwrap_or_default();
    assert!(actual == *TEXT, "docs/openapi.json is out of date; regenerate it (see this test)");
}
