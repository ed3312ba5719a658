// The API's types, which `scripts/web` generates from docs/openapi.json, and generic types for resources of any kind.

import type { ListMetadata, Metadata, SkuStatus, Status, UsageByCountable, Workspace } from "rempart-api";

export type * from "rempart-api";
export type { BlockStorage as Volume, InstanceSku as Sku, UsageByCountable as Usages } from "rempart-api";
export type { InternetNatGatewayInstance as NatGateway } from "rempart-api";

/** Labels, annotations and extensions, which are the same for every kind. */
type Maps = Pick<Workspace, "labels" | "annotations" | "extensions">;

export type Resource<Spec = Record<string, unknown>, Observed = Status> = Maps & {
  metadata: Metadata;
  spec: Spec;
  status?: Observed;
};

/** The body of a PUT. */
export type Body = Maps & Pick<Resource, "spec">;

/** The target and body of a PUT. */
export type ResourceWrite = { ref: string; body: Body };

/** A resource in the format of `rempart apply`. */
export type Manifest = Body & { metadata: Pick<Metadata, "kind" | "name" | "tenant" | "workspace" | "network"> };

export type AnySku = Resource<unknown, SkuStatus>;

export type Page<R> = { items: R[]; metadata: Partial<ListMetadata> };

/** A quantity that quotas limit. */
export type Countable = keyof UsageByCountable;
