use super::*;

fn check(method: Method, path: &str) -> String {
    match Route::parse(path).ok_or_else(no_route).and_then(|route| route.target.call(&method)) {
        Ok(call) => match call {
            Call::Unlock { urn, .. } => format!("unlock {urn}"),
            Call::List { from: urn, .. } => format!("list {} {}", urn.kind(), urn.tenant()),
            Call::Get { urn } => format!("get {urn}"),
            Call::Put { urn, .. } | Call::Create { urn, .. } => format!("put {urn}"),
            Call::Delete { urn, .. } => format!("delete {urn}"),
            Call::Power { urn, action, .. } => format!("{action:?} {urn}"),
            Call::Instance { urn, action, .. } => format!("want {} {urn}", action.name()),
            Call::Host { urn, action: HostAction::Drain(_), .. } => format!("drain {urn}"),
            Call::CancelMigration { urn } => format!("cancel {urn}"),
            Call::Host { urn, action, .. } => format!("{action:?} {urn}"),
            Call::Restore { urn, .. } => format!("restore {urn}"),
            Call::User(command) => format!("{} {}", command.event.name(), command.urn),
            Call::FillModel(command) => format!("fill {}", command.urn),
            Call::Fill { urn, .. } => format!("fill {urn}"),
            Call::Explain { urn } => format!("explain {urn}"),
            Call::Trace { urn, .. } => format!("trace {urn}"),
            Call::Orphans { .. } => "orphans".to_owned(),
            Call::Repair { host, uid, repair } => format!("{} {uid} {host}", repair.name()),
            Call::Adopt { host, uid, .. } => format!("adopt {uid} {host}"),
            Call::Session(..) | Call::Login(..) | Call::Member(_) | Call::RequireSecondFactor { .. } => {
                unreachable!("only static routes make it")
            }
            Call::SignIn { region, .. } => format!("sign in {region}"),
            Call::Workflow { urn, workflow, .. } => format!("{} {urn}", workflow.name()),
            Call::Batch { region, .. } => format!("batch {region}"),
            Call::CarryOut { region, .. } => format!("carry out {region}"),
        },
        Err(ApiError::MethodNotAllowed(allowed)) => format!("405 {allowed}"),
        Err(_) => "404".to_owned(),
    }
}

#[test]
fn every_kind_has_only_item_and_collection_routes() {
    for row in Kind::table() {
        let urn = Urn::in_network(row.kind, "t", "w", "n", "x").sibling(row.kind, "x");
        let path = format!("/providers/{}/{}", row.provider.id(), urn.path());
        let collection = path.strip_suffix("/x").unwrap();
        assert_eq!(check(Method::GET, &path), format!("get {urn}"));
        assert_eq!(check(Method::GET, collection), format!("list {} {}", row.kind, urn.tenant()));
        assert_eq!(check(Method::POST, collection), "405 GET");
        let put = check(Method::PUT, &path);
        let writable = row.verbs == Verbs::All;
        assert_eq!(put, if writable { format!("put {urn}") } else { "405 GET".to_owned() });
        assert!(check(Method::PATCH, &path).starts_with("405"));
        let explain = format!("/providers/rempart.explain/v1/{}/{}", row.provider.name(), urn.path());
        assert_eq!(check(Method::GET, &explain), format!("explain {urn}"));
        assert_eq!(check(Method::PUT, &explain), "405 GET");
        assert_eq!(check(Method::GET, explain.strip_suffix("/x").unwrap()), "404");
    }
}

