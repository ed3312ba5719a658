//! Keeps a kind out of the parts of the model that have nothing to do with it, so that no hand-written list of kinds grows there.

use std::collections::{BTreeMap, BTreeSet};

use crate::tree::SourceTree;
use crate::{Exceptions, Finding, rust};

const MODEL: &str = "controller/model/src/";

/// The kinds that scope resources, or that hosts work on. Every module may name them.
const FOUNDATION: &[&str] = &["Region", "Tenant", "Workspace", "Host", "Instance", "BlockStorage"];

/// Top-level modules, with the kinds that they name although they neither define nor link to them.
const FOREIGN_KINDS: Exceptions = &[
    // Every tenant may read the source of a shared image.
    ("view", "Image"),
    // The audit trail has the values of new and deleted resources only if they grant access.
    ("audit", "Role RoleAssignment SecurityGroupRule"),
    // Indexes, permissions, capacity, deadlines and the versions of later fields.
    (
        "core",
        "AddressPool Backup BackupBucket BackupSchedule BackupTarget Image InstanceSku InternetGateway LoadBalancer Migration Model",
    ),
    (
        "core",
        "ModelEndpoint Network NetworkSku Nic PublicIp Role RoleAssignment RouteTable Session Snapshot StorageSku",
    ),
    (
        "core",
        "NatGateway NotificationChannel ObjectGateway ObjectStorageAccount ProviderNetwork Subnet TokenRevocation User WorkspaceKey WorkspaceQuota",
    ),
    // SKUs can have a price, the variants of some items can be checked, and budgets exempt exports and the replacements of lost instances.
    ("billing", "Backup BackupTarget InstanceSku Nic PublicIp Snapshot StorageSku"),
    // A workspace contains networks, and an invitation grants images.
    ("iam", "Image Network"),
    // Endpoints answer the challenges of their certificates.
    ("network", "ModelEndpoint"),
    // Guests can reach the object gateway.
    ("network", "ObjectGateway"),
    // A backup records the network of its instance.
    ("storage", "InternetGateway Nic PublicIp RouteTable SecurityGroup"),
    // Workflows create, restore or delete these with an instance.
    ("compute", "Backup BackupSchedule Image InternetGateway Network PublicIp Snapshot StorageSku Subnet"),
    // Placement and adoption follow the references of an instance.
    ("fleet", "Image InstanceSku ModelEndpoint Network Nic StorageSku"),
    // A restore revokes tokens.
    ("cluster", "TokenRevocation"),
    // The parts of an endpoint.
    ("inference", "Certificate Nic PublicIp SecurityGroup"),
    // Released checks and effects whose order is frozen, and the commands for members.
    ("apply", "Backup BackupBucket BackupTarget InstanceSku Model NetworkSku Role RoleAssignment Snapshot"),
    ("apply", "Image StorageSku Subnet User"),
    // Accounts that wait for a lost gateway end with it.
    ("apply", "ObjectGateway"),
    // These combine the features.
    ("alerts", "BackupSchedule Budget Certificate NotificationChannel ObjectStorageAccount WorkspaceKey"),
    ("audit", "Nic PublicIp SecurityGroup"),
    ("composite", "ModelEndpoint"),
    ("invariants", "AddressPool Model Network Nic PublicIp Subnet"),
    ("workflow", "BackupSchedule InternetGateway Nic Role RoleAssignment RouteTable Subnet"),
    ("workflow", "NatGateway SecurityGroup SecurityGroupRule"),
];

/// Returns the identifiers that follow `prefix` in `code`, with their offsets.
fn words_after<'a>(code: &'a str, prefix: &'a str) -> impl Iterator<Item = (usize, &'a str)> {
    let starts = code
        .match_indices(prefix)
        .filter(|(at, _)| !code[..*at].bytes().next_back().is_some_and(rust::is_word));
    starts.map(|(at, _)| {
        let rest = &code[at + prefix.len()..];
        (at, &rest[..rest.bytes().take_while(|byte| rust::is_word(*byte)).count()])
    })
}

