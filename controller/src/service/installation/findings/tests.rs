use rempart_api::cluster::{
    CertificateReport, CertificateUse, MachineReport, Replica, ReplicaReport, ReplicaRole, ReplicaSpec,
    ReplicaStatus, StateDigest,
};
use rempart_api::failover::{FailoverCapacity, FailoverItem, FailoverStatus, FenceHold, FenceState};
use rempart_api::fleet::{CephHealth, CephState, HostPool, HostReport, HostResources, HostStatus};
use rempart_api::migration::{DrainFallback, DrainItem, DrainItemState, DrainStatus};
use rempart_model::{AgentFeature, FeatureGap};

use super::*;

const NOW: i64 = 1_000_000_000_000;

fn at(ago_s: i64) -> Timestamp {
    Timestamp::from_unix_ms(NOW - ago_s * 1000)
}

fn controller(id: u64) -> Replica {
    let machine = MachineReport {
        disk_size_bytes: 100 * GIB,
        disk_free_bytes: 50 * GIB,
        certificates: vec![CertificateReport {
            shown_to: CertificateUse::Api,
            not_before: at(86_400),
            not_after: at(-90 * 86_400),
        }],
        root_key: Default::default(),
    };
    let own = ReplicaReport {
        version: "1".to_owned(),
        last_log_index: Some(5),
        state_digest: Some(StateDigest { index: 4, digest: "same".to_owned() }),
        machine: Some(machine),
        ..ReplicaReport::default()
    };
    let role = if id == 1 { ReplicaRole::Leader } else { ReplicaRole::Voter };
    Replica {
        id,
        spec: ReplicaSpec { address: format!("c{id}:7080") },
        status: ReplicaStatus {
            role,
            waiting_for: None,
            heard_at: Some(at(300)),
            matched_index: None,
            own: Some(own),
        },
    }
}

fn host(name: &str, state: HostState) -> Host {
    let capacity = |memory_mib| HostResources { vcpus: 4, memory_mib, disk_mib: None };
    let status = HostStatus {
        drain: None,
        failover: None,
        bmc: None,
        gpu_capacity: Vec::new(),
        host_state: state,
        reachable: state == HostState::Ready,
        since: Some(at(7200)),
        reported_at: None,
        host: HostReport { agent_version: "1".to_owned(), ..HostReport::default() },
        allocatable: capacity(1000),
        allocated: capacity(100),
        instances: 3,
        volumes: 0,
        enrolled_at: None,
        revoked_at: None,
    };
    (name.to_owned(), "a".to_owned(), status)
}

struct Fixture {
    list: ReplicaList,
    hosts: Vec<Host>,
    pools: Vec<PoolStatus>,
    overdue: Vec<OverdueResource>,
    failover: FailoverCapacity,
    waiting: usize,
    without_backup: usize,
    has_empty_zone: bool,
    pending_routes: usize,
    feature_gaps: BTreeMap<AgentFeature, FeatureGap>,
}

impl Fixture {
    fn healthy() -> Fixture {
        let items = [1, 2, 3].map(controller).into();
        let list = ReplicaList { items, cluster_version: 3, warning: None, restored: None };
        let hosts = vec![host("h1", HostState::Ready)];
        Fixture {
            list,
            hosts,
            pools: Vec::new(),
            overdue: Vec::new(),
            failover: FailoverCapacity::default(),
            waiting: 0,
            without_backup: 0,
            has_empty_zone: false,
            pending_routes: 0,
            feature_gaps: BTreeMap::new(),
        }
    }

