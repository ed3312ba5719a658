//! Descriptions of the rules by which rows are grouped and figures computed. Reports cite them next to their figures.

use std::collections::BTreeMap;

use crate::Language;
use crate::facts::Text;

/// Name, English, French.
const RULES: &[(&str, &str, &str)] = &[
    (
        "amount",
        "Amounts are sums of BilledCost (or EffectiveCost, on request) in one currency. Credits are deducted where the bill \
         records them. Shares are relative to the net total in the same currency. For other formats, the file list shows the \
         columns used. Awarded contracts are never added to spending.",
        "Les montants sont des sommes de BilledCost (ou, sur demande, d'EffectiveCost) dans une seule devise. Les avoirs sont \
         déduits là où la facture les place. Les parts se rapportent au total net de la même devise. Pour les autres formats, la liste des fichiers nomme les colonnes. Les marchés attribués ne s'ajoutent jamais aux dépenses.",
    ),
    (
        "provider",
        "A row's provider is the first non-empty value of ServiceProviderName, PublisherName, ProviderName and \
         InvoiceIssuerName. The facts map each name or SIREN to a provider; a European subsidiary is attributed to its parent group.",
        "Le fournisseur d'une ligne est la première valeur renseignée parmi ServiceProviderName, PublisherName, ProviderName et \
         InvoiceIssuerName. Les faits associent chaque nom ou SIREN à un fournisseur ; une filiale européenne est rattachée à son \
         groupe.",
    ),
    (
        "reseller",
        "In lists, ledgers and contracts, a row is attributed to a publisher if its description mentions only that publisher's \
         products. Related services, such as training, and products that merely run on such a product or replace it remain \
         attributed to the supplier. The amount includes the reseller's margin.",
        "Dans les listes, écritures et marchés, une ligne est comptée pour un éditeur si son objet ne nomme que des produits de cet \
         éditeur. Les prestations, comme la formation, et les produits qui en dépendent ou le remplacent restent au fournisseur. Le montant inclut la marge du revendeur.",
    ),
    (
        "period",
        "A cloud bill covers the months that it lists; its prepayments are not extrapolated. The period of a list is known only \
         if the list spans twelve months or more, or if --months specifies it. An estimate is omitted if the period is unknown, \
         or if its lower bound exceeds three years of the spending concerned.",
        "Une facture cloud couvre les mois qu'elle indique ; ses prépaiements ne sont pas extrapolés. La période d'une liste n'est \
         connue que si elle s'étend sur au moins douze mois, ou si --months la précise. L'estimation est omise si la période est \
         inconnue, ou si sa borne basse dépasse trois ans des dépenses concernées.",
    ),
    (
        "jurisdiction",
        "The country of the provider's ultimate controlling owner. The location of the data centre and the registered office of \
         the invoice issuer are ignored. If the facts have no source for it, the jurisdiction is unknown.",
        "Le pays du propriétaire qui contrôle le fournisseur en dernier ressort. Ni l'emplacement du centre de données ni le \
         siège de l'émetteur de la facture ne sont pris en compte. Sans source dans les faits, la juridiction est inconnue.",
    ),
    (
        "service",
        "Rows with the same provider and ServiceName. Credits and purchases may have no service.",
        "Les lignes de même fournisseur et de même ServiceName. Avoirs et achats peuvent ne porter aucun service.",
    ),
    (
        "class",
        "The portability of a service, as assessed in the facts. Only spending on providers owned outside the European Union is \
         classified. S3, load balancers and NAT gateways count as offered. Arm and bare-metal instances, VPNs and private links \
         do not. Nor do GPU instances: Rempart can pass your own cards through, but no real card has been tested. The fees of savings \
         plans and reservations, and discounts, take the classes of the usage that they apply to. Tax is shown apart.",
        "La portabilité d'un service, telle que les faits l'évaluent. Seules sont classées les dépenses auprès de fournisseurs \
         détenus hors de l'Union européenne. S3, les répartiteurs de charge et les passerelles NAT sont classés comme proposés. \
         Les instances Arm et physiques, les VPN et les liaisons privées ne le sont pas, ni les instances GPU : Rempart sait attribuer vos propres cartes \
         à des instances, mais aucune carte réelle n'a été testée. Les frais des Savings Plans et des réservations, ainsi que les remises, suivent \
         la classe des usages concernés. Les taxes figurent à part.",
    ),
    (
        "month",
        "The month of BillingPeriodStart or, without that column, of ChargePeriodStart.",
        "Le mois de BillingPeriodStart ou, sans cette colonne, de ChargePeriodStart.",
    ),
    (
        "lock",
        "Identity: ServiceCategory is Identity, or the facts mark the service as such. Commitments: CommitmentDiscountType is \
         set. Managed services and interfaces: determined by the class of the service. Hosted on a foreign cloud: a third party \
         sells the service, and HostProviderName or ProviderName is a provider owned outside the European Union. A row can \
         count in several categories.",
        "Identité : ServiceCategory vaut Identity, ou les faits classent le service ainsi. Engagements : CommitmentDiscountType \
         est renseigné. Services gérés et interfaces : selon la classe du service. Hébergé sur un cloud étranger : un tiers \
         vend le service, et HostProviderName ou ProviderName est un fournisseur détenu hors de l'Union européenne. Une ligne \
         peut compter dans plusieurs catégories.",
    ),
    (
        "account",
        "Rows with the same SubAccountName or, failing that, SubAccountId; or with the same value of the requested tag. \
         Accounts are sorted by how much of each runs unchanged on Rempart, in descending order.",
        "Les lignes de même SubAccountName ou, à défaut, SubAccountId ; ou de même valeur de l'étiquette demandée. Le compte dont la plus grande part fonctionne telle \
         quelle sur Rempart vient en tête.",
    ),
    (
        "resource",
        "Managed resources in Terraform states, by type. A type with an equivalent in Rempart's provider can be translated; the \
         others must be rebuilt.",
        "Les ressources gérées des états Terraform, par type. Un type qui a un équivalent dans le fournisseur de Rempart peut \
         être traduit ; les autres sont à reconstruire.",
    ),
    (
        "leaving",
        "Annual cost = amount / months × 12. One-off cost = uses × days × day-rate + annual cost / 12 × double-running + \
         monthly committed cost × commitments-left. Annual savings = annual cost × (100 − price) / 100. A use is a service in \
         an account that costs at least smallest-use; smaller ones together count as one use per class.",
        "Coût annuel = montant / mois × 12. Coût ponctuel = usages × days × day-rate + coût annuel / 12 × double-running + coût \
         mensuel engagé × commitments-left. Économie annuelle = coût annuel × (100 − price) / 100. Un usage est un service \
         dans un compte qui coûte au moins smallest-use ; les plus petits comptent ensemble pour un dans chaque classe.",
    ),
];

/// Returns the name of a rule for readers. JSON keeps the English one.
pub(crate) fn title(rule: &str, language: Language) -> &str {
    let french = match rule {
        "amount" => "montant",
        "provider" => "fournisseur",
        "reseller" => "revendeur",
        "period" => "période",
        "jurisdiction" => "juridiction",
        "class" => "classe",
        "month" => "mois",
        "lock" => "verrou",
        "account" => "compte",
        "resource" => "ressource",
        "leaving" => "sortie",
        same => same,
    };
    if language == Language::French { french } else { rule }
}

/// Returns all rules by name.
pub(crate) fn all() -> BTreeMap<String, Text> {
    let text = |(name, en, fr): &(&str, &str, &str)| {
        ((*name).to_owned(), Text { en: (*en).to_owned(), fr: (*fr).to_owned() })
    };
    RULES.iter().map(text).collect()
}
