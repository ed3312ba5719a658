// What the web console adds to each kind's declaration in the API. A missing kind, or a missing part of one, fails the type check.

import type { Kind } from "../api/resource";
import { language } from ".";
import type { AnyKindEntry, KindEntry } from "./kind-entry";

/** In the order in which the Resources page offers the kinds. */
const ENTRIES: { [K in Kind]: KindEntry<K> } = {
  instance: { en: ["instance", "Instances"], fr: ["instance", "Instances", "f"], icon: "instance" },
  "block-storage": { en: ["volume", "Volumes"], fr: ["volume", "Volumes", "m"], icon: "volume" },
  snapshot: { en: ["snapshot", "Snapshots"], fr: ["instantané", "Instantanés", "m"], icon: "snapshot" },
  backup: { en: ["backup", "Backups"], fr: ["sauvegarde", "Sauvegardes", "f"], icon: "backup" },
  "backup-schedule": {
    en: ["backup schedule", "Backup schedules"],
    fr: ["planification de sauvegarde", "Planifications de sauvegarde", "f"],
  },
  "backup-bucket": { en: ["backup bucket", "Backup buckets"], fr: ["bucket de sauvegarde", "Buckets de sauvegarde", "m"] },
  "object-storage-account": {
    en: ["S3 account", "S3 accounts"],
    fr: ["compte S3", "Comptes S3", "m"],
    icon: "bucket",
    verbs: {
      en: {
        "rotate-access-key": ["rotated the key of", "rotate the key of"],
        "revoke-access-key": ["revoked an access key of", "revoke an access key of"],
        "create-access-key": ["created a limited key for", "create a limited key for"],
        "purge-bucket": ["purged a bucket of", "purge a bucket of"],
        "create-bucket": ["created a bucket in", "create a bucket in"],
        "delete-bucket": ["deleted a bucket of", "delete a bucket of"],
        purge: ["purged", "purge"],
      },
      fr: {
        "rotate-access-key": ["renouvelé la clé de", "renouveler la clé de"],
        "revoke-access-key": ["révoqué une clé d’accès de", "révoquer une clé d’accès de"],
        "create-access-key": ["créé une clé restreinte pour", "créer une clé restreinte pour"],
        "purge-bucket": ["purgé un bucket de", "purger un bucket de"],
        "create-bucket": ["créé un bucket dans", "créer un bucket dans"],
        "delete-bucket": ["supprimé un bucket de", "supprimer un bucket de"],
        purge: ["purgé", "purger"],
      },
    },
    text: () => import("./s3-accounts"),
  },
  network: { en: ["network", "Networks"], fr: ["réseau", "Réseaux", "m"], icon: "network" },
  nic: { en: ["network interface", "Network interfaces"], fr: ["interface réseau", "Interfaces réseau", "f"] },
  "public-ip": { en: ["public IP", "Public IPs"], fr: ["IP publique", "IP publiques", "f"], icon: "globe" },
  "network-load-balancer": {
    en: ["load balancer", "Load balancers"],
    fr: ["répartiteur de charge", "Répartiteurs de charge", "m"],
    icon: "balancer",
  },
  certificate: { en: ["certificate", "Certificates"], fr: ["certificat", "Certificats", "m"], icon: "lock" },
  "internet-gateway": { en: ["internet gateway", "Internet gateways"], fr: ["passerelle Internet", "Passerelles Internet", "f"] },
  "internet-nat-gateway-instance": { en: ["NAT gateway", "NAT gateways"], fr: ["passerelle NAT", "Passerelles NAT", "f"], icon: "exit" },
  "security-group": { en: ["security group", "Security groups"], fr: ["groupe de sécurité", "Groupes de sécurité", "m"], icon: "shield" },
  "security-group-rule": {
    en: ["shared rule", "Shared security group rules"],
    fr: ["règle partagée", "Règles de sécurité partagées", "f"],
  },
  subnet: { en: ["subnet", "Subnets"], fr: ["sous-réseau", "Sous-réseaux", "m"] },
  "routing-table": { en: ["route table", "Route tables"], fr: ["table de routage", "Tables de routage", "f"] },
  workspace: { en: ["workspace", "Workspaces"], fr: ["espace de travail", "Espaces de travail", "m"] },
  "workspace-quota": {
    en: ["workspace quota", "Workspace quotas"],
    fr: ["quota d’espace de travail", "Quotas des espaces de travail", "m"],
  },
  "workspace-key": {
    en: ["workspace key", "Workspace keys"],
    fr: ["clé d’espace de travail", "Clés de chiffrement", "f"],
    icon: "lock",
    verbs: {
      en: {
        rotate: ["requested the rotation of", "rotate"],
        destroy: ["requested the destruction of", "destroy"],
        "cancel-destruction": ["cancelled the destruction of", "cancel the destruction of"],
        "key-created": ["generated", "generate"],
        "key-rotated": ["rotated", "rotate"],
        "key-destroyed": ["destroyed", "destroy"],
        "key-abandoned": ["gave up destroying", "give up destroying"],
      },
      fr: {
        rotate: ["demandé la rotation de", "demander la rotation de"],
        destroy: ["demandé la destruction de", "détruire"],
        "cancel-destruction": ["annulé la destruction de", "annuler la destruction de"],
        "key-created": ["généré", "générer"],
        "key-rotated": ["effectué la rotation de", "effectuer la rotation de"],
        "key-destroyed": ["détruit", "détruire"],
        "key-abandoned": ["renoncé à détruire", "renoncer à détruire"],
      },
    },
    text: () => import("./workspace-keys"),
  },
  image: { en: ["image", "Images"], fr: ["image", "Images", "f"], icon: "image" },
  "ssh-key": { en: ["SSH key", "SSH keys"], fr: ["clé SSH", "Clés SSH", "f"], icon: "key" },
  role: { en: ["role", "Roles"], fr: ["rôle", "Rôles", "m"] },
  "role-assignment": { en: ["role assignment", "Role assignments"], fr: ["attribution de rôle", "Attributions de rôles", "f"] },
  "service-account": { en: ["service account", "Service accounts"], fr: ["compte de service", "Comptes de service", "m"] },
  tenant: { en: ["tenant", "Tenants"], fr: ["organisation", "Organisations", "f"], icon: "people" },
  host: { en: ["host", "Hosts"], fr: ["hôte", "Hôtes", "m"], icon: "instance" },
  migration: { en: ["migration", "Migrations"], fr: ["migration", "Migrations", "f"], icon: "move" },
  region: { en: ["region", "Region"], fr: ["région", "Région", "f"] },
  "address-pool": { en: ["address pool", "Address pools"], fr: ["pool d’adresses", "Pools d’adresses", "m"], icon: "globe" },
  "provider-network": {
    en: ["provider network", "Provider networks"],
    fr: ["réseau fournisseur", "Réseaux fournisseur", "m"],
    icon: "network",
    text: () => import("./provider-networks"),
  },
  "price-list": { en: ["price list", "Price lists"], fr: ["grille tarifaire", "Grilles tarifaires", "f"] },
  budget: { en: ["budget", "Budgets"], fr: ["budget", "Budgets", "m"], icon: "tag", text: () => import("./budgets") },
  "notification-channel": {
    en: ["notification channel", "Notifications"],
    fr: ["canal de notification", "Notifications", "m"],
    icon: "M3 11.5h10l-1.2-2V6.3a3.8 3.8 0 0 0-7.6 0v3.2zM6.5 13.8h3",
    verbs: {
      en: { "confirm-address": ["confirmed", "confirm"], "send-test": ["tested", "test"] },
      fr: { "confirm-address": ["confirmé", "confirmer"], "send-test": ["testé", "tester"] },
    },
    text: () => import("./channels"),
  },
  model: { en: ["model", "Models"], fr: ["modèle", "Modèles", "m"] },
  "model-endpoint": {
    en: ["model endpoint", "Model endpoints"],
    fr: ["endpoint d’inférence", "Endpoints d’inférence", "m"],
    icon: "model",
  },
  "backup-target": { en: ["backup target", "Backup targets"], fr: ["cible de sauvegarde", "Cibles de sauvegarde", "f"], icon: "backup" },
  "object-gateway": {
    en: ["object gateway", "Object gateway"],
    fr: ["passerelle objet", "Passerelle objet", "f"],
    icon: "bucket",
    text: () => import("./object-gateways"),
  },
  user: { en: ["user", "Users"], fr: ["utilisateur", "Utilisateurs", "m"], icon: "key" },
  "token-revocation": { en: ["token revocation", "Token revocations"], fr: ["révocation de jeton", "Révocations de jetons", "f"] },
  "instance-sku": { en: ["instance size", "Instance sizes"], fr: ["taille d’instance", "Tailles d’instance", "f"] },
  "storage-sku": { en: ["storage class", "Storage classes"], fr: ["classe de stockage", "Classes de stockage", "f"] },
  "network-sku": { en: ["network class", "Network classes"], fr: ["classe de réseau", "Classes de réseau", "f"] },
};

export const LABELLED_KINDS = Object.keys(ENTRIES) as Kind[];

export const kindEntry = (kind: string): AnyKindEntry | undefined => ENTRIES[kind as Kind];

/** Returns the singular noun for a kind, for use inside a sentence. */
export const kindLabel = (kind: string) => kindEntry(kind)?.[language][0] ?? kind;

/** Returns the heading for a list of a kind. */
export const kindTitle = (kind: Kind) => ENTRIES[kind][language][1];

export const isFeminine = (frenchNoun: string) => Object.values(ENTRIES).some(({ fr }) => fr[0] === frenchNoun && fr[2] === "f");
