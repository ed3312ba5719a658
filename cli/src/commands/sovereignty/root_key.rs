//! Says what the theft of a controller's disk reveals.

use rempart_api::cluster::{Replica, RootKeyReport};
use rempart_dependence_report::Language;

/// Describes the protection of the root key, once for the controllers that have the same.
pub(super) fn protection(controllers: &[Replica], language: Language) -> String {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for controller in controllers {
        let Some(server) = controller.status.own.as_ref().and_then(|own| own.machine.as_ref()) else {
            continue;
        };
        let text = match language {
            Language::English => server.root_key.describe(),
            Language::French => in_french(&server.root_key),
        };
        match groups.iter_mut().find(|(known, _)| *known == text) {
            Some((_, ids)) => ids.push(controller.id.to_string()),
            None => groups.push((text, vec![controller.id.to_string()])),
        }
    }
    let mut sentences = Vec::new();
    for (text, ids) in groups {
        let label = match ids.len() {
            1 => language.choose("Controller", "Contrôleur"),
            _ => language.choose("Controllers", "Contrôleurs"),
        };
        sentences.push(format!("{label} {}{} {text}", ids.join(", "), language.choose(":", " :")));
    }
    sentences.push(language.choose(ALWAYS_EN, ALWAYS_FR).to_owned());
    sentences.join(" ")
}

fn in_french(report: &RootKeyReport) -> String {
    match (&report.key_service, report.uses_tpm) {
        (None, false) => "La clé racine est en clair dans root.key. Un disque volé la révèle, et avec elle les volumes chiffrés, les \
            sauvegardes, les clés des comptes S3 et des disques de Ceph, et les données utilisateur des clients ; il permet aussi de \
            se connecter comme opérateur. Seuls les volumes à clé client et leurs sauvegardes restent protégés."
            .to_owned(),
        (None, true) => "La clé racine est scellée par le TPM du serveur. Un disque volé ne la révèle pas, mais le serveur entier, si.".to_owned(),
        (Some(service), false) => format!(
            "La clé racine est chiffrée par {service}. Un disque volé contient les identifiants de ce service : il révèle la clé à \
             qui atteint le service avant leur révocation."
        ),
        (Some(service), true) => format!(
            "La clé racine est chiffrée par {service}, dont le TPM du serveur scelle les identifiants. Un disque volé ne la révèle \
             pas, et le serveur entier seulement tant que ce service lui répond."
        ),
    }
}

const ALWAYS_EN: &str = "Every such disk reveals the names and settings of resources, the audit trail, the images, and whatever was left on \
    it, such as a recovery kit or a token";
const ALWAYS_FR: &str = "Chacun de ces disques révèle les noms et les paramètres des ressources, le journal d'audit, les images, et ce qui y \
    a été laissé, tel un kit de récupération ou un jeton";
