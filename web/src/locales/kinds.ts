// The labels of the resource kinds in every language. A kind in the API that is missing here fails the type check.

import type { Kind } from "../api/resource";
import { language, type languages } from ".";

type Language = (typeof languages)[number][0];

/** In the order in which the Resources page offers the kinds. */
const LABELS: Record<Kind, Record<Language, readonly [noun: string, title: string]>> = {
  instance: { en: ["instance", "Instances"], fr: ["instance", "Instances"] },
  "block-storage": { en: ["volume", "Volumes"], fr: ["volume", "Volumes"] },
  snapshot: { en: ["snapshot", "Snapshots"], fr: ["instantané", "Instantanés"] },
  backup: { en: ["backup", "Backups"], fr: ["sauvegarde", "Sauvegardes"] },
  "backup-schedule": {
    en: ["backup schedule", "Backup schedules"],
    fr: ["planification de sauvegarde", "Planifications de sauvegarde"],
  },
  "backup-bucket": { en: ["backup bucket", "Backup buckets"], fr: ["bucket de sauvegarde", "Buckets de sauvegarde"] },
  network: { en: ["network", "Networks"], fr: ["réseau", "Réseaux"] },
  nic: { en: ["network interface", "Network interfaces"], fr: ["interface réseau", "Interfaces réseau"] },
  "public-ip": { en: ["public IP", "Public IPs"], fr: ["IP publique", "IP publiques"] },
  "network-load-balancer": {
    en: ["load balancer", "Load balancers"],
    fr: ["répartiteur de charge", "Répartiteurs de charge"],
  },
  certificate: { en: ["certificate", "Certificates"], fr: ["certificat", "Certificats"] },
  "internet-gateway": { en: ["internet gateway", "Internet gateways"], fr: ["passerelle Internet", "Passerelles Internet"] },
  "internet-nat-gateway-instance": { en: ["NAT gateway", "NAT gateways"], fr: ["passerelle NAT", "Passerelles NAT"] },
  "security-group": { en: ["security group", "Security groups"], fr: ["groupe de sécurité", "Groupes de sécurité"] },
  "security-group-rule": {
    en: ["shared rule", "Shared security group rules"],
    fr: ["règle partagée", "Règles de sécurité partagées"],
  },
  subnet: { en: ["subnet", "Subnets"], fr: ["sous-réseau", "Sous-réseaux"] },
  "routing-table": { en: ["route table", "Route tables"], fr: ["table de routage", "Tables de routage"] },
  workspace: { en: ["workspace", "Workspaces"], fr: ["espace de travail", "Espaces de travail"] },
  "workspace-quota": {
    en: ["workspace quota", "Workspace quotas"],
    fr: ["quota d’espace de travail", "Quotas des espaces de travail"],
  },
  image: { en: ["image", "Images"], fr: ["image", "Images"] },
  "ssh-key": { en: ["SSH key", "SSH keys"], fr: ["clé SSH", "Clés SSH"] },
  role: { en: ["role", "Roles"], fr: ["rôle", "Rôles"] },
  "role-assignment": { en: ["role assignment", "Role assignments"], fr: ["attribution de rôle", "Attributions de rôles"] },
  "service-account": { en: ["service account", "Service accounts"], fr: ["compte de service", "Comptes de service"] },
  tenant: { en: ["tenant", "Tenants"], fr: ["organisation", "Organisations"] },
  host: { en: ["host", "Hosts"], fr: ["hôte", "Hôtes"] },
  migration: { en: ["migration", "Migrations"], fr: ["migration", "Migrations"] },
  region: { en: ["region", "Region"], fr: ["région", "Région"] },
  "address-pool": { en: ["address pool", "Address pools"], fr: ["pool d’adresses", "Pools d’adresses"] },
  model: { en: ["model", "Models"], fr: ["modèle", "Modèles"] },
  "model-endpoint": { en: ["model endpoint", "Model endpoints"], fr: ["endpoint d’inférence", "Endpoints d’inférence"] },
  "backup-target": { en: ["backup target", "Backup targets"], fr: ["cible de sauvegarde", "Cibles de sauvegarde"] },
  user: { en: ["user", "Users"], fr: ["utilisateur", "Utilisateurs"] },
  "token-revocation": { en: ["token revocation", "Token revocations"], fr: ["révocation de jeton", "Révocations de jetons"] },
  "instance-sku": { en: ["instance size", "Instance sizes"], fr: ["taille d’instance", "Tailles d’instance"] },
  "storage-sku": { en: ["storage class", "Storage classes"], fr: ["classe de stockage", "Classes de stockage"] },
  "network-sku": { en: ["network class", "Network classes"], fr: ["classe de réseau", "Classes de réseau"] },
};

export const LABELLED_KINDS = Object.keys(LABELS) as Kind[];

/** Returns the singular noun for a kind, for use inside a sentence. */
export const kindLabel = (kind: string) => LABELS[kind as Kind]?.[language as Language][0] ?? kind;

/** Returns the heading for a list of a kind. */
export const kindTitle = (kind: Kind) => LABELS[kind][language as Language][1];