/// Returns the kinds by the names of their spec types.
fn kinds_by_spec(tree: &SourceTree) -> BTreeMap<&str, &str> {
    let rows = tree.below("api/src/kind.rs").flat_map(|table| table.text.split("\n    }"));
    rows.filter_map(|row| {
        let (head, fields) = row.rsplit_once(" {\n")?;
        let spec = fields.split_once("spec: ")?.1.split(',').next()?.rsplit("::").next()?;
        Some((spec, head.rsplit(' ').next()?))
    })
    .collect()
}

/// Returns the kinds that the fields of a spec type refer to.
fn declared_targets<'a>(tree: &'a SourceTree, spec: &str) -> Vec<&'a str> {
    let head = format!("pub struct {spec} {{");
    let fields = tree.below("api/src/").filter_map(|file| file.text.split_once(&head)?.1.split("\n}").next());
    fields.flat_map(|fields| words_after(fields, "#[reference(")).map(|(_, kind)| kind).collect()
}

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    check(tree, FOREIGN_KINDS)
}

fn check(tree: &SourceTree, exceptions: Exceptions) -> Vec<Finding> {
    let sources =
        tree.below(MODEL).filter(|file| file.is_rust() && !file.is_test() && !file.path.contains("/fixture"));
    let files: Vec<_> = sources.map(|file| (file, rust::without_tests(file.code()))).collect();
    let (kinds, mut allowed, mut named) = (kinds_by_spec(tree), BTreeSet::new(), BTreeMap::new());
    for (file, code) in &files {
        let module = file.path[MODEL.len()..].split(['/', '.']).next().unwrap_or_default();
        let own = words_after(code, "impl SpecRules for ")
            .flat_map(|(_, spec)| declared_targets(tree, spec).into_iter().chain(kinds.get(spec).copied()));
        let links = code.split("fn links(").skip(1).filter_map(|rest| rest.split("\n    }").next());
        let linked = links.flat_map(|body| words_after(body, "Kind::")).map(|(_, kind)| kind);
        allowed.extend(own.chain(linked).map(|kind| (module, kind)));
        for (at, kind) in words_after(code, "Kind::").chain(words_after(code, "Spec::")) {
            if kinds.values().any(|known| *known == kind) && !FOUNDATION.contains(&kind) {
                named.entry((module, kind)).or_insert_with(|| file.line(at));
            }
        }
    }
    named.retain(|pair, _| !allowed.contains(pair));
    let mut findings = Vec::new();
    for (module, kind) in
        exceptions.iter().flat_map(|(module, kinds)| kinds.split(' ').map(|kind| (*module, kind)))
    {
        if named.remove(&(module, kind)).is_none() {
            let why = "an unused exception would hide the next violation";
            findings.push(Finding::new(
                module,
                format!("needs no exception for {kind}"),
                why,
                "remove it from FOREIGN_KINDS",
            ));
        }
    }
    findings.extend(named.into_iter().map(|((module, kind), at)| {
        Finding::new(
            at,
            format!("{module} names the kind {kind}, which it neither defines nor links to"),
            "the compiler does not report a kind that is missing from a list or a match",
            "use a field of its row or a hook of SpecRules; if the module really builds on it, add it to FOREIGN_KINDS",
        )
    }));
    findings
}

#[test]
fn a_kind_outside_its_feature_is_reported() {
    let table = ("api/src/kind.rs", "kinds! {\n    Nic {\n        spec: network::NicSpec,\n    }\n}");
    let excepted: Exceptions = &[("view", "Nic")];
    for (code, exceptions, expected) in [
        ("impl SpecRules for NicSpec {} fn f() { Kind::Nic }", &[][..], 0),
        ("fn links() { Kind::Nic }", &[], 0),
        ("fn f() { DeviceKind::Nic }", &[], 0),
        ("fn f() { Spec::Nic(_) }", &[], 1),
        ("fn f() { Kind::Nic }", excepted, 0),
        ("", excepted, 1),
    ] {
        let tree = SourceTree::from_files(&[table, ("controller/model/src/view.rs", code)]);
        assert_eq!(check(&tree, exceptions).len(), expected, "{code}");
    }
}
