// French sentences for audit entries.

import type { activity as en } from "./en";

const verbs: typeof en.verbs = {
  put: ["modifié", "modifier"],
  create: ["créé", "créer"],
  delete: ["supprimé", "supprimer"],
  start: ["démarré", "démarrer"],
  stop: ["arrêté", "arrêter"],
  restart: ["redémarré", "redémarrer"],
  resize: ["redimensionné", "redimensionner"],
  rebuild: ["réinstallé", "réinstaller"],
  restore: ["restauré", "restaurer"],
  reinitialize: ["réinitialisé", "réinitialiser"],
  "upgrade-hardware": ["mis à niveau", "mettre à niveau"],
  attach: ["attaché", "attacher"],
  detach: ["détaché", "détacher"],
  "attach-nic": ["ajouté une interface réseau sur", "ajouter une interface réseau sur"],
  "detach-nic": ["retiré une interface réseau de", "retirer une interface réseau de"],
  grow: ["agrandi", "agrandir"],
  label: ["modifié les labels de", "modifier les labels de"],
  protect: ["protégé", "protéger"],
  unprotect: ["désactivé la protection de", "désactiver la protection de"],
  move: ["déplacé", "déplacer"],
  unlock: ["déverrouillé", "déverrouiller"],
  fill: ["importé des données dans", "importer des données dans"],
  download: ["téléchargé ou vérifié", "télécharger"],
  "download-failed": ["tenté en vain de télécharger", "télécharger"],
  "add-key": ["ajouté une clé d’API sur", "ajouter une clé d’API sur"],
  "revoke-key": ["révoqué une clé d’API de", "révoquer une clé d’API de"],
  redeem: ["ouvert une connexion vers", "ouvrir une connexion vers"],
  invite: ["créé une invitation pour", "créer une invitation pour"],
  reset: ["réinitialisé le compte de", "réinitialiser le compte de"],
  "accept-invitation": ["accepté l’invitation de", "accepter l’invitation de"],
  "use-recovery-code": ["utilisé un code de récupération de", "utiliser un code de récupération de"],
  "add-passkey": ["ajouté une clé d’accès pour", "ajouter une clé d’accès pour"],
  "remove-passkey": ["retiré une clé d’accès de", "retirer une clé d’accès de"],
  "replace-recovery-codes": ["remplacé les codes de récupération de", "remplacer les codes de récupération de"],
  "console serial": ["ouvert la console série de", "ouvrir la console série de"],
  "console vnc": ["ouvert la console graphique de", "ouvrir la console graphique de"],
  "console ssh": ["ouvert un tunnel SSH vers", "ouvrir un tunnel SSH vers"],
  "web session": ["ouvert une session", "ouvrir une session"],
  "assistant's plan": ["confirmé le plan d’un assistant", "confirmer le plan d’un assistant"],
  enrol: ["inscrit l’hôte", "inscrire l’hôte"],
  upgrade: ["activé", "activer"],
  found: ["fondé le cluster", "fonder le cluster"],
  "host-unreachable": ["perdu le contact avec l’hôte", "perdre le contact avec l’hôte"],
  fence: ["mis à l’écart", "mettre à l’écart"],
  unfence: ["réintégré", "réintégrer"],
  "power-off": ["éteint", "éteindre"],
  recover: ["récupéré", "récupérer"],
  cordon: ["isolé", "isoler"],
  uncordon: ["remis en service", "remettre en service"],
  drain: ["évacué", "évacuer"],
  cancel: ["annulé", "annuler"],
  revoke: ["révoqué", "révoquer"],
  "fail-over": ["basculé", "basculer"],
};

const VOWEL = /^(?:[aeiouéô]|hô)/i;
const FEMININE = /^(?:sauvegarde|planification|passerelle|règle|table|clé|migration|région|cible|révocation|taille|classe)/;

const theKind = (noun: string) => (VOWEL.test(noun) ? "l’" : FEMININE.test(noun) ? "la " : "le ") + noun;

export const activity: typeof en = {
  verbs,
  did: (verb) => `a ${verb}`,
  triedTo: (verb) => `a tenté ${VOWEL.test(verb) ? "d’" : "de "}${verb}`,
  theKind,
  contract: (words) => words.replace(" de le ", " du "),
  holder: (action, noun) => `${action === "attach" ? "à" : "de"} ${theKind(noun)}`.replace(/^à le /, "au ").replace(/^de le /, "du "),
  furtherSteps: (count) => (count === 1 ? "1 autre étape" : `${count} autres étapes`),
};
