// The text of the operators' pages for provider networks.

export const en = {
  intro: "A provider network offers a VLAN or a bridge of your site to chosen tenants, so that their guests keep their addresses.",
  empty: "No provider networks yet.",
  deleteHint: "A provider network cannot be deleted while a tenant's network is bridged to it.",
  headings: { INTERFACE: "Interface", VLAN: "VLAN", IPV4: "IPv4", IPV6: "IPv6", HOSTS: "Ready hosts", NETWORKS: "Networks" },
  gateways: "Gateways",
  resolvers: "DNS resolvers",
  guestAddressing: "Guest addressing",
  siteDhcp: "The site’s DHCP or SLAAC",
  staticAddresses: "Static",
  grants: "Grants",
  noGrants: "No tenant can use this provider network yet. To add a grant, edit the YAML.",
  requestableAddresses: "Addresses on request",
  automaticAddresses: "Automatic addresses",
  extraPermissions: "Permissions",
  grantPermissions: {
    customMacAddresses: "Choose MAC addresses",
    anyAddress: "Send from undeclared addresses",
    dhcpServers: "Run DHCP servers and send router advertisements",
  },
};

export const fr: typeof en = {
  intro:
    "Un réseau fournisseur propose un VLAN ou un pont de votre site aux organisations de votre choix, pour que leurs instances gardent leurs adresses.",
  empty: "Aucun réseau fournisseur pour le moment.",
  deleteHint: "Un réseau fournisseur ne peut pas être supprimé tant que le réseau d’une organisation y est ponté.",
  headings: { INTERFACE: "Interface", VLAN: "VLAN", IPV4: "IPv4", IPV6: "IPv6", HOSTS: "Hôtes prêts", NETWORKS: "Réseaux" },
  gateways: "Passerelles",
  resolvers: "Résolveurs DNS",
  guestAddressing: "Adressage des instances",
  siteDhcp: "DHCP ou SLAAC du site",
  staticAddresses: "Statique",
  grants: "Accès accordés",
  noGrants: "Aucune organisation ne peut encore utiliser ce réseau fournisseur. Pour accorder un accès, modifiez le YAML.",
  requestableAddresses: "Adresses sur demande",
  automaticAddresses: "Adresses automatiques",
  extraPermissions: "Autorisations",
  grantPermissions: {
    customMacAddresses: "Choisir les adresses MAC",
    anyAddress: "Émettre depuis des adresses non déclarées",
    dhcpServers: "Héberger des serveurs DHCP et émettre des annonces de routeur",
  },
};
