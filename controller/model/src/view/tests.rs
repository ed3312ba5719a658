use rempart_api::Kind;
use rempart_api::backup::{BackupStatus, ScheduleStatus};
use rempart_api::compute::{InstanceSpec, InstanceStatus};
use rempart_api::effective_rules::EffectiveGroupStatus;
use rempart_api::fleet::HostStatus;
use rempart_api::network::{NetworkStatus, NicStatus, PublicIpStatus, RouteTableStatus, SubnetStatus};
use rempart_api::snapshot::SnapshotStatus;
use rempart_api::storage::{ImageStatus, VolumeStatus};
use rempart_api::tenancy::UsageStatus;
use rempart_api::workspace::WorkspaceStatus;
use serde_json::json;

use super::*;
use crate::core::command::BackupEvent;
use crate::core::object::Detail;
use crate::fixture::*;

const SHOW: ViewOptions<'_> = ViewOptions {
    public_url: "https://cloud.example.eu",
    providers: &["seca.compute", "rempart.fleet"],
    verb: "GET",
    operator: false,
    verdicts: None,
    reader: None,
};

/// A world with one of every kind, and the URN of each.
fn populated() -> (World, Vec<Urn>) {
    let mut world = World::with_running_instance();
    let network = network("n1");
    let nested = |kind, name: &str| Urn::in_network(kind, "t1", "w1", "n1", name);
    let route = json!({"destinationCidrBlock": "0.0.0.0/0", "targetRef": "internet-gateways/g"});
    let gateway = Urn::in_workspace(Kind::InternetGateway, "t1", "w1", "g");
    let (table, subnet) = (nested(Kind::RouteTable, "rt"), nested(Kind::Subnet, "s"));
    let image = Urn::in_tenant(Kind::Image, "t1", "i");
    let cidr = json!({"ipv4": "10.0.0.0/16"});
    world.created(
        &network,
        json!({"cidr": cidr, "additionalCidrs": [{"ipv6": "fd00::/56"}], "skuRef": "n1k"}),
    );
    world.created(&gateway, json!({}));
    world.created(&table, json!({"routes": [route]}));
    world.created(&subnet, json!({"cidr": {"ipv4": "10.0.1.0/24"}, "routeTableRef": "rt", "zone": "a"}));
    world.created(&volume("blank"), volume_spec(1));
    let source = "workspaces/w1/block-storages/blank";
    world.created(&image, json!({"blockStorageRef": source, "cpuArchitecture": "amd64"}));
    let mut urns =
        vec![workspace("w1"), instance("vm"), volume("boot"), network, gateway, table, subnet, image];
    let key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f";
    world.created(&Urn::in_tenant(Kind::SshKey, "t1", "k"), json!({"publicKey": key}));
    urns.extend([
        Urn::in_tenant(Kind::SshKey, "t1", "k"),
        Urn::global(Kind::Region, "eu-1"),
        Urn::global(Kind::Tenant, "t1"),
        Urn::global(Kind::Host, "h1"),
    ]);
    let (account, revocation) =
        (Urn::in_tenant(Kind::ServiceAccount, "t1", "a"), Urn::global(Kind::TokenRevocation, "r"));
    world.created(&account, json!({}));
    world.created(&revocation, json!({"subject": "bob"}));
    urns.extend([account, revocation]);
    let pool = Urn::global(Kind::AddressPool, "p");
    let in_w1 = |kind, name: &str| Urn::in_workspace(kind, "t1", "w1", name);
    let (nic, public) = (in_w1(Kind::Nic, "nic"), in_w1(Kind::PublicIp, "ip"));
    let (group, rule) = (in_w1(Kind::SecurityGroup, "group"), in_w1(Kind::SecurityGroupRule, "rule"));
    world.created(&pool, json!({"blocks": ["203.0.113.0/30"]}));
    world.created(&public, json!({"version": "IPv4"}));
    world.created(&rule, json!({"direction": "ingress"}));
    world.created(&group, json!({"rules": [{"direction": "egress"}], "ruleRefs": ["rule"]}));
    let spec = json!({"subnetRef": "subnets/s", "publicIpRefs": ["ip"], "securityGroupRefs": ["group"]});
    world.created(&nic, spec);
    let (role, assignment) =
        (Urn::in_tenant(Kind::Role, "t1", "r"), Urn::in_tenant(Kind::RoleAssignment, "t1", "r"));
    let reads = json!({"provider": "seca.compute", "resources": ["*"], "verb": ["get"]});
    world.created(&role, json!({ "permissions": [reads] }));
    world.created(&assignment, json!({"roles": ["r"], "subs": ["bob"], "scopes": [{}]}));
    let quota = Urn::in_tenant(Kind::WorkspaceQuota, "t1", "w1");
    world.created(&quota, json!({"quota": {"instances": 3}}));
    urns.extend([quota, role, assignment, Urn::in_tenant(Kind::Role, "t1", "seca.admin")]);
    let snapshot = in_w1(Kind::Snapshot, "snap");
    world.created(&snapshot, json!({"blockStorageRef": "block-storages/boot"}));
    world.report("h1");
    let (target, backup) = (Urn::global(Kind::BackupTarget, "main"), in_w1(Kind::Backup, "backup"));
    let schedule = in_w1(Kind::BackupSchedule, "nightly");
    world.created(&target, json!({"place": "/mnt"}));
    world.created(&backup, json!({"blockStorageRef": "block-storages/boot"}));
    world.created(&schedule, json!({"everyHours": 24, "keep": 2}));
    world.report("h1");
    world.back_up(&backup, BackupEvent::Stored(1));
    world.report("h1");
    world.back_up(&backup, BackupEvent::Checked(true));
    let bucket = in_w1(Kind::BackupBucket, "mine");
    world.created(
        &bucket,
        json!({"place": "s3://bucket", "endpoint": "https://e", "accessKeyId": "a", "secretAccessKey": "s"}),
    );
    for host in ["h1", "h2"] {
        world.join(host, "a", migrating_host());
    }
    for name in ["m", "back"] {
        world.migrate(name, &volume("boot"), json!({})).unwrap();
        world.settle();
    }
    urns.push(migration("m"));
    urns.extend([bucket, pool, nic, public, group, rule, snapshot, target, backup, schedule]);
    urns.extend([
        Urn::in_tenant(Kind::InstanceSku, "t1", "seca.dxs"),
        Urn::in_tenant(Kind::StorageSku, "t1", "rd100"),
        Urn::in_tenant(Kind::NetworkSku, "t1", "n1k"),
    ]);
    let model = Urn::global(Kind::Model, "m");
    world.created(&model, json!({"sha256": "a".repeat(64), "license": "mit"}));
    let (uid, detail) = (world.get(&model).uid, stored_model("a"));
    world
        .apply(crate::Command::Model(Box::new(crate::ModelCommand { urn: model.clone(), uid, detail })))
        .unwrap();
    urns.push(model);
    world.created(&Urn::global(Kind::User, "u"), json!({}));
    urns.push(Urn::global(Kind::User, "u"));
    let image = urns.iter().find(|urn| urn.kind() == Kind::Image).unwrap().name();
    world.workflow(&endpoint(), "serve", json!({"model": "m", "image": image})).unwrap();
    world.run_endpoint();
    world.created(&in_w1(Kind::Nic, "front"), json!({"subnetRef": "networks/n1/subnets/s"}));
    let frontend = json!({"port": 80, "protocol": "tcp", "target": {"members": ["nic"]}});
    world.created(&in_w1(Kind::LoadBalancer, "lb"), json!({"nicRef": "front", "frontends": [frontend]}));
    world.created(&in_w1(Kind::Certificate, "c"), json!({"domains": ["example.eu"]}));
    world.created(&in_w1(Kind::Nic, "nat"), json!({"subnetRef": "networks/n1/subnets/s"}));
    world.created(&in_w1(Kind::PublicIp, "nat"), json!({"version": "IPv4"}));
    world.created(
        &in_w1(Kind::NatGateway, "nat"),
        json!({"nicRef": "nat", "publicIpRef": "nat", "zone": "a"}),
    );
    let office = Urn::global(Kind::ProviderNetwork, "office");
    world.created(&office, json!({"interface": "br0", "cidr": {"ipv4": "192.0.2.0/24"}}));
    let prices = Urn::global(Kind::PriceList, "p");
    world.created(
        &prices,
        json!({"validFrom": "2027-01-01", "currency": "EUR", "prices": [{"item": "gpu", "monthly": "1"}]}),
    );
    let budget = Urn::in_tenant(Kind::Budget, "t1", "b");
    world.created(&budget, json!({"amount": 100, "currency": "EUR"}));
    world.created(&channel("mail"), json!({"email": "a@example.eu"}));
    let key = Urn::in_tenant(Kind::WorkspaceKey, "t1", "k");
    world.created(&key, json!({"workspaceRef": "workspaces/w1"}));
    world.connect_gateway();
    world.created(&s3_account(), json!({}));
    world.gateway_event(&s3_account(), crate::ObjectStorageEvent::Applied(Default::default())).unwrap();
    urns.extend([
        key,
        office,
        prices,
        budget,
        channel("mail"),
        object_gateway(),
        s3_account(),
        endpoint(),
        in_w1(Kind::NatGateway, "nat"),
        in_w1(Kind::Certificate, "c"),
        in_w1(Kind::LoadBalancer, "lb"),
    ]);
    (world, urns)
}

