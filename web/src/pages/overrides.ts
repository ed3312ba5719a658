// The hand-written pages of kinds. Whatever is not listed here is derived from the kind's declaration, in `declared/`.

import type { ComponentType } from "preact";
import type { Scope } from "../api/path";
import type { MenuKind } from "../api/resource";
import type { Page } from "../components/router";
import type { Cells } from "./declared/columns";

interface Overrides {
  /** The last segment of the list's URL, if it is not the kind's plural. */
  path?: string;
  /** The replacements for the derived pages. `null` leaves out the route. */
  list?: (() => Promise<Page>) | null;
  detail?: (() => Promise<Page>) | null;
  /** The creation form of the derived list, which otherwise offers the YAML editor. */
  create?: () => Promise<ComponentType<{ scope: Scope }>>;
  /** The replacements for cells of the derived list, which are also the facts of the derived detail page. */
  cells?: () => Promise<Cells>;
  /** The content below the facts of the derived detail page. `view` is a resource of the kind. */
  panels?: () => Promise<ComponentType<{ view: any; scope: Scope }>>;
  /** The page of the manual to which the derived list links while it is empty. */
  manual?: string;
}

/** Returns a function that creates the loader of one of a chunk's exports. */
function exportsOf<Chunk>(load: () => Promise<Chunk>) {
  return <Name extends keyof Chunk>(name: Name) => async () => (await load())[name];
}

export const tenant = exportsOf(() => import("./tenant"));
export const region = exportsOf(() => import("./region/pages"));
const endpoints = exportsOf(() => import("./endpoints/pages"));
const balancers = exportsOf(() => import("./balancers/pages"));
const objectStorage = exportsOf(() => import("./object-storage/pages"));

const TABLE = {
  // The list of instances is in the main bundle, so `routes.ts` has its route.
  instance: { list: null, detail: tenant("InstanceDetail") },
  "model-endpoint": { list: endpoints("Endpoints"), detail: endpoints("EndpointDetail") },
  image: { list: tenant("Images"), detail: null },
  "block-storage": { list: tenant("Volumes"), detail: null },
  snapshot: { list: tenant("Snapshots"), detail: null },
  backup: { list: tenant("Backups"), detail: null },
  "object-storage-account": {
    create: objectStorage("CreateAccount"),
    cells: objectStorage("ACCOUNT_CELLS"),
    detail: objectStorage("AccountDetail"),
    manual: "using/object-storage",
  },
  network: { list: tenant("Networks"), detail: tenant("NetworkDetail") },
  "security-group": { path: "groups", list: tenant("Groups"), detail: null },
  "public-ip": { path: "addresses", list: tenant("Addresses"), detail: null },
  "internet-nat-gateway-instance": { list: tenant("NatGateways"), detail: tenant("NatGatewayDetail") },
  "network-load-balancer": { list: balancers("Balancers"), detail: balancers("BalancerDetail") },
  certificate: { list: balancers("Certificates"), detail: balancers("CertificateDetail") },
  "ssh-key": { list: tenant("SshKeys"), detail: null },
  "workspace-key": { create: tenant("CreateWorkspaceKey"), cells: tenant("KEY_CELLS"), panels: tenant("WorkspaceKeyPanels"), manual: "using/workspace-keys" },
  budget: { create: tenant("CreateBudget"), cells: tenant("BUDGET_CELLS"), panels: tenant("BudgetPanels") },
  "notification-channel": { create: tenant("CreateChannel"), cells: tenant("CHANNEL_CELLS"), panels: tenant("ChannelPanels") },
  host: { list: region("Hosts"), detail: region("HostDetail") },
  "provider-network": { panels: region("ProviderNetworkPanels") },
  migration: { list: region("Migrations"), detail: null },
  "address-pool": { path: "pools", list: region("Pools"), detail: null },
  "backup-target": { path: "backups", list: region("BackupTargets"), detail: null },
  "object-gateway": { cells: region("GATEWAY_CELLS"), panels: region("GatewayPanels"), manual: "operating/object-storage" },
  tenant: { list: region("Tenants"), detail: region("TenantDetail") },
  user: { list: region("Users"), detail: null },
} satisfies typeof OVERRIDES;

export const OVERRIDES: Partial<Record<MenuKind, Overrides>> = TABLE;

/** The kinds that have no derived page. */
export type HandWrittenKind = { [K in MenuKind]: typeof TABLE extends Record<K, { list: unknown; detail: unknown }> ? K : never }[MenuKind];
