//! Lists the paths between an installation's servers on which data is not known to be encrypted.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::cluster::ConnectionPurpose;
use rempart_api::fleet_network::TunnelStatus;
use rempart_api::installation::Installation;
use rempart_dependence_report::Language;

pub(super) fn paths(status: &Installation, tunnels: &TunnelStatus, language: Language) -> String {
    let mut paths = Vec::new();
    if !tunnels.is_encrypted {
        paths.push(
            language
                .choose("guests' packets between hosts", "les paquets des instances entre les hôtes")
                .to_owned(),
        );
    }
    // The hosts of one storage pool are listed apart while their reports differ.
    let (mut ceph, mut directories) = (BTreeSet::new(), BTreeMap::new());
    for status in status.pools.iter().filter(|status| status.pool.id.is_some()) {
        match &status.pool.ceph {
            Some(health) if health.is_encrypted => {}
            Some(_) => _ = ceph.insert(&status.pool.name),
            None => {
                *directories.entry((&status.pool.name, status.pool.id)).or_insert(0) += status.hosts.len()
            }
        }
    }
    for name in ceph {
        paths.push(match language {
            Language::English => {
                format!("objects and unencrypted volumes in the Ceph cluster of storage pool {name}")
            }
            Language::French => {
                format!("les objets et les volumes non chiffrés du cluster Ceph du pool de stockage {name}")
            }
        });
    }
    for ((name, _), _) in directories.into_iter().filter(|(_, hosts)| *hosts > 1) {
        paths.push(match language {
            Language::English => format!("unencrypted volumes in the shared directory {name}, unless its protocol, such as NFS, encrypts"),
            Language::French => format!("les volumes non chiffrés du répertoire partagé {name}, sauf si son protocole, tel NFS, chiffre"),
        });
    }
    let reports = status.controllers.iter().filter_map(|one| one.status.own.as_ref()?.exposure.as_ref());
    let connections = reports.flat_map(|report| &report.connections);
    let databases = connections.filter(|connection| connection.purpose == ConnectionPurpose::Database);
    let remote = databases.filter_map(|connection| connection.to.parse::<std::net::SocketAddr>().ok());
    for address in BTreeSet::from_iter(remote.filter(|address| !address.ip().is_loopback())) {
        paths.push(match language {
            Language::English => format!("the control plane's state to Postgres at {address}"),
            Language::French => format!("l'état du plan de contrôle vers Postgres à l'adresse {address}"),
        });
    }
    match (language, paths.is_empty()) {
        (Language::English, true) => format!("On no path between the servers. {GUESTS_EN}"),
        (Language::French, true) => format!("Sur aucun chemin entre les serveurs. {GUESTS_FR}"),
        (Language::English, false) => format!("Between the servers: {}. {GUESTS_EN}", paths.join("; ")),
        (Language::French, false) => format!("Entre les serveurs : {}. {GUESTS_FR}", paths.join(" ; ")),
    }
}

const GUESTS_EN: &str =
    "Traffic to the internet and on provider networks is encrypted only if its guests do that";
const GUESTS_FR: &str = "Le trafic vers Internet et sur les réseaux du fournisseur n'est chiffré que si les instances s'en chargent";
