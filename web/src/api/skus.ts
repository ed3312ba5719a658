// Lists the SKUs available to a tenant and finds the default one.

import { listFirst } from "./call";
import { skusOf } from "./path";
import type { AnySku } from "./resource";

export const listSkus = <S extends AnySku>(of: Parameters<typeof skusOf>[0], tenant: string) =>
  listFirst<S>(skusOf(of, { tenant }), 10_000);

/** Returns the SKU that the server reports as the default. */
export const defaultOf = <S extends AnySku>(skus: readonly S[]) => skus.find((sku) => sku.status?.default);
