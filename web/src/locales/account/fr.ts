// French text of passkeys and user accounts.

import type { account as en } from "./en";

export const account: typeof en = {
  signInWithPasskey: "Se connecter avec une clé d’accès",
  lostPasskey: "Clé d’accès perdue ?",
  passkeysUnavailable:
    "Les clés d’accès ne sont pas disponibles, car cette installation n’a pas de nom d’hôte avec un certificat reconnu. Un opérateur peut en configurer un.",
  passkeysElsewhere: "Les clés d’accès ne fonctionnent qu’à cette adresse :",
  passkeysUnsupported: "Ce navigateur ne prend pas en charge les clés d’accès.",
  passkeyNotGiven:
    "Le navigateur n’a pas fourni de clé d’accès. Réessayez si vous avez annulé. Les clés d’accès échouent aussi lorsque le navigateur ne reconnaît pas le certificat de ce site.",
  passkeyExists: "Cet appareil détient déjà une clé d’accès pour votre compte. Utilisez un autre appareil.",
  welcomeUser: (user: string) => `Bienvenue, ${user}`,
  invitationIntro:
    "Créez une clé d’accès pour terminer la création de votre compte. Vous vous connecterez ensuite sans mot de passe, avec votre empreinte, votre visage, le code de votre appareil ou une clé de sécurité.",
  recoverAccount: "Récupérer votre compte",
  userName: "Identifiant",
  recoveryCode: "Code de récupération",
  passkeyName: "Nom de la clé d’accès",
  passkeyNameHint: "Pour la reconnaître plus tard, par exemple « Ordinateur portable ».",
  createPasskey: "Créer une clé d’accès",
  backToSignIn: "Retour à la connexion",
  saveCodes: "Conservez vos codes de récupération",
  downloadCodes: "Télécharger",
  codesSaved: "Je les ai conservés",
  passkeys: "Clés d’accès",
  addPasskey: "Ajouter une clé d’accès",
  addPasskeyHint: "Confirmez avec une clé d’accès existante, puis créez la nouvelle.",
  removePasskey: "Retirer",
  removePasskeyTitle: (name: string) => `Retirer la clé d’accès ${name} ?`,
  removePasskeyHint: "Elle ne fonctionnera plus, et vos autres sessions prendront fin.",
  lastPasskey: "Ajoutez d’abord une autre clé d’accès.",
  recoveryCodes: "Codes de récupération",
  codesLeft: (count: number) => `Il vous reste ${count} ${count < 2 ? "code" : "codes"}.`,
  replaceCodes: "Créer de nouveaux codes",
  replaceCodesHint: "Vos codes actuels ne fonctionneront plus.",
  wasReset: (operator: string, date: string) =>
    `L’opérateur ${operator} a réinitialisé ce compte le ${date}. Si vous ne l’avez pas demandé, vérifiez l’activité de vos organisations.`,
  noOwnAccount:
    "Vous avez ouvert cette session avec un jeton ou un fournisseur d’identité ; il n’y a donc pas de clé d’accès à gérer.",
  usersIntro:
    "Les utilisateurs se connectent avec une clé d’accès. Pour leur donner accès, désignez leur sujet comme propriétaire ou membre d’une organisation.",
  noUsers: "Aucun utilisateur pour le moment. Invitez une personne et envoyez-lui le lien.",
  inviteUser: "Inviter un utilisateur",
  invite: "Inviter",
  newLink: "Nouveau lien",
  newLinkHint: "Le lien précédent ne fonctionnera plus.",
  subject: "Sujet",
  ownSubject: "Pour vous donner accès, une organisation a besoin de votre identifiant :",
  wasRecovered: (date: string) => `Un code de récupération a été utilisé le ${date}. Toutes les clés et tous les codes précédents ont été remplacés.`,
  saveCodesHint:
    "Chacun d’eux permet de créer une nouvelle clé d’accès si vous perdez la vôtre. Ils ne sont affichés que maintenant. Conservez-les ailleurs que sur vos appareils.",
  recoveryIntro:
    "Saisissez l’un de vos codes de récupération pour remplacer toutes vos clés d’accès par une nouvelle. Si vous n’avez aucun code, demandez à votre opérateur de réinitialiser le compte.",
  deleteUserHint:
    "Les sessions de l’utilisateur prendront fin. Un utilisateur qui appartient à une organisation ne peut pas être supprimé.",
  fullName: "Nom complet",
  resetAccount: "Réinitialiser",
  resetHint:
    "Toutes les clés d’accès et tous les codes de récupération seront supprimés. Vérifiez d’abord l’identité du demandeur. L’utilisateur et ses organisations verront que vous avez réinitialisé le compte.",
  sendLink: (user: string) => `N’envoyez ce lien qu’à ${user}. Il n’est affiché que maintenant, et est valable une fois, pendant sept jours.`,
  userStates: { active: "actif", invited: "invité", closed: "sans invitation valide" },
};
