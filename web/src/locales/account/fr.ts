// French text of passkeys and user accounts.

import type { account as en } from "./en";

export const account: typeof en = {
  signInWithPasskey: "Se connecter avec une clé d’accès",
  lostPasskey: "Clé d’accès perdue ?",
  passkeysUnavailable:
    "Les clés d’accès ne sont pas disponibles, car cette installation n’a pas de nom d’hôte avec un certificat reconnu. Un opérateur peut en configurer un.",
  passkeysElsewhere: "Les clés d’accès ne fonctionnent qu’à cette adresse :",
  passkeysUnsupported: "Ce navigateur ne prend pas en charge les clés d’accès.",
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
  noUsers: "Aucun utilisateur pour le moment. Invitez une personne et envoyez-lui le lien.",
  inviteUser: "Inviter un utilisateur",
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
  signedIn: "Connexion réussie.",
  closeWindow: "Vous pouvez fermer cette fenêtre et revenir à la précédente.",
  welcome: "Bienvenue",
  noTenant:
    "Vous n’appartenez encore à aucune organisation. Demandez à votre opérateur d’en créer une, ou au propriétaire d’une organisation de vous inviter.",
  yourSubject: "Communiquez-lui votre identifiant :",
  passkeyNotGiven:
    "Le navigateur n’a pas fourni de clé d’accès. Réessayez si vous avez annulé. Une clé de sécurité doit avoir un code PIN : définissez-le dans les paramètres du navigateur ou du système.",
  siteNotTrusted:
    "Le navigateur refuse les clés d’accès, car il ne reconnaît pas l’adresse ou le certificat de ce site. Prévenez votre opérateur.",
  confirmWithPasskey: "Une confirmation par clé d’accès vous sera demandée.",
  subjectChanged: (subject: string) => `Ce navigateur n’est plus connecté en tant que ${subject}. Rechargez la page.`,
  keepUserName: "Vous aurez aussi besoin de votre identifiant :",
  wasRestored: (date: string) =>
    `Ce compte a été restauré à partir d’une sauvegarde le ${date}. Les clés d’accès et les codes retirés depuis cette sauvegarde sont de nouveau valables, et les plus récents ne le sont plus. Vérifiez vos clés d’accès et créez de nouveaux codes.`,

  // Sessions
  sessionClients: { browser: "Navigateur", cli: "CLI" },
  sessions: "Sessions",
  device: "Appareil",
  unknownDevice: "Appareil inconnu",
  signedInAt: "Ouverte le",
  validUntil: "Valable jusqu’au",
  thisSession: "session actuelle",
  endSession: "Fermer la session",
  endSessionHint: "Cet appareil sera déconnecté et ses consoles seront fermées.",
  endOtherSessions: "Fermer les autres sessions",
  endOtherSessionsHint: "Vos sessions dans les autres navigateurs et dans la CLI seront fermées.",
  noOtherSessions: "Vous n’avez aucune autre session.",

  // Logins of the CLI
  cliAndTerraform: "CLI et Terraform",
  cliHint: "Lancez cette commande, puis autorisez la connexion dans votre navigateur. Terraform utilisera la même session.",
  loginTitle: "Connexion de la CLI",
  signInToApprove: "Connectez-vous pour examiner la demande de connexion de la CLI.",
  enterLoginCode: "Saisissez le code affiché par cette commande :",
  loginCode: "Code",
  continue: "Continuer",
  unknownLogin: "Aucune demande de connexion ne correspond à ce code. Vérifiez-le, ou relancez rempart login.",
  compareLoginCode: "Vérifiez que votre terminal affiche le même code :",
  claimedDevice: "Appareil (non vérifié)",
  requestedAt: "Demandée le",
  signsInAs: "Au nom de",
  loginWarning:
    "N’autorisez cette connexion que si vous l’avez lancée vous-même : elle disposera de tous vos droits. Si quelqu’un vous a envoyé ce lien ou ce code, refusez-la.",
  approve: "Autoriser",
  deny: "Refuser",
  loginApproved: "La connexion est autorisée. Vous pouvez fermer cette page et revenir à votre terminal.",
  loginDenied: "La connexion est refusée. Cet appareil n’a obtenu aucun accès.",
  seeSessions: "Voir vos sessions",

  // Invitations
  usersIntro:
    "Les utilisateurs se connectent avec une clé d’accès. Invitez une personne en lui créant une organisation : elle pourra ensuite y inviter ses collègues.",
  withNewTenant: "Créer une organisation dont cette personne sera propriétaire",
  tenantName: "Nom de l’organisation",
  invitedBy: "Invité par",
  invitation: "Invitation",
  invitationLink: "Lien d’invitation",
  linkCopied: "Je l’ai copié",
  invitationMissing: "L’invitation est absente ou incomplète. Ouvrez de nouveau le lien en entier.",
  invalidInvitationHint: "Si vous l’avez déjà acceptée, connectez-vous. Sinon, son expéditeur peut vous envoyer un nouveau lien.",
  invitedTo: (tenant: string) => `L’organisation ${tenant} vous invite à la rejoindre.`,
  haveAccount: "J’ai déjà un compte",
  signInToJoin: "Connectez-vous au compte avec lequel vous souhaitez accepter l’invitation.",
  joinAs: (subject: string) => `Rejoindre en tant que ${subject}`,
  orNewAccount: "Vous pouvez aussi créer un compte distinct, avec sa propre clé d’accès.",
  notNow: "Plus tard",

  // Subjects
  person: "Personne",
  choosePerson: "Choisissez, ou saisissez un identifiant ci-dessous",
  subjectHint: "Chacun trouve son identifiant dans « Votre compte », par exemple user:carol.",
  notAnAccount: (entered: string, account: string) =>
    `« ${entered} » ne donne accès qu’à un jeton portant exactement ce sujet. Pensiez-vous au compte ${account} ?`,
  useSubject: (subject: string) => `Utiliser ${subject}`,
  keepSubject: (subject: string) => `Conserver ${subject}`,
};