    fn findings(&self) -> Vec<Finding> {
        let zone = ZoneStatus {
            zone: "a".to_owned(),
            hosts: self.hosts.len() as u64,
            ready: self.hosts.iter().filter(|host| host.2.host_state == HostState::Ready).count() as u64,
            allocatable: HostResources { vcpus: 4, memory_mib: 1000, disk_mib: None },
            allocated: HostResources { vcpus: 1, memory_mib: 100, disk_mib: None },
        };
        let empty_zone = self.has_empty_zone.then(|| ZoneStatus {
            zone: "b".to_owned(),
            hosts: 0,
            ready: 0,
            ..zone.clone()
        });
        let table = rempart_api::Urn::in_network(rempart_api::Kind::RouteTable, "t", "w", "n", "r");
        collect(&FindingInputs {
            object_storage: ObjectStorageFacts::default(),
            pending_routes: &[(
                &table,
                vec![("10.9.0.0/16", "instance vpn is stopped".into()); self.pending_routes],
            )],
            provider_problems: &[],
            network: &Default::default(),
            pools: &self.pools,
            failover: &self.failover,
            recovery: None,
            fence_obstacles: &[],
            outdated_hosts: &Vec::from_iter(self.feature_gaps.values().flat_map(|gap| gap.hosts.clone())),
            feature_gaps: &self.feature_gaps,
            now: at(0),
            list: &self.list,
            hosts: &self.hosts,
            zones: &[zone].into_iter().chain(empty_zone).collect::<Vec<_>>(),
            overdue: &self.overdue,
            waiting_long: self.waiting,
            without_backup: self.without_backup,
            suspect_backups: 0,
            ceph_revocations: &[],
            image_grants: &[],
            held_month: None,
            audit_stream: rempart_api::audit::tree::AuditStream::default(),
        })
    }

    /// Returns the findings' symptoms, and asserts that each is in the manual.
    fn symptoms(&self) -> Vec<String> {
        let manual = include_str!("../../../../../docs/operating/symptoms.md").to_lowercase();
        let findings = self.findings();
        for finding in &findings {
            let heading = format!("\n## {}\n", finding.symptom.replace('-', " "));
            let anchor = format!("<a id=\"{}\"></a>", finding.symptom);
            let has_section = manual.contains(&heading) || manual.contains(&anchor);
            assert!(has_section, "docs/operating/symptoms.md lacks a section for {}", finding.symptom);
            assert!(!finding.next.is_empty());
        }
        findings.into_iter().map(|finding| finding.symptom).collect()
    }
}

#[test]
fn healthy_installation_has_no_findings() {
    assert_eq!(Fixture::healthy().findings(), []);
}

#[test]
fn dead_controller_is_reported_with_its_effect_on_quorum() {
    let mut fixture = Fixture::healthy();
    fixture.list.items[1].status.own = None;
    assert_eq!(fixture.symptoms(), ["controller-down"]);
    let one = fixture.findings().remove(0);
    assert!(
        one.message.contains("last seen 5 min ago") && one.message.contains("if one more controller fails"),
        "{one:?}"
    );
    fixture.list.items[2].status.own = None;
    assert!(fixture.findings()[0].message.contains("No changes can be made"));
    fixture.list.warning = Some("no leader is reachable".to_owned());
    assert_eq!(fixture.symptoms()[0], "no-leader");
}

