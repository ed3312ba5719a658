//! Answers derived from the installation's own reports, in English and French.

use std::collections::{BTreeMap, BTreeSet};

use rempart_api::access::AccessReport;
use rempart_api::audit::tree::TreeStatus;
use rempart_api::cluster::{CertificateUse, ConnectionPurpose, ReplicaReport};
use rempart_api::installation::WorkspaceKeyCounts;
use rempart_dependence_report::Language;
use rempart_dependence_report::facts::Text;
use serde::Deserialize;

use super::components::SoftwareComponent;
use super::evidence::Evidence;
use crate::plumbing::quantity::to_minute;

/// Maximum number of names listed in a sentence.
const MAX_LISTED: usize = 12;

/// A question that the installation can answer.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum InstallationQuery {
    Connections,
    Operators,
    IdentityProviders,
    Zones,
    BackupTargets,
    Encryption,
    Keys,
    WorkspaceKeys,
    RootKey,
    SecondFactor,
    LastUses,
    ClearText,
    Origins,
    Licences,
    AuditTrail,
    AuditCheckpoint,
    LogServer,
    Https,
    Releases,
}

/// Returns the answer or, as the error, instructions for finding it.
pub(super) fn answer(evidence: &Evidence, query: InstallationQuery) -> Result<Text, Text> {
    let controllers = evidence.controllers().ok_or_else(|| {
        text(
            "A controller is unreachable, or its release is too old to report this. See rempart status",
            "Un contrôleur est injoignable, ou sa version est trop ancienne pour l'indiquer. Voir rempart status",
        )
    });
    Ok(match query {
        InstallationQuery::Connections => connections(&controllers?),
        InstallationQuery::Operators => {
            let all = names(exposure(&controllers?).flat_map(|one| one.operators.iter().cloned()));
            text(all.clone(), all)
        }
        InstallationQuery::IdentityProviders => identity_providers(&controllers?),
        InstallationQuery::AuditTrail => match exposure(&controllers?).filter_map(|one| one.audit_days).min()
        {
            None => text("Indefinitely, on every controller", "Sans limite de durée, sur chaque contrôleur"),
            Some(days) => text(format!("For {days} days"), format!("Pendant {days} jours")),
        },
        InstallationQuery::AuditCheckpoint => audit_checkpoint(audit(evidence)?),
        InstallationQuery::LogServer => log_server(audit(evidence)?),
        InstallationQuery::Https => https(&controllers?),
        InstallationQuery::Releases => releases(evidence),
        InstallationQuery::Zones => both(|language| {
            let hosts = language.choose("hosts", "hôtes");
            names(evidence.status.zones.iter().map(|zone| format!("{} ({} {hosts})", zone.zone, zone.hosts)))
        }),
        InstallationQuery::BackupTargets => backup_targets(evidence),
        InstallationQuery::Encryption => encryption(evidence),
        InstallationQuery::Keys => keys(evidence),
        InstallationQuery::WorkspaceKeys => workspace_keys(evidence),
        InstallationQuery::SecondFactor => {
            let report = access(evidence)?;
            both(|language| super::access::second_factor(report, language))
        }
        InstallationQuery::LastUses => {
            let report = access(evidence)?;
            both(|language| super::access::last_uses(report, language))
        }
        InstallationQuery::RootKey => {
            controllers?;
            both(|language| super::root_key::protection(&evidence.status.controllers, language))
        }
        InstallationQuery::ClearText => {
            both(|language| super::clear_text::paths(&evidence.status, &evidence.network.tunnels, language))
        }
        InstallationQuery::Origins => {
            let total = parts(evidence)?.len();
            both(|language| {
                let caption = language.choose("components, by registry:", "composants, par registre :");
                format!("{total} {caption} {}", counted(evidence, |part| &part.origin, language))
            })
        }
        InstallationQuery::Licences => {
            parts(evidence)?;
            both(|language| counted(evidence, |part| &part.licence, language))
        }
    })
}

fn text(english: impl Into<String>, french: impl Into<String>) -> Text {
    Text { en: english.into(), fr: french.into() }
}

fn both(translate: impl Fn(Language) -> String) -> Text {
    text(translate(Language::English), translate(Language::French))
}

/// Formats a list for a sentence: the first few names, and the count of the rest.
fn names(all: impl IntoIterator<Item = String>) -> String {
    let all: BTreeSet<String> = all.into_iter().collect();
    let more = all.len().saturating_sub(MAX_LISTED);
    let mut text = all.into_iter().take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    if more > 0 {
        text.push_str(&format!(", ... (+{more})"));
    }
    text
}

fn exposure<'a>(
    controllers: &[&'a ReplicaReport],
) -> impl Iterator<Item = &'a rempart_api::cluster::ExposureReport> {
    controllers.iter().filter_map(|one| one.exposure.as_ref()).collect::<Vec<_>>().into_iter()
}

