//! Says who needs a second factor, and when the operators last acted.

use rempart_api::access::{AccessReport, CredentialKind, SecondFactorRule};
use rempart_dependence_report::Language;

/// Describes the installation's rule, and how many tenants are under one.
pub(super) fn second_factor(report: &AccessReport, language: Language) -> String {
    let (count, total) =
        report.tenants.map(|tenants| (tenants.with_second_factor, tenants.total)).unwrap_or_default();
    let tenants = match language {
        Language::English => format!("Tenants that require one of their members: {count} of {total}"),
        Language::French => format!("Clients qui l'imposent à leurs membres : {count} sur {total}"),
    };
    let exceptions = language.choose(
        "Service accounts need none, nor does root on a controller, whose emergency tokens appear in the audit trail",
        "Les comptes de service en sont dispensés, tout comme root sur un contrôleur, dont les jetons d'urgence figurent au journal d'audit",
    );
    match report.second_factor {
        Some(SecondFactorRule::Everyone) => {
            let everyone = language.choose(
                "Yes, operators and the members of all tenants",
                "Oui, les opérateurs et les membres de tous les clients",
            );
            format!("{everyone}. {exceptions}")
        }
        Some(SecondFactorRule::Operators) => {
            format!("{}. {tenants}. {exceptions}", language.choose("Operators do", "Les opérateurs, oui"))
        }
        _ => format!("{}. {tenants}", language.choose("Operators do not", "Les opérateurs, non")),
    }
}

/// Lists the operators with the day and the credential of their last request.
pub(super) fn last_uses(report: &AccessReport, language: Language) -> String {
    let mut operators = Vec::new();
    for operator in &report.subjects {
        let last = match operator.last_uses.first() {
            Some(used) => format!("{:.10}, {}", used.at.to_string(), credential(used.credential, language)),
            None => language.choose("no recorded use", "aucune utilisation enregistrée").to_owned(),
        };
        operators.push(format!("{} ({last})", operator.subject));
    }
    let tenants = language.choose(
        "Each tenant has its own report, with the roles of its members",
        "Chaque client dispose de son propre rapport, avec les rôles de ses membres",
    );
    format!("{}. {tenants}", operators.join(", "))
}

fn credential(kind: CredentialKind, language: Language) -> &'static str {
    match kind {
        CredentialKind::Passkey => language.choose("passkey", "clé d'accès"),
        CredentialKind::ProviderWithSecondFactor => language
            .choose("identity provider with a second factor", "fournisseur d'identité avec second facteur"),
        CredentialKind::Provider => language.choose(
            "identity provider without a second factor",
            "fournisseur d'identité sans second facteur",
        ),
        CredentialKind::Token => language.choose("token", "jeton"),
        CredentialKind::EmergencyToken => language.choose("emergency token", "jeton d'urgence"),
        CredentialKind::ServiceAccount => language.choose("service account", "compte de service"),
        CredentialKind::Unknown => language.choose("unknown credential", "moyen d'authentification inconnu"),
    }
}