#[test]
fn exhaustion_on_a_controller_is_reported_in_advance() {
    let mut fixture = Fixture::healthy();
    let machine = |fixture: &mut Fixture, change: &dyn Fn(&mut MachineReport)| {
        let own = fixture.list.items[0].status.own.as_mut().unwrap();
        change(own.machine.as_mut().unwrap());
        fixture.findings().iter().map(|one| (one.symptom.clone(), one.urgency)).collect::<Vec<_>>()
    };
    let disk = |urgency| vec![("controller-disk".to_owned(), urgency)];
    assert_eq!(machine(&mut fixture, &|own| own.disk_free_bytes = 9 * GIB), disk(Urgency::Soon));
    assert_eq!(machine(&mut fixture, &|own| own.disk_free_bytes = 4 * GIB), disk(Urgency::Now));
    let root_key = |uses_tpm| {
        machine(&mut Fixture::healthy(), &|own| {
            (own.root_key.uses_tpm, own.root_key.failure) = (uses_tpm, Some(String::new()))
        })
    };
    assert_eq!(
        [true, false].map(root_key),
        [Urgency::Now, Urgency::Soon].map(|urgency| [("root-key".to_owned(), urgency)])
    );
    let ends = |days: i64| {
        let mut fixture = Fixture::healthy();
        machine(&mut fixture, &|own| own.certificates[0].not_after = at(-days * 86_400))
    };
    assert_eq!(ends(20), []);
    assert_eq!(ends(1), [], "a short life is renewed in time");
    assert_eq!(ends(0), [("certificate-ends".to_owned(), Urgency::Now)]);
    fixture.list.items[2].status.own.as_mut().unwrap().applied_index = Some(MAX_DATABASE_LAG);
    assert!(fixture.symptoms().contains(&"database-behind".to_owned()));
}

#[test]
fn diverged_or_wiped_controllers_are_reported() {
    let mut fixture = Fixture::healthy();
    let own = fixture.list.items[2].status.own.as_mut().unwrap();
    own.state_digest = Some(StateDigest { index: 4, digest: "other".to_owned() });
    own.version = "2".to_owned();
    fixture.list.items[1].status.waiting_for = Some("a replacement".to_owned());
    assert_eq!(fixture.symptoms(), ["states-differ", "controller-lost-data", "versions-differ"]);
    let mut alone = Fixture::healthy();
    alone.list.items.truncate(1);
    assert_eq!(alone.symptoms(), ["few-controllers"]);
    assert_eq!(alone.findings()[0].urgency, Urgency::Note);
}

#[test]
fn hosts_are_grouped_by_symptom() {
    let mut fixture = Fixture::healthy();
    fixture.hosts.extend((2..10).map(|number| host(&format!("h{number}"), HostState::Unreachable)));
    assert_eq!(fixture.symptoms(), ["host-unreachable"]);
    let message = fixture.findings().remove(0).message;
    assert!(message.contains("h2 for 2 h, h3") && message.contains("and 3 more"), "{message}");
    assert!(message.contains("instances (24)"), "{message}");
    fixture.hosts = vec![host("h1", HostState::NoHypervisor), host("h2", HostState::Revoked)];
    assert_eq!(fixture.symptoms(), ["hypervisor-away", "no-room", "host-revoked"]);
}

#[test]
fn refused_host_is_reported_with_the_reason() {
    let mut fixture = Fixture::healthy();
    let own = fixture.list.items[0].status.own.as_mut().unwrap();
    own.refused_hosts.insert("h7".to_owned(), "zone \"z\" is none of this region".to_owned());
    assert_eq!(fixture.symptoms(), ["host-refused"]);
    assert!(fixture.findings()[0].message.contains("h7 is refused when it connects: zone"));
}

#[test]
fn overdue_work_is_reported_by_step_unless_the_tenant_must_act() {
    let mut fixture = Fixture::healthy();
    let late = |name: &str, step: &str, owner: &str| OverdueResource {
        reference: format!("seca.compute/v1/tenants/t/workspaces/w/instances/{name}"),
        step: step.to_owned(),
        owner: owner.to_owned(),
        since: at(600),
    };
    fixture.overdue = vec![late("a", "starting-guest", "agent"), late("b", "starting-guest", "agent")];
    fixture.overdue.push(late("c", "awaiting-power-off", "tenant"));
    (fixture.waiting, fixture.without_backup) = (2, 3);
    assert_eq!(fixture.symptoms(), ["instances-wait", "backups-missing", "overdue"]);
    assert!(fixture.findings()[2].message.starts_with("2 resources are past"));
}

