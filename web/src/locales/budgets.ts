// The text of the pages for budgets.

export const en = {
  intro:
    "A budget limits the monthly rate: what your resources cost for a whole month, with all instances running. It never stops an instance.",
  empty: "No budgets yet.",
  deleteHint: "No resources are affected.",
  headings: { RATE: "Monthly rate", AMOUNT: "Budget", CURRENCY: "Currency", "FOR-WORKSPACE": "Workspace", ENFORCED: "Enforced" },
  createBudget: "Create budget",
  monthlyAmount: "Amount per month",
  appliesTo: "Applies to",
  wholeTenant: "All workspaces",
  enforce: "Refuse requests that exceed the budget",
  enforceHint: "Otherwise, the budget only warns. Starts, restores and deletions are never refused.",
  warnAt: "Warn above (%)",
  noPrices: "Your provider has set no prices, so this budget limits nothing yet.",
  seeCosts: "See the cost so far, and the forecast",
};

export const fr: typeof en = {
  intro:
    "Un budget limite le coût mensuel de vos ressources, calculé pour un mois complet, toutes instances allumées. Il n’éteint jamais une instance.",
  empty: "Aucun budget pour le moment.",
  deleteHint: "Aucune ressource n’est affectée.",
  headings: { RATE: "Coût mensuel", AMOUNT: "Budget", CURRENCY: "Devise", "FOR-WORKSPACE": "Espace de travail", ENFORCED: "Bloquant" },
  createBudget: "Créer un budget",
  monthlyAmount: "Montant mensuel",
  appliesTo: "Périmètre",
  wholeTenant: "Tous les espaces de travail",
  enforce: "Refuser les opérations qui dépassent le budget",
  enforceHint: "Sinon, le budget ne fait qu’avertir. Les démarrages, les restaurations et les suppressions ne sont jamais refusés.",
  warnAt: "Seuil d’alerte (%)",
  noPrices: "Votre fournisseur n’a défini aucun prix : ce budget ne limite donc rien pour le moment.",
  seeCosts: "Voir le coût à ce jour et la prévision",
};