fn audit(evidence: &Evidence) -> Result<&TreeStatus, Text> {
    evidence.audit.as_ref().ok_or_else(|| {
        text(
            "The cluster is older than version 6, or a controller is catching up. See rempart status",
            "Le cluster est antérieur à la version 6, ou un contrôleur est en retard. Voir rempart status",
        )
    })
}

fn access(evidence: &Evidence) -> Result<&AccessReport, Text> {
    evidence.access.as_ref().ok_or_else(|| {
        text(
            "The report on access cannot be read. See rempart access list --installation",
            "Le rapport sur les accès est illisible. Voir rempart access list --installation",
        )
    })
}

fn audit_checkpoint(tree: &TreeStatus) -> Text {
    let Some(checkpoint) = &tree.checkpoint else {
        return text(
            "Not yet: the first checkpoint is not signed",
            "Pas encore : le premier point de contrôle n'est pas signé",
        );
    };
    let [size, root] = [1, 2].map(|line| checkpoint.note.lines().nth(line).unwrap_or_default());
    let (at, key) = (checkpoint.at, &tree.key);
    text(
        format!(
            "Yes, against a checkpoint that is kept elsewhere. The newest, of {at}, covers {size} entries with the root {root} and the key {key}"
        ),
        format!(
            "Oui, grâce à un point de contrôle conservé ailleurs. Le dernier, du {at}, couvre {size} entrées, avec la racine {root} et la clé {key}"
        ),
    )
}

fn log_server(tree: &TreeStatus) -> Text {
    let stream = tree.stream.clone().unwrap_or_default();
    match (stream.server, stream.error) {
        (None, _) => text("No", "Non"),
        (Some(server), None) => text(format!("Yes, to {server}"), format!("Oui, vers {server}")),
        (Some(server), Some(error)) => text(
            format!("Not at present: {server} fails ({error})"),
            format!("Pas actuellement : {server} est en échec ({error})"),
        ),
    }
}

fn connections(controllers: &[&ReplicaReport]) -> Text {
    let since = exposure(controllers).map(|one| one.watched_since).max();
    let since = format!("{} UTC", since.map(to_minute).unwrap_or_default());
    let mut others: Vec<_> = exposure(controllers)
        .flat_map(|one| &one.connections)
        .filter(|one| one.purpose != ConnectionPurpose::Controller)
        .collect();
    // Unexpected connections come first.
    others.sort_by_key(|one| (one.purpose != ConnectionPurpose::Unknown, &one.to));
    others.dedup_by_key(|one| &one.to);
    let is_incomplete = exposure(controllers).any(|one| one.incomplete);
    both(|language| {
        if others.is_empty() {
            let none =
                language.choose("Only other controllers, since", "Uniquement d'autres contrôleurs, depuis");
            return format!("{none} {since}");
        }
        let labels = others.iter().map(|one| {
            let label = match one.purpose {
                ConnectionPurpose::IdentityProvider => {
                    language.choose("identity provider", "fournisseur d'identité")
                }
                ConnectionPurpose::Database => language.choose("database", "base de données"),
                ConnectionPurpose::KeyService => language.choose("key service", "service de clés"),
                _ => language.choose("not in the configuration", "absent de la configuration"),
            };
            format!("{} ({label})", one.to)
        });
        let more = if is_incomplete { language.choose(", and more", ", et d'autres") } else { "" };
        let labels = labels.collect::<Vec<_>>().join(", ");
        format!("{} {since}: {labels}{more}", language.choose("Since", "Depuis"))
    })
}

fn identity_providers(controllers: &[&ReplicaReport]) -> Text {
    let others = names(exposure(controllers).flat_map(|one| one.identity_providers.iter().cloned()));
    both(|language| match &*others {
        "" => language.choose("Only the controllers", "Seulement les contrôleurs").to_owned(),
        others => format!("{} {others}", language.choose("The controllers, and", "Les contrôleurs, et")),
    })
}

fn https(controllers: &[&ReplicaReport]) -> Text {
    let speaks = |one: &&ReplicaReport| {
        let certificates = one.machine.iter().flat_map(|server| &server.certificates);
        certificates.into_iter().any(|certificate| certificate.shown_to == CertificateUse::Api)
    };
    if controllers.iter().all(speaks) {
        return text("Yes, on every controller", "Oui, sur chaque contrôleur");
    }
    text(
        "Not on every controller: some serve plain HTTP, to a proxy or to local clients",
        "Pas sur tous les contrôleurs : certains servent du HTTP en clair, à un proxy ou à des clients locaux",
    )
}

