// Resource paths. A `ref` (`seca.compute/v1/tenants/acme/workspaces/demo/instances/web-1`) identifies a resource in API paths, events
// and references.

import { KINDS, type Kind, type MenuKind } from "rempart-api";
import type { Manifest, Reference } from "./resource";

/** The last path segment of a collection. Each kind has its own, except for SKUs. */
export type Collection = Exclude<(typeof KINDS)[Kind]["collection"], "skus">;

/** Returns the provider of a collection with its version, which is not `v1` for all. */
const providerOf = (collection: string) => Object.values(KINDS).find((row) => row.collection === collection)?.provider;

/** A tenant, or one of its workspaces. */
export interface Scope {
  tenant: string;
  workspace?: string | undefined;
}

export function collection(kind: Collection, { tenant, workspace }: Scope): string {
  const inside = workspace === undefined ? "" : `/workspaces/${workspace}`;
  return `${providerOf(kind)}/tenants/${tenant}${inside}/${kind}`;
}

/** Returns the collection of a kind that has a page. A global kind needs no scope. */
export const collectionOfKind = (kind: MenuKind, scope?: Scope) =>
  scope?.tenant ? collection(KINDS[kind].collection, scope) : `${KINDS[kind].provider}/${KINDS[kind].collection}`;

/** Returns the SKU collection for instances, volumes or networks. */
export const skusOf = (of: "instances" | "block-storages" | "networks", { tenant }: Scope) =>
  `${providerOf(of)}/tenants/${tenant}/skus`;

export const tenantRef = (tenant: string) => `rempart.tenancy/v1/tenants/${tenant}`;
export const apiPath = (ref: string) => `/providers/${ref}`;
/** Returns the path of an instance action that is accepted in any state. SECA's own actions are rejected during creation. */
export const actionPath = (instance: string, action: string) => `${apiPath(instance).replace("seca.", "rempart.")}/${action}`;
export const explainPath = (ref: string) => `/providers/rempart.explain/v1/${ref.replace(/\/[^/]+/, "")}`;
export const nameOf = (ref: string) => ref.slice(ref.lastIndexOf("/") + 1);
export const siblings = (ref: string) => ref.slice(0, ref.lastIndexOf("/"));

/** Derives a resource's metadata from its `ref`. */
export function metadataOf(ref: string): Manifest["metadata"] {
  const [provider, version, ...path] = ref.split("/");
  const [collection = "", name = ""] = path.slice(-2);
  const kinds = (Object.keys(KINDS) as Kind[]).filter((kind) => KINDS[kind].collection === collection);
  const kind = kinds.find((kind) => KINDS[kind].provider === `${provider}/${version}`) ?? kinds[0] ?? collection;
  const [, tenant, , workspace, , network] = path.slice(0, -2);
  return { kind, name, ...(tenant && { tenant }), ...(workspace && { workspace }), ...(network && { network }) };
}

/** Converts free text to a valid resource name. */
export const asName = (text: string) =>
  text
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .replace(/^-|-$/g, "");

/** Resolves a reference relative to the scope of the resource that holds it. A bare name is looked up in the collection `bare`. */
export function resolve(reference: Reference | undefined, scope: Scope, bare?: Collection): string | undefined {
  const path = reference?.resource;
  if (!path) return undefined;
  const from = { tenant: scope.tenant, workspace: reference.workspace || scope.workspace };
  if (bare && !path.includes("/")) return `${collection(bare, from)}/${path}`;
  if (/^[a-z.]+\/v\d\w*\//.test(path)) return path;
  const parts = path.split("/");
  const kind = parts.at(-2) as Collection;
  const provider = providerOf(kind) ?? "seca.network/v1";
  if (parts[0] === "tenants") return `${provider}/${path}`;
  if (parts[0] === "workspaces") return `${provider}/tenants/${from.tenant}/${path}`;
  return `${collection(kind, kind === "images" ? { tenant: from.tenant } : from).replace(/[^/]*$/, "")}${path}`;
}

export const membersPath = (tenant: string) => apiPath(`rempart.identity/v1/tenants/${tenant}/members`);
