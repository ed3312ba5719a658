//! The wording of notifications, in English and French.
//!
//! A message contains no free text of a tenant, only the names of resources. So a confirmation cannot carry spam.

use rempart_api::Urn;
use rempart_api::notification::{AffectedResource, MessageLanguage, Notification};
use rempart_model::EventType;

/// A notification for the readers of one channel.
pub(super) struct MessageText<'a> {
    pub(super) channel: &'a Urn,
    pub(super) event: EventType,
    pub(super) notification: &'a Notification,
    pub(super) language: MessageLanguage,
    pub(super) public_url: &'a str,
}

impl MessageText<'_> {
    fn choose<T>(&self, english: T, french: T) -> T {
        if self.language == MessageLanguage::Fr { french } else { english }
    }

    /// Returns the title and the explanation.
    fn wording(&self) -> (&'static str, &'static str) {
        self.choose(english(self.event), french(self.event))
    }

    pub(super) fn subject(&self) -> String {
        format!("[{}] {}", self.channel.tenant(), self.wording().0)
    }

    /// Returns the subject, the explanation and the resources, for a chat.
    pub(super) fn summary(&self) -> String {
        format!("{}\n{}{}", self.subject(), self.wording().1, self.resources())
    }

    fn resources(&self) -> String {
        let line = |resource: &AffectedResource| {
            let name = resource
                .reference
                .parse()
                .map_or_else(|_| resource.reference.clone(), |urn| short_name(&urn));
            let detail = resource.detail.as_ref().map(|detail| format!(" ({detail})"));
            format!("\n- {name}{}", detail.unwrap_or_default())
        };
        self.notification.resources.iter().map(line).collect()
    }

    /// Returns the text of an e-mail, with the confirmation code if it is one.
    pub(super) fn email_body(&self, code: Option<&str>) -> String {
        let (tenant, name, at) = (self.channel.tenant(), self.channel.name(), self.notification.at);
        let content = match code {
            Some(code) => {
                let label = self.choose("Code:", "Code\u{a0}:");
                format!("\n{label} {code}\n\n    rempart channel confirm {name} {code} -t {tenant}\n")
            }
            None if self.notification.resources.is_empty() => String::new(),
            None => format!("{}\n", self.resources()),
        };
        let footer = self.choose(
            format!("Event of {at}, sent by the notification channel {name} of tenant {tenant}. To change or delete it:"),
            format!("Événement du {at}, envoyé par le canal de notification {name} de l’organisation {tenant}. Pour le modifier ou le supprimer\u{a0}:"),
        );
        format!(
            "{}\n{content}\n-- \n{footer}\n{}/t/{tenant}/channels/{name}\n",
            self.wording().1,
            self.public_url
        )
    }
}

/// Returns a resource's name, after that of its workspace if it has one.
fn short_name(urn: &Urn) -> String {
    if urn.workspace().is_empty() {
        urn.name().to_owned()
    } else {
        format!("{}/{}", urn.workspace(), urn.name())
    }
}

fn english(event: EventType) -> (&'static str, &'static str) {
    match event {
        EventType::Confirmation => (
            "Confirm your address",
            "Someone has asked to send cloud notifications to this address. To accept, enter the code in the web console, or run the \
             command. Otherwise, ignore this message.",
        ),
        EventType::Test => ("Test notification", "This channel works."),
        EventType::HostUnreachable => (
            "The host of your instances is unreachable",
            "The host of these instances has been unreachable for five minutes, so they may be down. Contact your provider if they are.",
        ),
        EventType::FailedOver => (
            "Instances have failed over",
            "These instances were moved because their host failed. Their volumes are intact. Check that your services run.",
        ),
        EventType::DataRestored => (
            "Data was restored from backups",
            "The host of these resources failed, and their local volumes were restored from backups. Later writes and snapshots are lost.",
        ),
        EventType::DataLost => (
            "Data was lost",
            "The host of these resources failed, and a local volume without a verified backup was lost. Rebuild the instance, or \
             replace the volume.",
        ),
        EventType::RecoveryUndone => (
            "Volumes are back from a failed host",
            "Your provider has returned the local volumes of these resources to their state at the failure of their host. Check them, \
             and start the instances.",
        ),
        EventType::MaintenanceStarted => (
            "Maintenance has started",
            "The host of these instances is being emptied for maintenance. An instance that cannot be migrated live may be restarted or \
             stopped.",
        ),
        EventType::StoppedForMaintenance => (
            "Instances were stopped for maintenance",
            "These instances could not be moved, and are shut down for the maintenance of their host. They start again afterwards.",
        ),
        EventType::BackupRefused => (
            "Scheduled backups cannot start",
            "The due backups of these schedules were refused. They start within a minute once you have removed the cause.",
        ),
        EventType::BackupMissing => (
            "Backups are missing",
            "These volumes have had no verified backup for two intervals of their schedule. Check the schedule's status and your \
             storage quota.",
        ),
        EventType::BudgetWarning => {
            ("A budget is nearly reached", "The monthly rate has passed the warning level of these budgets.")
        }
        EventType::BudgetExceeded => (
            "A budget is exceeded",
            "The monthly rate is above these budgets. Nothing is stopped; delete or shrink resources, or raise the budget.",
        ),
        EventType::QuotaWarning => (
            "S3 accounts are nearly full",
            "These S3 accounts have used most of their quota, beyond which uploads fail. Delete objects, or raise the quota.",
        ),
        EventType::KeyFailing => (
            "A key service fails",
            "These workspace keys cannot be checked, so their instances may not start. The status of each key gives the cause.",
        ),
        EventType::KeyDestruction => (
            "Workspace keys will be destroyed",
            "These workspace keys will be destroyed, with their volumes and backups. You can cancel that until the given time.",
        ),
        EventType::AccessRestored => (
            "Review the access to your tenant",
            "Your provider has restored the cloud's configuration to the given time, which has undone later changes. Check your members, \
             your keys and your rule on second factors.",
        ),
        EventType::CertificateExpiring => (
            "Certificates expire soon",
            "These certificates expire soon. Upload renewed ones; the status of an automatic certificate says why it was not renewed.",
        ),
        EventType::CertificateExpired => (
            "Certificates have expired",
            "These certificates have expired, so clients refuse to connect. Renew or delete them.",
        ),
        EventType::CredentialsChanged => (
            "Credentials have changed",
            "The credentials of these accounts have changed. If you did not expect that, read the audit trail and contact your provider.",
        ),
    }
}

