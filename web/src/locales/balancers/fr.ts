// French UI text for the pages for load balancers and their certificates.

import type { balancers as en } from "./en";

export const balancers: typeof en = {
  // List and creation
  balancersIntro:
    "Un répartiteur de charge distribue le trafic TCP, UDP, HTTP et HTTPS entre plusieurs instances. Il dessert son réseau et, avec une IP publique, les clients externes.",
  noBalancers: "Aucun répartiteur de charge pour le moment. Créez-en un pour réunir plusieurs instances derrière une adresse et un nom DNS.",
  createBalancer: "Créer un répartiteur",
  balancerNameHint: (name) => `Les instances du réseau le joignent sous le nom ${name}.internal.`,
  balancerNetworkHint: "Les membres et les clients internes doivent appartenir à ce réseau, par défaut celui du premier membre. Ce choix est définitif.",
  clientAddressNote:
    "Les membres voient l’adresse du client : leurs propres groupes de sécurité doivent donc autoriser les clients sur le port cible.",

  // Details
  balancerNotFound: (name) => `Le répartiteur de charge ${name} n’existe pas ou a été supprimé.`,
  dnsName: "Nom DNS",
  deleteBalancerHint: "Les clients ne pourront plus se connecter via ce répartiteur de charge. Ses membres ne sont pas supprimés.",

  // Public IPs
  makePublic: "Rendre public",
  makePublicTitle: (name) => `Rendre ${name} public ?`,
  makePublicHint:
    "Attribue une adresse IPv4 publique. Les groupes de sécurité des membres doivent alors autoriser les clients externes sur le port cible.",
  makeInternal: "Rendre interne",
  makeInternalTitle: (name) => `Rendre ${name} interne ?`,
  makeInternalHint: "Toutes les IP publiques seront détachées, et les clients externes ne pourront plus se connecter.",
  releaseWarning: (addresses) =>
    `Le répartiteur perdra ${addresses}. Sauf si elle est protégée, une adresse allouée pour lui sera libérée, et vous risquez de ne pas la récupérer.`,
  noStandby: "sans hôte de secours",
  noStandbyWarning:
    "Aucun hôte de secours ne peut reprendre le trafic public. Si l’hôte qui le reçoit tombe en panne, les clients externes ne pourront plus se connecter.",

  // Ports
  ports: "Ports",
  portNumber: (position) => `Redirection de port ${position}`,
  targetPort: "Port cible",
  samePort: "Identique",
  protocols: { tcp: "TCP", udp: "UDP", both: "TCP+UDP", http: "HTTP", https: "HTTPS" },
  portsHint: "Les clients se connectent au port, et les membres écoutent sur le port cible.",
  enterPort: "Saisissez un port.",
  addPort: "Ajouter un port",
  addPortHint: "Un nouveau port reprend les membres du premier. Pour un port existant, seuls le port cible et le protocole changent.",
  removePort: (port) => `Retirer le port ${port} ?`,
  removePortHint: "Le port est retiré pour tous les protocoles, et ses connexions sont interrompues.",

  // Members
  members: "Membres",
  member: "Membre",
  healthyMembers: "Membres opérationnels",
  noMembers: "Aucun membre pour le moment. Ajoutez une instance, ou sélectionnez des instances par label.",
  byLabel: "sélectionné par label",
  showAll: (count) => `Afficher les ${count} membres`,
  addMember: "Ajouter un membre",
  addMemberHint: "Une instance ou une interface du réseau du répartiteur. Elle dessert tous les ports, mais aucune route.",
  drain: "Retirer",
  drainMember: (name) => `Retirer ${name} du répartiteur ?`,
  drainHint:
    "Le membre est retiré de tous les ports et de toutes les routes, et ne reçoit plus de nouvelles connexions. Ses connexions TCP établies restent ouvertes.",
  drainByLabel: "Cette instance est sélectionnée par ses labels. Pour la retirer, supprimez-lui l’un des labels des membres.",
  memberLabels: "Labels des membres",
  memberLabelsHint: "Une paire clé=valeur par ligne. Toute instance du réseau qui porte tous ces labels est également membre.",
  editMemberLabels: "Modifier les labels des membres",
  differsByPort: "Les ports ont des réglages différents. Une modification faite ici s’applique à tous.",
  memberStates: {
    healthy: "opérationnel",
    unchecked: "en service",
    checking: "contrôle en cours",
    refused: "connexion refusée",
    unresponsive: "sans réponse",
    failing: "en erreur",
    stopped: "arrêté",
    unusable: "inutilisable",
    unknown: "indéterminé",
  },
  memberStateHints: {
    healthy: "",
    unchecked: "Ce port n’a pas de contrôle de santé.",
    checking: "Le premier contrôle n’a pas encore abouti.",
    refused: "Aucun service n’écoute sur le port contrôlé.",
    unresponsive: "Le système invité ne répond pas à temps.",
    failing: "Le membre répond au contrôle HTTP par une erreur, ou la négociation TLS échoue.",
    stopped: "",
    unusable: "Ce n’est pas l’interface d’une instance que le répartiteur peut joindre.",
    unknown: "L’hôte de l’instance est injoignable.",
  },

  // Security group
  noSecurityGroup: "Aucun",
  securityGroupHint: "Restreint les clients du répartiteur. Sans aucun groupe, tous les clients sont autorisés.",
  editSecurityGroup: "Changer de groupe de sécurité",

  // Health checks
  healthCheck: "Contrôle de santé",
  editHealthCheck: "Modifier le contrôle de santé",
  checkMembers: "Contrôler les membres",
  checkHint:
    "Le contrôle ouvre une connexion TCP et ne nécessite aucune règle de sécurité. Un membre en échec ne reçoit plus de nouvelles connexions.",
  checkFields: {
    interval: "Intervalle (secondes)",
    timeout: "Délai d’attente (secondes)",
    retry: "Nouvelles tentatives",
    port: "Port contrôlé",
  },
  checkPortHint: "Les ports UDP ne sont contrôlés que si vous indiquez ici un port TCP.",
  checkSummary: (probe, interval, timeout, retries) =>
    `${probe} toutes les ${interval} s, délai de ${timeout} s, ${retries} ${retries < 2 ? "nouvelle tentative" : "nouvelles tentatives"}`,

  // HTTP, HTTPS and the PROXY protocol
  proxyAddressNote:
    "Les membres voient l’adresse du répartiteur : leurs propres groupes de sécurité doivent donc l’autoriser sur le port cible.",
  mixedAddressNote:
    "Les groupes de sécurité des membres doivent autoriser l’adresse du répartiteur pour HTTP, HTTPS et le protocole PROXY, et les clients pour les autres ports.",
  makeProxyPublicHint:
    "Attribue une adresse IPv4 publique. Seuls les groupes de sécurité du répartiteur restreignent ses clients externes.",
  makeMixedPublicHint:
    "Attribue une adresse IPv4 publique. Pour HTTP, HTTPS et le protocole PROXY, seuls les groupes de sécurité du répartiteur restreignent les clients externes. Pour les autres ports, ceux des membres doivent aussi les autoriser.",
  noProxyStandbyWarning:
    "Aucun hôte de secours ne peut reprendre le proxy. Si son hôte tombe en panne, les ports en HTTP, en HTTPS ou avec le protocole PROXY seront indisponibles.",
  standby: "Hôte de secours",
  standbyReady: "prêt",
  portOptions: "Options",
  editPortOptions: "Modifier les options",
  noPortOptions: "Seuls les ports TCP, HTTP et HTTPS ont des options.",
  automaticDomains: "Domaines du certificat automatique",
  existingCertificates: "Certificats existants",
  keepCertificate: "Conservez au moins un certificat sélectionné.",
  redirect: "Rediriger le port 80 vers HTTPS",
  redirectHint: "Le port 80 est ajouté si la redirection ou un certificat automatique le nécessite.",
  redirects: "Redirection vers HTTPS",
  stickySessions: "Sessions persistantes",
  stickySessionsHint: "Un cookie dirige chaque client toujours vers le même membre.",
  idleTimeout: "Délai d’inactivité (secondes)",
  idleTimeoutSummary: (seconds) => `Délai d’inactivité de ${seconds} s`,
  proxyProtocol: "Protocole PROXY v2",
  proxyProtocolHint: "Les ports TCP transmettent l’adresse du client dans un en-tête, que les membres doivent prendre en charge.",
  checkPath: "Chemin HTTP",
  checkPathHint: "Facultatif. Les membres doivent répondre par un code de 200 à 399.",
  checkPathPorts: "S’applique aux ports HTTP et HTTPS ou, à défaut, à tous les ports.",
  checkHost: "En-tête Host",
  checkHostHint: "Par défaut, l’adresse du membre.",
  checkTls: "Contrôler en TLS",
  checkTlsHint: "Si les membres sont joints en TLS, le contrôle du port cible l’utilise toujours.",
  balancerHosts: "Hôtes",
  asStandby: (host) => `${host} (secours)`,
  admit: "Autoriser le répartiteur à joindre ses membres",
  admitNow: "Autoriser le répartiteur",
  admitHint:
    "Ajoute aux groupes de sécurité des membres une règle pour son adresse et ses ports cibles. Elle est supprimée avec le répartiteur.",

  // Member settings
  memberSettings: "Réglages des membres",
  editMemberSettings: "Modifier les réglages des membres",
  noMemberSettings: "Ces réglages ne concernent que les ports en HTTP, en HTTPS ou avec le protocole PROXY.",
  memberSwitches: { leastConnections: "Moins de connexions", http2: "HTTP/2 (gRPC)", tls: "TLS vers les membres" },
  memberSwitchHints: {
    leastConnections: "Choisit le membre qui a le moins de connexions actives, plutôt que chacun à tour de rôle.",
    http2: "Les membres doivent accepter HTTP/2. Par défaut, ils sont joints en HTTP/1.1.",
    tls: "Les membres doivent accepter TLS sur le port cible.",
  },
  memberTlsSummary: (verifiedName) => `TLS vers les membres (${verifiedName ? `vérifié pour ${verifiedName}` : "sans vérification"})`,
  serverName: "Nom du serveur",
  serverNameHint: "Transmis par SNI. Avec un certificat d’autorité, ce nom doit figurer dans les certificats des membres.",
  caCertificate: "Certificat d’autorité",
  caCertificateHint: "Certificat racine, au format PEM, qui authentifie les membres. En son absence, tout certificat est accepté.",

  // Routes
  routes: "Routes",
  route: "Route",
  noRoutes: "Aucune route pour le moment. Ajoutez-en une pour diriger un nom d’hôte ou un chemin vers d’autres membres.",
  addRoute: "Ajouter une route",
  addRouteHint: "Une route s’applique à tous les ports HTTP et HTTPS. Le nom d’hôte le plus précis l’emporte, puis le chemin le plus long.",
  routeHost: "Nom d’hôte",
  routeHostHint: "Par exemple shop.example.eu ou *.example.eu. Laissez vide pour tous les noms.",
  routePath: "Chemin",
  routePathHint: "/api couvre aussi /api/commandes. Laissez vide pour tous les chemins.",
  routePortHint: "Par défaut, le port cible des autres membres.",
  enterRoute: "Saisissez un nom d’hôte ou un chemin.",
  routeExists: "Cette route existe déjà.",
  editRoute: (name) => `Modifier la route ${name}`,
  removeRoute: (name) => `Retirer la route ${name} ?`,
  removeRouteHint: "Ses requêtes suivront une autre route applicable ou, à défaut, iront aux membres du port.",
  routesKeepSettings: "Les routes conservent leurs propres réglages.",

  // Certificates
  retainedCertificates: "Certificats maintenus",
  retainedCertificatesHint: "Présentés jusqu’à l’émission ou l’import de leurs remplaçants.",
  certificate: "Certificat",
  certificatesIntro: "Ces certificats TLS permettent aux répartiteurs de charge et aux endpoints d’inférence de répondre en HTTPS.",
  noCertificates: "Aucun certificat pour le moment. Demandez un certificat renouvelé automatiquement, ou importez le vôtre.",
  certificateNotFound: (name) => `Le certificat ${name} n’existe pas ou a été supprimé.`,
  certificateStates: { missing: "non émis", valid: "valide", expired: "expiré", invalid: "non valide", incomplete: "chaîne incomplète" },
  uploaded: "Importé",
  domains: "Domaines",
  domainsHint: "Un par ligne, sans wildcard. Chacun doit pointer vers l’IP publique du répartiteur.",
  validFor: "Valable pour",
  issuer: "Émetteur",
  expiry: "Expiration",
  nextOrder: "Prochaine commande",
  namedEndpoint: (name) => `Endpoint ${name}`,
  usedBy: "Utilisé par",
  requestCertificate: "Demander un certificat",
  requestCertificateHint:
    "Le certificat est commandé, puis renouvelé, tant qu’il est utilisé par un répartiteur public qui répond en HTTP sur le port 80.",
  editDomains: "Modifier les domaines",
  editDomainsHint: "Le certificat actuel reste en service jusqu’à l’émission du nouveau.",
  retryOrder: "Relancer la commande",
  retryOrderHint: "Corrigez d’abord la cause de l’échec, car les autorités de certification limitent le nombre de tentatives.",
  uploadCertificate: "Importer un certificat",
  replaceCertificate: "Remplacer le certificat",
  replaceCertificateHint: "Les répartiteurs de charge passent au nouveau certificat sans interrompre les connexions.",
  chainHint: "Fichier PEM contenant le certificat et ses certificats intermédiaires, dans n’importe quel ordre. Il peut aussi contenir la clé privée.",
  selectCertificate: "Sélectionnez un fichier de certificat.",
  privateKey: "Clé privée",
  privateKeyHint: "Facultative si elle figure dans le fichier du certificat. La clé, sans phrase secrète, est stockée chiffrée et n’est jamais affichée.",
  keepPrivateKeyHint: "Fichier PEM sans phrase secrète. Laissez vide pour utiliser la clé du fichier du certificat ou, à défaut, la clé actuelle.",
  notPem: (file) => `${file} est illisible ou trop volumineux pour un fichier PEM.`,
  deleteCertificateHint: "Le certificat et sa clé privée seront supprimés définitivement. Le certificat ne sera pas révoqué.",
  certificateInUse: (balancers) => `Retirez d’abord le certificat de ${balancers}.`,
};
