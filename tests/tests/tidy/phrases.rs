//! Pins text that is an interface: another program stores or recognises it, or it is in the replicated state, whose digest
//! controllers of different releases compare.

use crate::Finding;
use crate::rust;
use crate::tree::SourceTree;

/// A phrase, the path prefix of the sources that must produce it, and its reader.
type PinnedPhrase = (&'static str, &'static str, &'static str);

const GATEWAY: &str = "the model gateway in released images uses it on its channel to the agent";
const KUBERNETES: &str = "tenants' Kubernetes clusters, and the resources that belong to them, store it";
const STORED: &str = "apply stores it, so it can change only with the cluster version";

const PINS: &[PinnedPhrase] = &[
    ("unlock {name} ", "agent/src/report/", "the CLI finds the volume that lacks its key by it"),
    ("rempart-configure", "agent/src/services.rs", GATEWAY),
    ("document", "agent/src/services.rs", GATEWAY),
    ("return", "agent/src/services.rs", GATEWAY),
    ("starting", "agent/src/services.rs", GATEWAY),
    ("ready", "agent/src/services.rs", GATEWAY),
    ("failed", "agent/src/services.rs", GATEWAY),
    (
        "guest-{uid}",
        "agent/src/disk/saved_variables.rs",
        "released agents keep a guest's UEFI variables in this file",
    ),
    ("block.csi.rempart", "kubernetes/src/", KUBERNETES),
    ("rempart://{}/{}/", "kubernetes/src/", KUBERNETES),
    ("kubernetes-cluster", "api/src/", KUBERNETES),
    ("kubernetes.cluster-uid", "kubernetes/src/", KUBERNETES),
    ("kubernetes.created-as", "kubernetes/src/", KUBERNETES),
    ("kubernetes.service", "kubernetes/src/", KUBERNETES),
    ("kubernetes.service-uid", "kubernetes/src/", KUBERNETES),
    ("kubernetes.snapshot-of", "kubernetes/src/", KUBERNETES),
    ("kubernetes.source", "kubernetes/src/", KUBERNETES),
    ("kubernetes.volume-mode", "kubernetes/src/", KUBERNETES),
    ("kubernetes.zone", "kubernetes/src/", KUBERNETES),
    ("serial", "kubernetes/src/csi/attachment.rs", KUBERNETES),
    ("origin", "kubernetes/src/csi/attachment.rs", KUBERNETES),
    ("rempart-csi: this disk is being formatted (v1)", "kubernetes/src/csi/node/", KUBERNETES),
    ("The host rebooted, which interrupted the guest.", "controller/model/src/fleet/hosts.rs", STORED),
    (
        "{} is bound to host {bound}, and {host} has it",
        "controller/model/src/cluster/restore/compare.rs",
        STORED,
    ),
    (
        "{host} has {}: its SKU or boot volume has gone",
        "controller/model/src/cluster/restore/compare.rs",
        STORED,
    ),
    // A restored control plane stores these refusals as the reason of a conflict.
    ("a {} of the instance has gone", "controller/model/src/compute/devices.rs", STORED),
    (
        "is detached only while the instance is off; stop it first",
        "controller/model/src/compute/devices.rs",
        STORED,
    ),
    (
        "has its data where this instance does not run; detach it, or create the instance anew",
        "controller/model/src/",
        STORED,
    ),
    (
        "A volume does not have this snapshot any more. An operator has to look at it.",
        "controller/model/src/",
        STORED,
    ),
    (
        "the volume's file lacks the snapshot (qemu-img snapshot -l -U), and it was not deleted on request",
        "controller/model/src/",
        STORED,
    ),
    (
        "Its bytes were not there any more when the installation was restored from a backup: it was deleted after that, or lost. It is \
         not made anew; delete it.",
        "controller/model/src/",
        STORED,
    ),
];

pub(crate) fn rule(tree: &SourceTree) -> Vec<Finding> {
    check(tree, PINS)
}

fn check(tree: &SourceTree, pins: &[PinnedPhrase]) -> Vec<Finding> {
    let is_produced = |phrase: &str, prefix: &str| {
        let sources = tree.below(prefix).filter(|file| file.is_rust() && !file.is_test());
        sources.flat_map(|file| rust::string_literals(&file.text)).any(|(_, text)| text.contains(phrase))
    };
    let missing = pins.iter().filter(|(phrase, prefix, _)| !is_produced(phrase, prefix));
    missing
        .map(|(phrase, prefix, reader)| {
            Finding::new(*prefix, format!("no message contains {phrase:?}"), reader, "restore the phrase")
        })
        .collect()
}

#[test]
fn a_reworded_phrase_is_found() {
    let pins = [(" is used by ", "model/", STORED)];
    let findings = |path: &str, source: &str| check(&SourceTree::from_files(&[(path, source)]), &pins).len();
    assert_eq!(findings("model/delete.rs", r#"format!("{urn} is used by {user}")"#), 0);
    assert_eq!(findings("model/delete.rs", r#"format!("{urn} is needed by {user}") // is used by one"#), 1);
    assert_eq!(findings("model/tests.rs", r#"assert!(detail.contains(" is used by "))"#), 1);
}
