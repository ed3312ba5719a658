// French UI text for the pages for model endpoints.

import type { endpoints as en } from "./en";

export const endpoints: typeof en = {
  // List and creation
  endpointsIntro:
    "Un endpoint d’inférence sert un modèle de langage depuis une instance qui vous est dédiée, via une API compatible OpenAI.",
  noEndpoints:
    "Aucun endpoint d’inférence pour le moment. Créez-en un pour obtenir une URL et une clé d’API, puis testez le modèle dans cette console.",
  emptyCatalogue: "Le catalogue ne contient encore aucun modèle. Demandez à votre opérateur d’en ajouter un.",
  emptyCatalogueForOperator: "Le catalogue ne contient encore aucun modèle. Pour en choisir un, lancez :",
  endpointsGuide: "Guide des endpoints d’inférence",
  createEndpoint: "Créer un endpoint",
  endpointNameHint: "Les clients l’utilisent aussi comme nom de modèle.",
  model: "Modèle",
  tasks: { chat: "conversation", embeddings: "embeddings", rerank: "reranking" },
  licence: (name) => `licence ${name}`,
  unknownLicence: "licence inconnue",
  instanceSize: "Taille de l’instance",
  smallestSize: "La plus petite adaptée au modèle",
  defaultNetwork: "Réseau par défaut",
  endpointNetworkHint: "Toutes les instances de ce réseau peuvent joindre l’endpoint. Ce choix est définitif.",

  // Details
  endpointNotFound: (name) => `L’endpoint d’inférence ${name} n’existe pas ou a été supprimé.`,
  baseUrl: "URL de base",
  access: "Accès",
  publicAccess: "Public",
  internalAccess: "Interne",
  privateIp: "IP privée",
  certificateExpiry: "Certificat valable jusqu’au",
  rolledBack: "La dernière modification a échoué. L’endpoint fonctionne avec ses paramètres précédents.",
  deleteEndpointHint:
    "Son instance, ses volumes, ses adresses et ses clés d’API seront également supprimés. Les applications qui l’utilisent cesseront de fonctionner.",

  // Settings
  settings: "Paramètres",
  settingsTitle: (name) => `Paramètres de ${name}`,
  settingsHint: "Changer de modèle ou de taille remplace l’instance. L’URL et les clés d’API sont conservées.",
  limits: {
    contextTokens: "Taille du contexte (tokens)",
    parallelRequests: "Requêtes simultanées",
    requestsPerMinute: "Requêtes par minute et par clé",
    tokensPerMinute: "Tokens par minute et par clé",
  },
  byDefault: "Par défaut",
  accessTitle: (name) => `Accès à ${name}`,
  publicAddress: "Adresse publique",
  publicAddressHint: "L’endpoint devient accessible depuis Internet à quiconque détient une clé d’API. Un certificat est requis.",
  certificate: "Certificat",
  certificateHint: "Fichier PEM incluant les certificats intermédiaires. Avec un certificat, l’endpoint ne répond qu’en HTTPS.",
  renewCertificateHint: "Fichier PEM incluant les certificats intermédiaires. Laissez vide pour conserver le certificat actuel.",
  privateKey: "Clé privée",
  privateKeyHint: "Fichier PEM sans phrase secrète. La clé est stockée chiffrée et n’est jamais affichée.",
  removeCertificate: "Retirer le certificat",
  removeCertificateHint: "L’endpoint répondra alors en HTTP non chiffré dans son réseau.",
  notPem: (file) => `${file} est illisible ou trop volumineux pour un fichier PEM.`,

  // Automatic certificates
  certificateType: "Type de certificat",
  certificateTypes: { automatic: "Automatique", uploaded: "Importé" },
  automaticCertificate: "Certificat automatique",
  domains: "Domaines",
  domainsHint:
    "Un par ligne, sans wildcard. L’URL de base utilise le premier. Les enregistrements DNS à créer vous seront indiqués ensuite.",
  enterDomain: "Saisissez un domaine.",
  selectCertificate: "Sélectionnez un fichier de certificat.",
  dropsDomains: "Le certificat automatique sera supprimé.",
  dropsToHttp: "Le certificat automatique sera supprimé. Si vous n’en importez pas un autre, l’endpoint répondra en HTTP non chiffré.",
  unreachableUntilIssued: "Les clients ne pourront se connecter qu’une fois le certificat émis.",
  certificateExpired: "Le certificat actuel a expiré : les clients refusent de se connecter.",
  createDnsRecords: (count) => `Si ce n’est pas déjà fait, créez ${count === 1 ? "cet enregistrement" : "ces enregistrements"} DNS :`,
  retryOrder: "Relancer la commande",
  retryOrderHint: "Corrigez d’abord la cause de l’échec, car les autorités de certification limitent le nombre de tentatives.",

  // API keys
  apiKeys: "Clés d’API",
  noApiKeys: "Cet endpoint n’a aucune clé d’API : il refuse toutes les requêtes.",
  digest: "SHA-256",
  promptTokens: "Tokens en entrée",
  completionTokens: "Tokens en sortie",
  countsHint: "Le décompte des tokens est actualisé toutes les 20 secondes environ. Il repart de zéro si l’instance est remplacée.",
  noCounts:
    "L’endpoint ne transmet aucun décompte : il est arrêté, vient de démarrer ou utilise une image antérieure à la version 0.5.0.",
  countsUnreadable: "Le décompte des tokens est momentanément indisponible.",
  staleCounts: (age) => `Le décompte des tokens a été relevé ${age} et n’est peut-être plus à jour.`,
  addApiKey: "Ajouter une clé d’API",
  keyNameHint: "Prévoyez une clé par application : les limites et le décompte des tokens s’appliquent à chaque clé.",
  addApiKeyHint: "La clé est générée dans ce navigateur et affichée une seule fois. Seule son empreinte SHA-256 est conservée.",
  newKeyNotice: (name) => `Enregistrez la clé d’API « ${name} » maintenant. Elle ne pourra plus être affichée.`,
  keySaved: "Je l’ai enregistrée",
  revokeApiKeyTitle: (name) => `Révoquer la clé d’API ${name} ?`,
  revokeApiKeyHint: "Ses requêtes en cours seront interrompues. La clé sera refusée dès que l’endpoint sera de nouveau actif.",

  // Client settings
  clientSettings: "Configuration des clients",
  environment: "Environnement",
  keyVariableHint: "Placez l’une des clés d’API de l’endpoint dans la variable OPENAI_API_KEY.",
  internalHint: "Seules les instances du réseau de l’endpoint peuvent joindre cette URL. Depuis votre ordinateur, lancez :",
  dnsHint: (host, address) => `Faites pointer ${host} vers ${address} dans le DNS.`,

  // Chat
  tryModel: "Tester le modèle",
  chatPrivacy:
    "La conversation transite par les contrôleurs pour atteindre l’endpoint. Elle n’est enregistrée nulle part et disparaît lorsque vous quittez cette page.",
  chatNeedsKey: "Le test nécessite une clé d’API, qui reste uniquement dans la mémoire de cet onglet.",
  pasteKey: "Clé d’API",
  useKey: "Utiliser cette clé",
  createChatKey: "Créer une clé de test",
  unknownKey: "Cette clé ne fait pas partie des clés d’API de l’endpoint.",
  usingKey: (name) => `Clé d’API : ${name}`,
  conversation: "Conversation",
  you: "Vous",
  reasoning: "Raisonnement",
  message: "Message",
  messageHint: "Entrée envoie le message. Maj+Entrée ajoute une ligne.",
  send: "Envoyer",
  stop: "Arrêter",
  newConversation: "Nouvelle conversation",
  chatOptions: "Options de la conversation",
  systemPrompt: "Prompt système",
  maxAnswerTokens: "Longueur maximale de la réponse (tokens)",
  awaitingAnswer: "En attente du modèle…",
  endpointNotReady: "Attendez que l’endpoint soit actif.",
  tokenCounts: (prompt, answer) => `Tokens : ${prompt} en entrée, ${answer} en sortie`,
  endings: { stopped: "Réponse interrompue", length: "Longueur maximale atteinte", failed: "Réponse incomplète" },
  connectionBroken: "La connexion à l’endpoint a été coupée avant la fin de la réponse. Renvoyez le message.",
  unreadableAnswer: "La réponse de l’endpoint n’a pas le format attendu. Vérifiez que son image est prévue pour l’inférence.",
  gatewayErrors: {
    invalid_api_key: "L’endpoint a refusé la clé d’API. Elle a été révoquée ou n’est pas encore appliquée.",
    context_length_exceeded:
      "La conversation dépasse le contexte du modèle. Raccourcissez le message, démarrez une nouvelle conversation ou augmentez la taille du contexte dans les paramètres.",
  },
};