fn releases(evidence: &Evidence) -> Text {
    let own = evidence.status.controllers.iter().filter_map(|one| one.status.own.as_ref());
    let controllers = names(own.map(|own| own.version.clone()));
    let agents = names(evidence.status.agent_versions.iter().map(|one| one.version.clone()));
    both(|language| {
        let agents = if agents.is_empty() { language.choose("none", "aucun") } else { &*agents };
        let (controllers_label, and) =
            (language.choose("Controllers:", "Contrôleurs :"), language.choose("Agents:", "Agents :"));
        format!("{controllers_label} {controllers}. {and} {agents}")
    })
}

fn backup_targets(evidence: &Evidence) -> Text {
    if evidence.targets.is_empty() {
        return text("No backup target is configured", "Aucune destination de sauvegarde n'est configurée");
    }
    both(|language| {
        names(evidence.targets.iter().map(|(name, target)| {
            let aws = language.choose("at AWS, an American company", "chez AWS, une entreprise américaine");
            let endpoint = target.endpoint.as_deref().unwrap_or_default();
            let is_bucket = target.place.starts_with("s3:");
            let is_aws = is_bucket && (endpoint.is_empty() || endpoint.contains(".amazonaws.com"));
            let at = [endpoint, if is_aws { aws } else { "" }].into_iter().filter(|part| !part.is_empty());
            let at: String = at.map(|part| format!(", {part}")).collect();
            format!("{name} ({}{at})", target.place)
        }))
    })
}

fn encryption(evidence: &Evidence) -> Text {
    let sku_names = |encrypted: bool| {
        let chosen = evidence.storage.iter().filter(|(_, own)| (own != "none") == encrypted);
        names(chosen.map(|(name, _)| name.clone()))
    };
    match (&*sku_names(true), &*sku_names(false)) {
        _ if evidence.requires_encryption => text(
            "Yes: the operator requires it, whatever the storage SKU",
            "Oui : l'opérateur l'impose, quel que soit le SKU de stockage",
        ),
        ("", _) => text(
            "No: no storage SKU enables encryption",
            "Non : aucun SKU de stockage n'active le chiffrement",
        ),
        (_, "") => text("Yes, with every storage SKU", "Oui, avec tous les SKU de stockage"),
        (encrypted_skus, plain_skus) => text(
            format!("With these storage SKUs: {encrypted_skus}. Not with {plain_skus}"),
            format!("Avec ces SKU de stockage : {encrypted_skus}. Pas avec {plain_skus}"),
        ),
    }
}

fn keys(evidence: &Evidence) -> Text {
    let own = evidence.storage.iter().filter(|(_, mode)| mode == "customer-key");
    match &*names(own.map(|(name, _)| name.clone())) {
        "" => text(
            "The operator, through the root key, unless the workspace has its own key. No storage SKU lets tenants hold the key",
            "L'opérateur, au moyen de la clé racine, sauf si l'espace de travail a sa propre clé. Aucun SKU de stockage ne laisse la clé au client",
        ),
        own => text(
            format!(
                "Tenants, for volumes of these storage SKUs: {own}. Otherwise the operator, through the root key, unless the workspace has its own key"
            ),
            format!(
                "Les clients, pour les volumes de ces SKU de stockage : {own}. Sinon l'opérateur, au moyen de la clé racine, sauf si l'espace de travail a sa propre clé"
            ),
        ),
    }
}

fn workspace_keys(evidence: &Evidence) -> Text {
    let WorkspaceKeyCounts { at_operator, at_tenants } = evidence.status.workspace_keys;
    if at_operator + at_tenants == 0 {
        return text("No workspace has one yet", "Aucun espace de travail n'en a pour le moment");
    }
    text(
        format!(
            "Yes: {at_tenants} in tenants' own key services, and {at_operator} in the operator's. Destroying a key erases its volumes and their backups"
        ),
        format!(
            "Oui : {at_tenants} dans les services de clés des clients, et {at_operator} dans celui de l'opérateur. Détruire une clé efface ses volumes et leurs sauvegardes"
        ),
    )
}

fn parts(evidence: &Evidence) -> Result<&[SoftwareComponent], Text> {
    let missing = || {
        text(
            "No software bill of materials was found. Run this command where Rempart's Debian packages are installed, or pass one with --parts",
            "Aucune nomenclature logicielle (SBOM) trouvée. Lancez cette commande là où les paquets Debian de Rempart sont installés, ou indiquez-en une avec --parts",
        )
    };
    (!evidence.components.is_empty()).then_some(&*evidence.components).ok_or_else(missing)
}

/// Formats the number of components with each value, most frequent first.
fn counted(evidence: &Evidence, value: impl Fn(&SoftwareComponent) -> &str, language: Language) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for part in &evidence.components {
        *counts.entry(value(part)).or_default() += 1;
    }
    let mut counts: Vec<_> = counts.into_iter().collect();
    counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let labels = counts.into_iter().map(|(value, count)| match value {
        "" => format!("{count} {}", language.choose("unknown", "inconnu")),
        value => format!("{count} {value}"),
    });
    labels.collect::<Vec<_>>().join(", ")
}