fn view_as(world: &World, object: &Object, requested_urn: &Urn) -> ResourceView {
    let view = view_in(&world.state, object, requested_urn, SHOW, view_context(&world.state, object, SHOW));
    serde_json::from_value(serde_json::to_value(view).unwrap()).unwrap()
}

fn view_json(world: &World, urn: &Urn) -> Value {
    let object = world.state.get_visible(urn).unwrap_or_else(|| panic!("{urn} is not visible"));
    serde_json::to_value(view_as(world, object, urn)).unwrap()
}

#[test]
fn every_kind_has_matching_metadata() {
    let (world, urns) = populated();
    for row in Kind::table() {
        let urn = urns.iter().find(|urn| urn.kind() == row.kind).unwrap_or_else(|| panic!("no {}", row.name));
        let metadata = view_json(&world, urn)["metadata"].clone();
        let common = ["apiVersion", "kind", "name", "provider", "ref", "resource", "verb"];
        let dated = ["createdAt", "lastModifiedAt", "resourceVersion"];
        let scope: &[&str] = match row.metadata {
            MetadataVariant::Global => &[],
            MetadataVariant::GlobalTenant => &["tenant"],
            MetadataVariant::Regional | MetadataVariant::Sku => &["tenant", "region"],
            MetadataVariant::RegionalWorkspace => &["tenant", "region", "workspace"],
            MetadataVariant::RegionalNetwork => &["tenant", "region", "workspace", "network"],
        };
        let dated: &[&str] = if row.metadata == MetadataVariant::Sku { &[] } else { &dated };
        let mut expected: Vec<&str> = common.iter().chain(dated).chain(scope).copied().collect();
        expected.sort_unstable();
        let fields: Vec<&String> = metadata.as_object().unwrap().keys().collect();
        assert_eq!(fields, expected, "{}", row.name);
        assert_eq!(
            metadata["apiVersion"],
            if matches!(row.kind, Kind::LoadBalancer | Kind::NatGateway | Kind::ObjectStorageAccount) {
                "v1beta1"
            } else {
                "v1"
            }
        );
        assert_eq!(metadata["kind"], row.name);
        assert_eq!(metadata["provider"], row.provider.id());
        assert_eq!(metadata["ref"], urn.to_string());
        assert_eq!(metadata["verb"], "GET");
    }
}

