// The text of the review of access.

export const en = {
  accessReview: "Access review",
  who: "Who",
  access: "Access",
  lastUse: "Last use",
  credential: "Signed in with",
  everyMember: "Every member",
  isOwner: "Owner",
  isOperator: "Operator",
  roleIn: (roles: string, workspaces: string) => `${roles} in ${workspaces}`,
  noUse: "None recorded",
  recordedSince: (since: string) => `Uses are recorded at most once an hour, since ${since}.`,
  credentials: {
    passkey: "Passkey",
    "provider-with-second-factor": "Identity provider, second factor",
    provider: "Identity provider, one factor",
    token: "Token",
    "emergency-token": "Emergency token",
    "service-account": "Service account key",
  },
  secondFactor: "Second factor",
  requiredOf: "Required of",
  rules: { nobody: "Nobody", operators: "Operators", everyone: "Everyone" },
  ruleStates: {
    nobody: "No second factor is required.",
    operators: "Operators need a second factor.",
    everyone: "Everyone needs a second factor.",
  },
  requiredByOperator: "The operator requires a second factor of everyone.",
  ruleHint:
    "People then need a passkey, or a second factor at their identity provider. Their other tokens and sessions are refused at once. " +
    "Service accounts keep working, except those of another tenant that has no such rule.",
  affected: (subjects: string) => `These people lose access until they sign in with a second factor: ${subjects}.`,
  ruleForOwners: "Only the tenant’s owners can change this.",
  saveRule: "Save",
};

export const fr: typeof en = {
  accessReview: "Revue des accès",
  who: "Identité",
  access: "Accès",
  lastUse: "Dernière utilisation",
  credential: "Authentification",
  everyMember: "Tous les membres",
  isOwner: "Propriétaire",
  isOperator: "Opérateur",
  roleIn: (roles, workspaces) => `${roles} dans ${workspaces}`,
  noUse: "Aucune enregistrée",
  recordedSince: (since) => `Les utilisations sont enregistrées au plus une fois par heure, depuis le ${since}.`,
  credentials: {
    passkey: "Clé d’accès",
    "provider-with-second-factor": "Fournisseur d’identité, second facteur",
    provider: "Fournisseur d’identité, un seul facteur",
    token: "Jeton",
    "emergency-token": "Jeton d’urgence",
    "service-account": "Clé de compte de service",
  },
  secondFactor: "Second facteur",
  requiredOf: "Obligatoire pour",
  rules: { nobody: "Personne", operators: "Les opérateurs", everyone: "Tout le monde" },
  ruleStates: {
    nobody: "Aucun second facteur n’est exigé.",
    operators: "Un second facteur est exigé des opérateurs.",
    everyone: "Un second facteur est exigé de tous.",
  },
  requiredByOperator: "L’opérateur exige un second facteur de tous.",
  ruleHint:
    "Il faut alors une clé d’accès, ou un second facteur auprès du fournisseur d’identité. Les autres jetons et sessions sont refusés " +
    "immédiatement. Les comptes de service restent acceptés, sauf ceux d’une autre organisation qui n’applique pas cette règle.",
  affected: (subjects) => `Ces personnes perdent leur accès jusqu’à leur prochaine connexion avec un second facteur : ${subjects}.`,
  ruleForOwners: "Seuls les propriétaires de l’organisation peuvent modifier ce réglage.",
  saveRule: "Enregistrer",
};
