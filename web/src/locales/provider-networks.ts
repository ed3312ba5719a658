// The text of the operators' pages for provider networks.

export const en = {
  intro: "A provider network offers a VLAN or a bridge of your site to chosen tenants, so that their guests keep their addresses.",
  empty: "No provider networks yet.",
  deleteHint: "A provider network cannot be deleted while a tenant's network is bridged to it.",
  headings: { INTERFACE: "Interface", VLAN: "VLAN", IPV4: "IPv4", IPV6: "IPv6", HOSTS: "Ready hosts", NETWORKS: "Networks" },
};

export const fr: typeof en = {
  intro:
    "Un réseau fournisseur propose un VLAN ou un pont de votre site aux organisations de votre choix, pour que leurs instances gardent leurs adresses.",
  empty: "Aucun réseau fournisseur pour le moment.",
  deleteHint: "Un réseau fournisseur ne peut pas être supprimé tant que le réseau d’une organisation y est ponté.",
  headings: { INTERFACE: "Interface", VLAN: "VLAN", IPV4: "IPv4", IPV6: "IPv6", HOSTS: "Hôtes prêts", NETWORKS: "Réseaux" },
};
