// French UI text for the pages for routes and NAT gateways.

import type { routing as en } from "./en";

export const routing: typeof en = {
  // NAT gateways
  gatewaysIntro:
    "Une passerelle NAT permet aux instances de ses sous-réseaux d’accéder à Internet depuis une même adresse fixe. Elle n’accepte aucune connexion entrante.",
  noGateways: "Aucune passerelle NAT pour le moment. Créez-en une si un service externe n’autorise que des adresses connues.",
  createGateway: "Créer une passerelle NAT",
  subnets: "Sous-réseaux",
  addSubnet: "Ajouter un sous-réseau",
  usableAddresses: "Adresses",
  subnetBlock: "Bloc IPv4",
  subnetBlockHint: (network, addresses) => `Un bloc CIDR inclus dans ${network}. Par défaut, un bloc libre de ${addresses} adresses.`,
  subnetRouteTable: "Table de routage",
  deleteSubnetHint: "Un sous-réseau ne peut pas être supprimé tant qu’il contient des interfaces réseau.",
  reroutingWarning:
    "La route par défaut des sous-réseaux passera par cette passerelle, ce qui interrompra leurs connexions à Internet en cours. Seule la famille d’adresses de son IP publique (IPv4 ou IPv6) est concernée.",
  noReroutingNote: "Sans sous-réseau, aucune route n’est modifiée. Vous pourrez en ajouter depuis la page du réseau.",
  existingPublicIp: "IP publique existante (facultatif)",
  existingPublicIpHint:
    "Le nom d’une IP publique non attachée. Par défaut, une adresse IPv4 est attribuée, puis libérée avec la passerelle.",
  noSecurityGroup: "Aucun : tout autoriser",
  securityGroupHint: "Ses règles entrantes doivent autoriser les instances, et ses règles sortantes leurs destinations.",
  gatewayNotFound: (name) => `La passerelle NAT ${name} n’existe pas ou a été supprimée.`,
  showRoutes: "Voir les routes",
  deleteGatewayHint:
    "Les connexions qui passent par la passerelle seront interrompues. Les routes par défaut remplacées lors de sa création seront rétablies.",
  usedByGateway: (name) =>
    `Cette adresse est utilisée par la passerelle NAT ${name}. Attribuez une autre IP publique à la passerelle, ou supprimez celle-ci.`,

  // Routes
  networkNotFound: (name) => `Le réseau ${name} n’existe pas ou a été supprimé.`,
  routeTable: (name) => `Table de routage ${name}`,
  noRouteTables: "Ce réseau n’a pas de table de routage.",
  providerNetwork: "Réseau fournisseur",
  gateways: "Passerelles",
  grantedAddresses: "Adresses accordées",
  bridgedNote: "Le site route ce réseau, qui n’a donc ni routes, ni IP publiques, ni répartiteurs de charge propres.",
  routesNote: "La route la plus spécifique s’applique. Le trafic interne au réseau ne nécessite aucune route.",
  destinationHint: "Un bloc CIDR ou une adresse. Les routes par défaut sont 0.0.0.0/0 et ::/0.",
  target: "Cible",
  targetType: "Type de cible",
  natGateway: "Passerelle NAT",
  internetGateway: "Passerelle Internet",
  instanceTargetHint: "Le routage IP doit être activé dans l’instance, et ses groupes de sécurité doivent autoriser ce trafic.",
  addressTargetHint: "L’adresse privée d’une instance ou d’une passerelle NAT de ce réseau.",
  noTargets: "Cet espace de travail ne contient aucune cible de ce type.",
  addRoute: "Ajouter une route",
  addRouteTitle: (name) => `Ajouter une route à la table ${name}`,
  enterRoute: "Saisissez une destination et une cible.",
  changeTarget: "Changer de cible",
  changeTargetTitle: (destination) => `Changer la cible de ${destination}`,
  chooseOtherTarget: "Choisissez une autre cible.",
  changeTargetHint: "Les connexions en cours qui empruntent cette route risquent d’être interrompues.",
  removeRouteTitle: (destination) => `Retirer la route vers ${destination} ?`,
  removeRouteHint:
    "Son trafic empruntera une route moins spécifique, comme la route par défaut, ou sera rejeté s’il n’en existe aucune.",
};