#[test]
fn only_kinds_with_status_have_state_and_history() {
    let (world, urns) = populated();
    for urn in &urns {
        let view = view_json(&world, urn);
        if urn.kind().info().has_status {
            assert_eq!(view["status"]["state"], "active", "{urn}");
            assert!(
                view["status"]["conditions"].as_array().is_some_and(|history| history.len() >= 3),
                "{urn}"
            );
        } else {
            assert!(view["status"].get("state").is_none(), "{urn}");
        }
    }
}

/// Every status has exactly the fields of the type that clients read it with.
#[test]
fn every_status_matches_its_api_type() {
    fn status_round_trip<T: serde::Serialize + serde::de::DeserializeOwned>(view: &ResourceView) -> Value {
        serde_json::to_value(view.status_as::<T>().unwrap()).unwrap()
    }
    let (world, urns) = populated();
    for urn in urns.iter().filter(|urn| urn.kind().info().has_status) {
        let view = view_as(&world, world.state.get_visible(urn).unwrap(), urn);
        let read = match urn.kind() {
            Kind::Workspace => status_round_trip::<WorkspaceStatus>(&view),
            Kind::Instance => status_round_trip::<InstanceStatus>(&view),
            Kind::BlockStorage => status_round_trip::<VolumeStatus>(&view),
            Kind::Image => status_round_trip::<ImageStatus>(&view),
            Kind::Network => status_round_trip::<NetworkStatus>(&view),
            Kind::Subnet => status_round_trip::<SubnetStatus>(&view),
            Kind::RouteTable => status_round_trip::<RouteTableStatus>(&view),
            Kind::Nic => status_round_trip::<NicStatus>(&view),
            Kind::PublicIp => status_round_trip::<PublicIpStatus>(&view),
            Kind::SecurityGroup => status_round_trip::<EffectiveGroupStatus>(&view),
            Kind::User => status_round_trip::<rempart_api::user::UserStatus>(&view),
            Kind::Model => status_round_trip::<rempart_api::inference::ModelStatus>(&view),
            Kind::ModelEndpoint => status_round_trip::<rempart_api::inference::ModelEndpointStatus>(&view),
            Kind::LoadBalancer => status_round_trip::<rempart_api::load_balancer::LoadBalancerStatus>(&view),
            Kind::NatGateway => status_round_trip::<rempart_api::nat_gateway::NatGatewayStatus>(&view),
            Kind::ProviderNetwork => {
                status_round_trip::<rempart_api::provider_network::ProviderNetworkStatus>(&view)
            }
            Kind::Budget => status_round_trip::<rempart_api::billing::BudgetStatus>(&view),
            Kind::ObjectGateway => {
                status_round_trip::<rempart_api::object_storage::ObjectGatewayStatus>(&view)
            }
            Kind::ObjectStorageAccount => {
                status_round_trip::<rempart_api::object_storage::ObjectStorageAccountStatus>(&view)
            }
            Kind::NotificationChannel => {
                status_round_trip::<rempart_api::notification::NotificationChannelStatus>(&view)
            }
            Kind::WorkspaceKey => status_round_trip::<rempart_api::workspace_key::WorkspaceKeyStatus>(&view),
            Kind::Certificate => status_round_trip::<rempart_api::certificate::CertificateStatus>(&view),
            Kind::SshKey => status_round_trip::<rempart_api::ssh_key::SshKeyStatus>(&view),
            Kind::Snapshot => status_round_trip::<SnapshotStatus>(&view),
            Kind::BackupSchedule => status_round_trip::<ScheduleStatus>(&view),
            Kind::Backup => status_round_trip::<BackupStatus>(&view),
            Kind::Migration => status_round_trip::<rempart_api::migration::MigrationStatus>(&view),
            Kind::Tenant | Kind::WorkspaceQuota => status_round_trip::<UsageStatus>(&view),
            // Beside the history, all of `HostStatus`.
            Kind::Host => {
                view.status_as::<HostStatus>().unwrap();
                continue;
            }
            _ => status_round_trip::<Status>(&view),
        };
        // Every status may have this member, which only the web console reads.
        let mut sent = view.status.unwrap();
        sent.as_object_mut().unwrap().remove("messageId");
        assert_eq!(read, sent, "{urn}");
    }
    let spec: InstanceSpec = view_as(&world, world.get(&instance("vm")), &instance("vm")).spec_as().unwrap();
    assert_eq!(&*spec.zone, "a");
}