#[test]
fn drain_needs_an_operator_only_once_it_has_settled_with_running_guests() {
    let finding_for = |settled, running, states: &[DrainItemState]| {
        let item = |state: &DrainItemState| DrainItem {
            message_id: None,
            resource: "vm".to_owned(),
            state: *state,
            message: String::new(),
        };
        let remaining = states.iter().map(item).collect();
        let mut drained = host("h2", HostState::Cordoned);
        drained.2.drain =
            Some(DrainStatus { since: at(300), fallback: DrainFallback::None, settled, running, remaining });
        let mut fixture = Fixture::healthy();
        fixture.hosts.push(drained);
        let Finding { urgency, message, .. } = fixture.findings().remove(0);
        (fixture.symptoms().join(" "), urgency, message)
    };
    let note = |message: &str| ("host-draining".to_owned(), Urgency::Note, message.to_owned());
    assert_eq!(
        finding_for(false, 2, &[DrainItemState::Migrating, DrainItemState::Blocked]),
        note("Host h2 has been draining for 5 min. Resources left: 2.")
    );
    assert_eq!(
        finding_for(true, 0, &[DrainItemState::Blocked]),
        note("Host h2 is drained and runs no guests.")
    );
    let (symptom, urgency, message) =
        finding_for(true, 1, &[DrainItemState::Blocked, DrainItemState::Stopped]);
    assert_eq!((&*symptom, urgency), ("drain-blocked", Urgency::Soon));
    assert!(message.ends_with("cannot move: 1. Running guests: 1."), "{message}");
}

#[test]
fn overdue_migration_is_reported_once_as_stuck() {
    let mut fixture = Fixture::healthy();
    fixture.overdue.push(OverdueResource {
        reference: "rempart.fleet/v1/migrations/web-1".to_owned(),
        step: "transferring".to_owned(),
        owner: "agent".to_owned(),
        since: at(3600),
    });
    assert_eq!(fixture.symptoms(), ["migration-stuck"]);
    assert_eq!(fixture.findings()[0].message, "Migrations past their deadline: web-1.");
}

#[test]
fn unhealthy_ceph_is_reported_with_its_checks() {
    let mut fixture = Fixture::healthy();
    for (state, urgency) in [
        (CephState::Ok, None),
        (CephState::Unknown, Some(Urgency::Soon)),
        (CephState::Warning, Some(Urgency::Soon)),
        (CephState::Error, Some(Urgency::Now)),
    ] {
        let ceph = Some(CephHealth { state, checks: vec!["OSD_DOWN".to_owned()], is_encrypted: true });
        let pool = HostPool {
            client_addresses: Vec::new(),
            name: "fast".to_owned(),
            id: Some(uuid::Uuid::max()),
            trouble: String::new(),
            disk: Default::default(),
            ceph,
        };
        fixture.pools = vec![PoolStatus { pool, hosts: vec!["h1".to_owned()], allocated_mib: 0 }];
        assert_eq!(fixture.findings().first().map(|finding| finding.urgency), urgency, "{state:?}");
    }
    assert_eq!(fixture.symptoms(), [Finding::CEPH]);
    assert_eq!(
        fixture.findings()[0].message,
        "Ceph reports HEALTH_ERR (OSD_DOWN) for storage pool fast on h1."
    );
}

/// Returns an installation whose host `h2` has a failover, with one remaining resource per entry of `blocked`.
fn with_failover(state: FenceState, hold: Option<FenceHold>, blocked: &[bool]) -> Fixture {
    let item = |is_blocked: &bool| FailoverItem {
        blocked_id: None,
        resource: "vm".to_owned(),
        automatic: true,
        blocked: is_blocked.then(String::new),
        local_volumes: Vec::new(),
    };
    let mut failed =
        host("h2", if state == FenceState::Lifting { HostState::Cordoned } else { HostState::Unreachable });
    failed.2.failover = Some(FailoverStatus {
        state,
        since: None,
        hold,
        blocklisted: Vec::new(),
        powering_off: false,
        confirmed_by: None,
        recovering: false,
        evicted: 0,
        remaining: blocked.iter().map(item).collect(),
    });
    let mut fixture = Fixture::healthy();
    fixture.hosts.push(failed);
    fixture
}

