// French UI text for prices and for the pages for costs.

import type { costs as en } from "./en";

export const costs: typeof en = {
  // Prices
  perMonth: (price) => `${price} par mois`,
  perGigabyteMonth: (price) => `${price} par Go et par mois`,
  stoppedCost: "Une instance éteinte et ses volumes restent facturés jusqu’à leur suppression.",

  // Statements
  month: "Mois (UTC)",
  groupBy: "Regrouper par",
  item: "Article",
  label: (key) => `Label « ${key} »`,
  withoutLabel: "Sans valeur pour ce label",
  withoutWorkspace: "Hors espace de travail (images)",
  billedItems: {
    instance: "Instances allumées",
    "stopped-instance": "Instances éteintes",
    gpu: "GPU",
    volume: "Volumes",
    snapshot: "Instantanés",
    backup: "Sauvegardes",
    image: "Images",
    "public-ip": "IP publiques",
    "load-balancer": "Répartiteurs de charge",
    "nat-gateway": "Passerelles NAT",
    "model-endpoint": "Endpoints d’inférence",
    "object-storage": "Stockage objet",
  },
  statementStates: { open: "En cours", held: "En attente", closed: "Clôturé" },
  countedUntil: (time) => `La consommation est comptée jusqu’au ${time}. La prévision suppose que les ressources restent inchangées.`,
  aboutToClose: "Le mois est terminé, et son relevé est sur le point d’être clôturé.",
  heldForTenant:
    "Le mois est terminé, mais ses montants peuvent encore changer. Votre fournisseur doit décider s’il facture une période pendant laquelle la consommation n’a pas pu être observée.",
  heldForOperator:
    "Le mois est terminé. Ses relevés ne seront définitifs que lorsque vous aurez décidé de facturer ou non les périodes non observées.",
  heldByEarlierMonth: "Ce mois ne comporte aucune période de ce type, mais attend la clôture d’un mois antérieur qui en comporte une.",
  statementIsFinal: "Le mois est clôturé : ces montants sont définitifs.",
  costSoFar: "Coût à ce jour",
  cost: "Coût",
  forecast: "Prévision",
  monthForecast: "Prévision du mois",
  breakdown: "Répartition",
  showAllRows: (count) => `Afficher les ${count} lignes`,
  tooManyGroups: (count) => `Seuls ${count} groupes sont affichés. Le total et les fichiers couvrent toute la consommation.`,
  unpricedItems: (items) => `Une partie de la consommation de ces articles n’avait pas de prix et reste donc gratuite : ${items}.`,
  incomplete: "Une partie de la consommation peut manquer, car le plan de contrôle a été restauré depuis une sauvegarde incomplète.",
  unobservedPeriods:
    "La consommation n’a pas pu être observée pendant ces périodes, en raison d’une restauration, d’une longue panne ou d’un saut de l’horloge :",
  period: (from, to) => `Du ${from} au ${to}`,
  periodWaived: "période offerte",
  periodCharged: "les ressources sont comptées dans leur état en début de période",
  notAnInvoice: "Ce relevé n’est pas une facture, et ses montants s’entendent hors taxes.",
  noCosts: "Aucun coût pour ce mois.",
  noPricesForTenant: "Votre fournisseur n’a défini aucun prix : aucun coût n’est donc calculé pour vos ressources.",
  noPricesForOperator:
    "Aucun prix n’est en vigueur : toute la consommation est gratuite. Un prix ne s’applique qu’à partir du moment où vous le définissez.",
  priceSkus: "Définir des prix dans le catalogue",
  pricesGuide: "Rédiger une grille tarifaire (en anglais)",
  administratorsOnly: "Seuls les administrateurs de cette organisation peuvent consulter ses coûts.",
  downloads: "Télécharger",
  downloadsHint:
    "Les fichiers comportent une ligne par ressource et par prix. FOCUS, le format des outils FinOps, omet la consommation sans prix.",

  // Closing a month
  closeMonth: "Clôturer le mois",
  closeMonthTitle: (month) => `Clôturer ${month}`,
  closeMonthWarning:
    "Tous les mois antérieurs seront également clôturés. Votre décision vaut aussi pour leurs périodes non observées et s’applique à toutes les organisations.",
  treatment: "Périodes non observées",
  treatments: { charge: "Facturer", waive: "Offrir" },
  treatmentHints: {
    charge: "Les ressources sont comptées dans leur état au début de chaque période.",
    waive: "Ces périodes sont gratuites.",
  },
  chooseTreatment: "Choisissez de facturer ou d’offrir les périodes non observées.",
};