#[test]
fn view_values_match_the_api_contract() {
    let (world, urns) = populated();
    let subnet = view_json(&world, urns.iter().find(|urn| urn.kind() == Kind::Subnet).unwrap());
    assert_eq!(subnet["metadata"]["resource"], "networks/n1/subnets/s");
    assert_eq!(subnet["metadata"]["ref"], "seca.network/v1/tenants/t1/workspaces/w1/networks/n1/subnets/s");
    assert_eq!(subnet["status"]["cidr"], json!({"ipv4": "10.0.1.0/24"}));
    let table = "seca.network/v1/tenants/t1/workspaces/w1/networks/n1/route-tables/rt";
    assert_eq!(subnet["status"]["routeTableRef"], json!({"resource": table}));
    let network = view_json(&world, &network("n1"));
    assert_eq!(network["status"]["cidr"], json!({"ipv4": "10.0.0.0/16"}));
    assert_eq!(network["status"]["additionalCidrs"], json!([{"ipv6": "fd00::/56"}]));
    let volume = view_json(&world, &volume("boot"));
    let vm = "seca.compute/v1/tenants/t1/workspaces/w1/instances/vm";
    assert_eq!(volume["status"]["attachedTo"], json!({"resource": vm}));
    assert_eq!(volume["status"]["sizeGB"], 1);
    let Detail::Instance(guest) = &world.get(&instance("vm")).detail else { panic!("not an instance") };
    assert_eq!(volume["status"]["serial"], guest.hardware.as_ref().unwrap().disks[0].serial());
    assert_eq!(volume["spec"]["skuRef"], json!({"resource": "skus/rd100"}), "as sent, always an object");
    let instance = view_json(&world, &instance("vm"));
    assert_eq!(
        (&instance["status"]["powerState"], &instance["metadata"]["resourceVersion"]),
        (&json!("on"), &json!(2))
    );
    assert_eq!(
        view_json(&world, &workspace("w1"))["status"]["resourceCount"],
        32,
        "with what is in its network"
    );
    let image = view_json(&world, &Urn::in_tenant(Kind::Image, "t1", "i"));
    assert_eq!(image["status"]["sizeMB"], 1024);
    let host = view_json(&world, &Urn::global(Kind::Host, "h1"));
    assert_eq!(
        host["status"]["allocated"],
        json!({"vcpus": 1, "memoryMiB": 1024, "diskMiB": 2048}),
        "a snapshot may grow as large as its volume"
    );
    assert_eq!(host["status"]["host"]["memoryMiB"], 16 << 10);
}