#[test]
fn fenced_host_is_reported_once_by_its_progress() {
    for (state, blocked, symptom, urgency) in [
        (FenceState::Unfenced, &[false][..], "host-unreachable", Urgency::Now),
        (FenceState::Fencing, &[false], "host-fenced", Urgency::Now),
        (FenceState::Fenced, &[false, true], "failover-blocked", Urgency::Now),
        (FenceState::Fenced, &[false], "host-fenced", Urgency::Now),
        (FenceState::Fenced, &[], "host-fenced", Urgency::Soon),
        (FenceState::Lifting, &[], "fence-lifting", Urgency::Soon),
    ] {
        let fixture = with_failover(state, None, blocked);
        assert_eq!(fixture.symptoms(), [symptom], "{state:?}");
        assert_eq!(fixture.findings()[0].urgency, urgency, "{state:?}");
    }
}

#[test]
fn held_failover_is_reported_unless_nothing_would_restart() {
    let symptoms = |hold| with_failover(FenceState::Unfenced, Some(hold), &[false]).symptoms();
    for hold in [FenceHold::ManyHostsSilent, FenceHold::NoOwnAddress, FenceHold::UnseenSinceRestore] {
        assert_eq!(symptoms(hold), ["failover-held", "host-unreachable"]);
    }
    assert_eq!(symptoms(FenceHold::NothingToRestart), ["host-unreachable"]);
}

#[test]
fn missing_failover_capacity_is_a_note() {
    let failover = FailoverCapacity { uncovered_hosts: vec!["h1".to_owned()], ..FailoverCapacity::default() };
    let fixture = Fixture { failover, ..Fixture::healthy() };
    assert_eq!(fixture.symptoms(), ["no-failover-capacity"]);
    assert_eq!(fixture.findings()[0].urgency, Urgency::Note);
}

#[test]
fn outage_of_libvirt_counts_from_its_own_start() {
    let mut fixture = Fixture::healthy();
    fixture.hosts.push(host("h2", HostState::NoHypervisor));
    fixture.hosts.last_mut().unwrap().2.host.hypervisor.since = Some(at(300));
    let message = fixture.findings().remove(0).message;
    assert!(message.contains("h2 for 5 min"), "{message}");
}

#[test]
fn empty_zone_is_only_a_note_unless_the_region_has_no_host() {
    let mut fixture = Fixture { has_empty_zone: true, ..Fixture::healthy() };
    let urgencies =
        |fixture: &Fixture| fixture.findings().iter().map(|finding| finding.urgency).collect::<Vec<_>>();
    assert_eq!(urgencies(&fixture), [Urgency::Note]);
    fixture.hosts.clear();
    assert_eq!(urgencies(&fixture), [Urgency::Now; 2]);
}

#[test]
fn feature_that_instances_do_without_is_reported_with_its_hosts() {
    let mut fixture = Fixture::healthy();
    let gap = FeatureGap { hosts: ["h1".to_owned()].into(), instances: 2 };
    fixture.feature_gaps.insert(AgentFeature::LoadBalancers, gap);
    assert_eq!(fixture.symptoms(), ["agent-too-old"; 2]);
    let first = fixture.findings().remove(0);
    assert_eq!(first.message, "The agents on h1 are too old for load balancers. Affected instances: 2.");
    assert_eq!(first.urgency, Urgency::Now);
}

#[test]
fn pending_routes_are_listed_up_to_a_limit_and_then_counted() {
    let fixture = Fixture { pending_routes: 53, ..Fixture::healthy() };
    assert_eq!(fixture.symptoms(), ["pending-routes"; 51]);
    assert_eq!(fixture.findings()[50].message, "Further routes that drop their packets: 3.");
}
