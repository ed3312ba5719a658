// The text of the operators' pages for the object gateway.

export const en = {
  intro: "The Ceph Object Gateway that serves the tenants’ S3 accounts. An installation has at most one.",
  empty: "No object gateway is connected, so tenants cannot create S3 accounts.",
  deleteHint: "Tenants can then no longer create S3 accounts, and existing accounts must be deleted first. Nothing is deleted in Ceph.",
  headings: { HEALTH: "Health", ENDPOINT: "Endpoint" },
  healthStates: { unknown: "not checked yet", healthy: "healthy", degraded: "degraded", unavailable: "unavailable" },
  adminEndpoints: "Admin API",
  internalEndpoint: "Endpoint for controllers",
  openEndpoints: "Open to guests",
  certificateExpiry: "Certificate expiry",
  unknownAccounts: "Unknown accounts",
  unknownAccountsHint: "These users of the gateway are named like S3 accounts, but belong to none. They are kept, and not charged.",
};

export const fr: typeof en = {
  intro: "La passerelle objet Ceph qui sert les comptes S3 des organisations. Une installation n’en a qu’une.",
  empty: "Aucune passerelle objet n’est connectée : les organisations ne peuvent pas créer de compte S3.",
  deleteHint:
    "Les organisations ne pourront plus créer de compte S3, et les comptes existants doivent être supprimés au préalable. Rien n’est supprimé dans Ceph.",
  headings: { HEALTH: "Santé", ENDPOINT: "Endpoint" },
  healthStates: { unknown: "pas encore vérifiée", healthy: "opérationnelle", degraded: "dégradée", unavailable: "indisponible" },
  adminEndpoints: "API d’administration",
  internalEndpoint: "Endpoint des contrôleurs",
  openEndpoints: "Adresses ouvertes aux instances",
  certificateExpiry: "Expiration du certificat",
  unknownAccounts: "Comptes inconnus",
  unknownAccountsHint:
    "Ces utilisateurs de la passerelle portent un nom de compte S3, mais ne correspondent à aucun compte. Ils sont conservés et ne sont pas facturés.",
};