fn french(event: EventType) -> (&'static str, &'static str) {
    match event {
        EventType::Confirmation => (
            "Confirmez votre adresse",
            "Quelqu’un a demandé l’envoi de notifications cloud à cette adresse. Pour accepter, saisissez le code dans la console web ou \
             exécutez la commande. Sinon, ignorez ce message.",
        ),
        EventType::Test => ("Notification de test", "Ce canal fonctionne."),
        EventType::HostUnreachable => (
            "L’hôte de vos instances est injoignable",
            "L’hôte de ces instances est injoignable depuis cinq minutes. Si elles ne répondent plus, contactez votre fournisseur.",
        ),
        EventType::FailedOver => (
            "Des instances ont basculé sur un autre hôte",
            "Ces instances ont été déplacées à la suite d’une panne de leur hôte. Leurs volumes sont intacts. Vérifiez que vos services \
             fonctionnent.",
        ),
        EventType::DataRestored => (
            "Des données ont été restaurées",
            "À la suite d’une panne de leur hôte, les volumes locaux de ces ressources ont été restaurés depuis leurs sauvegardes. Les \
             écritures et les instantanés ultérieurs sont perdus.",
        ),
        EventType::DataLost => (
            "Des données ont été perdues",
            "À la suite d’une panne de l’hôte de ces ressources, un volume local sans sauvegarde vérifiée a été perdu. Réinstallez \
             l’instance ou remplacez le volume.",
        ),
        EventType::RecoveryUndone => (
            "Des volumes ont été récupérés",
            "Votre fournisseur a rétabli les volumes locaux de ces ressources dans leur état au moment de la panne. Vérifiez-les, puis \
             démarrez les instances.",
        ),
        EventType::MaintenanceStarted => (
            "Une maintenance a commencé",
            "L’hôte de ces instances entre en maintenance. Une instance qui ne peut pas être migrée à chaud risque d’être redémarrée ou \
             arrêtée.",
        ),
        EventType::StoppedForMaintenance => (
            "Des instances sont arrêtées pour maintenance",
            "Ces instances n’ont pas pu être déplacées et sont arrêtées pendant la maintenance de leur hôte. Elles redémarreront ensuite.",
        ),
        EventType::BackupRefused => (
            "Des sauvegardes planifiées ne peuvent pas démarrer",
            "Les sauvegardes prévues par ces planifications ont été refusées. Elles démarreront dans la minute une fois la cause levée.",
        ),
        EventType::BackupMissing => (
            "Des sauvegardes sont manquantes",
            "Ces volumes n’ont aucune sauvegarde vérifiée depuis deux intervalles de leur planification. Vérifiez l’état de celle-ci et \
             votre quota de stockage.",
        ),
        EventType::BudgetWarning => {
            ("Un budget est presque atteint", "Le coût mensuel a franchi le seuil d’alerte de ces budgets.")
        }
        EventType::BudgetExceeded => (
            "Un budget est dépassé",
            "Le coût mensuel dépasse ces budgets. Rien n’est arrêté. Supprimez ou réduisez des ressources, ou augmentez le budget.",
        ),
        EventType::QuotaWarning => (
            "Des comptes S3 sont presque pleins",
            "Ces comptes S3 approchent de leur quota, au-delà duquel les envois échouent. Supprimez des objets ou augmentez le quota.",
        ),
        EventType::KeyFailing => (
            "Un service de clés est en échec",
            "Ces clés d’espace de travail ne peuvent pas être vérifiées, et leurs instances risquent de ne pas démarrer. L’état de \
             chaque clé en indique la cause.",
        ),
        EventType::KeyDestruction => (
            "Des clés d’espace de travail vont être détruites",
            "Ces clés vont être détruites avec leurs volumes et leurs sauvegardes. Vous pouvez annuler jusqu’à la date indiquée.",
        ),
        EventType::AccessRestored => (
            "Vérifiez les accès à votre organisation",
            "Votre fournisseur a restauré la configuration du cloud à la date indiquée, ce qui a annulé les modifications ultérieures. \
             Vérifiez vos membres, vos clés et votre règle sur le second facteur.",
        ),
        EventType::CertificateExpiring => (
            "Des certificats expirent bientôt",
            "Ces certificats expirent bientôt. Importez-en de nouveaux. L’état d’un certificat automatique indique pourquoi il n’a pas été \
             renouvelé.",
        ),
        EventType::CertificateExpired => (
            "Des certificats ont expiré",
            "Ces certificats ont expiré, et les clients refusent de se connecter. Renouvelez-les ou supprimez-les.",
        ),
        EventType::CredentialsChanged => (
            "Des identifiants ont été modifiés",
            "Les identifiants de ces comptes ont été modifiés. Si ce n’était pas prévu, consultez le journal d’audit et contactez votre \
             fournisseur.",
        ),
    }
}

#[test]
fn manual_describes_every_event() {
    let manual = include_str!("../../../../docs/using/notifications.md");
    for event in EventType::ALL {
        assert!(manual.contains(&format!("`{}`", event.name())), "{event:?}");
    }
}