#[test]
fn shared_catalogue_appears_under_callers_tenant() {
    let world = World::new();
    let own = Urn::in_tenant(Kind::InstanceSku, "t1", "seca.dxs");
    let view = view_json(&world, &own);
    assert_eq!(view["metadata"]["tenant"], "t1");
    assert_eq!(view["metadata"]["ref"], "seca.compute/v1/tenants/t1/skus/seca.dxs");
    assert_eq!(view["metadata"]["region"], "eu-1");
    assert_eq!(view["spec"], json!({"vCPU": 1, "ram": 1}));
    let original = view_as(&world, world.state.get_visible(&own).unwrap(), &own);
    assert_eq!(serde_json::to_value(original).unwrap(), view);
    for spelling in ["SECA.DXS", "dxs", "DXS", "seca.dxs"] {
        for tenant in ["t1", "public"] {
            let found = world.state.get_visible(&Urn::in_tenant(Kind::InstanceSku, tenant, spelling));
            assert_eq!(
                found.unwrap().urn.name(),
                "seca.dxs",
                "what a reference finds, a path finds: {spelling}"
            );
        }
    }
    assert!(world.state.get_visible(&Urn::in_tenant(Kind::InstanceSku, "t1", "none")).is_none());
}

#[test]
fn a_tenants_own_sku_hides_the_shared_one_and_images_are_not_aliased() {
    let mut world = World::new();
    let own = Urn::in_tenant(Kind::InstanceSku, "t1", "seca.dxs");
    world.created(&own, json!({"vCPU": 9, "ram": 9}));
    assert_eq!(view_json(&world, &own)["spec"]["vCPU"], 9);
    world.created(&Urn::in_tenant(Kind::Workspace, "public", "w"), json!({}));
    world.created(&Urn::in_workspace(Kind::BlockStorage, "public", "w", "v"), volume_spec(1));
    let image = json!({"blockStorageRef": "workspaces/w/block-storages/v", "cpuArchitecture": "amd64"});
    world.created(&Urn::in_tenant(Kind::Image, "public", "i"), image);
    assert!(world.state.get_visible(&Urn::in_tenant(Kind::Image, "t1", "i")).is_none());
}

#[test]
fn a_region_advertises_the_providers_of_this_installation() {
    let world = World::new();
    let region = view_json(&world, &Urn::global(Kind::Region, "eu-1"));
    let url = |name: &str| format!("https://cloud.example.eu/providers/{name}");
    let provider = |name: &str| json!({"name": name, "version": "v1", "url": url(name)});
    assert_eq!(region["spec"]["providers"], json!([provider("seca.compute"), provider("rempart.fleet")]));
    assert_eq!(region["spec"]["availableZones"], json!(["a", "b"]));
}

#[test]
fn empty_maps_are_absent_and_others_are_as_sent() {
    let mut world = World::new();
    let mut put = world.put_command(&workspace("w2"), json!({}));
    put.labels.insert("env".into(), "prod".into());
    world.apply(crate::Command::Put(Box::new(put))).unwrap();
    let view = view_json(&world, &workspace("w2"));
    assert_eq!(view["labels"], json!({"env": "prod"}));
    assert!(view.get("annotations").is_none() && view.get("extensions").is_none());
    assert_eq!(view["spec"], json!({}));
}

#[test]
fn each_audience_gets_its_own_message() {
    let mut world = World::with_running_instance();
    world.disconnect("h1");
    let object = world.get(&instance("vm"));
    let message = |operator| {
        let view = view(&world.state, object, ViewOptions { operator, ..SHOW });
        view.status.unwrap().shared.unwrap().conditions[0].message().unwrap().to_owned()
    };
    assert!(message(true).contains("h1") && !message(false).contains("h1"));
    assert_eq!(view_json(&world, &instance("vm"))["status"]["conditions"][0]["reason"], "HostUnreachable");
}

#[test]
fn view_shows_deletion_time() {
    let mut world = World::with_active_instance();
    assert!(view_json(&world, &instance("vm"))["metadata"].get("deletedAt").is_none());
    world.deleted(&instance("vm"));
    let view = view_json(&world, &instance("vm"));
    assert_eq!(view["metadata"]["deletedAt"], json!(world.state.core().clock));
    assert_eq!(view["status"]["state"], "deleting");
}