#[test]
fn region_routes_differ_for_operators_and_tenants() {
    let regions = "/providers/rempart.catalogue/v1/regions";
    let region = format!("{regions}/eu-1");
    assert_eq!(check(Method::GET, regions), "list region ");
    assert_eq!(check(Method::PUT, regions), "405 GET");
    for (method, expected) in [
        (Method::GET, "get seca.region/v1/regions/eu-1"),
        (Method::PUT, "put seca.region/v1/regions/eu-1"),
        (Method::DELETE, "405 GET, PUT"),
        (Method::POST, "405 GET, PUT"),
    ] {
        assert_eq!(check(method, &region), expected);
    }
    assert_eq!(check(Method::PUT, &format!("{region}/zones")), "404");
    assert_eq!(check(Method::PUT, "/providers/rempart.catalogue/v1/tenants/t/regions/eu-1"), "404");
    for (path, operators) in
        [(region.as_str(), true), (regions, true), ("/providers/seca.region/v1/regions", false)]
    {
        let route = Route::parse(path).unwrap();
        assert_eq!(route.is_operators(), operators, "{path}");
        assert!(route.target.form().template().starts_with("regions"), "{path}");
    }
}

#[test]
fn orphans_are_listed_and_repaired() {
    let all = "/providers/rempart.fleet/v1/orphans";
    let uid = Uuid::from_u128(7);
    assert_eq!(check(Method::GET, all), "orphans");
    assert_eq!(check(Method::PUT, all), "405 GET");
    for repair in [Repair::Quarantine, Repair::Remove, Repair::Release] {
        let path = format!("{all}/h1:{uid}/{}", repair.name());
        assert_eq!(check(Method::POST, &path), format!("{} {uid} rempart.fleet/v1/hosts/h1", repair.name()));
        assert_eq!(check(Method::GET, &path), "405 POST");
    }
    let path = format!("{all}/h1:{uid}/adopt");
    assert_eq!(check(Method::POST, &path), format!("adopt {uid} rempart.fleet/v1/hosts/h1"));
    assert_eq!(check(Method::DELETE, &path), "405 POST");
    for invalid in ["/h1", "/h1/remove", "/h1:x/remove", &format!("/h1:{uid}/mend"), &format!("/h1:{uid}")] {
        assert_eq!(check(Method::POST, &format!("{all}{invalid}")), "404", "{invalid}");
    }
}

#[test]
fn actions_aliases_and_invalid_paths_are_routed() {
    let instance = "/providers/seca.compute/v1/tenants/t/workspaces/w/instances/x";
    assert_eq!(
        check(Method::POST, &format!("{instance}/start")),
        "Start seca.compute/v1/tenants/t/workspaces/w/instances/x"
    );
    assert_eq!(check(Method::GET, &format!("{instance}/start")), "405 POST");
    assert_eq!(check(Method::POST, &format!("{instance}/cordon")), "404");
    for row in Kind::table() {
        let urn = Urn::in_network(row.kind, "t", "w", "n", "x").sibling(row.kind, "x");
        for action in row.actions {
            let path = format!("/providers/{}/{}/{action}", row.provider.id(), urn.path());
            let answer = check(Method::POST, &path).to_lowercase();
            let named = action.replace('-', "");
            assert_eq!(answer, format!("{named} {urn}"), "an action of the table without a route");
        }
    }
    assert_eq!(check(Method::POST, &format!("{instance}/explode")), "404");
    assert_eq!(
        check(Method::PUT, "/providers/seca.compute/v1/tenants/seca/skus/x"),
        "put seca.compute/v1/tenants/public/skus/x"
    );
    for (tenant, alias) in [("t", None), ("public", None), ("seca", Some("seca"))] {
        for path in ["skus", "skus/x"] {
            let path = format!("/providers/seca.compute/v1/tenants/{tenant}/{path}");
            let route = Route::parse(&path);
            assert_eq!(route.expect("a route").alias.as_deref(), alias, "{path}");
        }
    }
    for invalid in [
        "/",
        "/providers",
        "/providers/seca.compute",
        "/providers/seca.compute/v1",
        "/providers/seca.compute/v2/tenants/t/skus",
        "/providers/seca.compute/v1/tenants/t%2Fu/skus/x",
        "/providers/seca.compute/v1/tenants//skus/x",
        "/providers/seca.compute/v1/tenants/t/skus/%ff",
        "/providers/seca.compute/v1/tenants/t/skus/%0",
        "/providers/seca.storage/v1/tenants/t/workspaces/w/instances/x",
    ] {
        assert_eq!(check(Method::GET, invalid), "404", "{invalid}");
    }
}
