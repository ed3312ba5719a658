// The prices that are in effect, and the estimates that forms derive from them. Actual costs come from the server's statements.

import { get } from "../api/call";
import { useLoaded } from "../api/poll";
import type { AnySku, CurrentPrice, CurrentPrices, Sku } from "../api/resource";
import { useTick } from "../api/tick";
import { money } from "../components/format";
import { t } from "../locales/costs";

export const BILLING = "/providers/rempart.billing/v1";

/** The price annotations of instance sizes and storage classes. Values have the form `12.50 EUR`. */
export const PRICE_KEYS = { instance: "rempart.monthly-price", gigabyte: "rempart.monthly-price-per-gb" } as const;
export type Unit = keyof typeof PRICE_KEYS;

/** The items under which price lists have these SKUs. */
export const SKU_ITEMS = { instance: "instance", gigabyte: "volume" } as const;

/** A monthly price. */
export interface Price {
  amount: number;
  currency: string;
}

/** The prices in effect, or `undefined` until the server has answered. */
export type Prices = readonly CurrentPrice[] | undefined;

type Priced = Pick<AnySku, "metadata" | "annotations"> | undefined;

/** The latest answer. A form starts with it, and keeps it if a refresh fails. */
let latest: Prices;

/** Returns the prices in effect, which are empty if the server has none or cannot provide them. They are refreshed after each action. */
export function usePrices(): Prices {
  const load = () =>
    get<CurrentPrices>(`${BILLING}/prices`).then(
      ({ items }) => (latest = items),
      () => latest ?? [],
    );
  return useLoaded(load, [useTick()]) ?? latest;
}

/** Returns the form in which the server compares variants. */
const canonicalVariant = (variant: string) => variant.toLowerCase().replace(/^seca\./, "");

/** Returns the price of a variant, or else that of the item's other variants. */
function listedPrice(prices: Prices, item: string, variant: string): Price | undefined {
  const ofItem = prices?.filter((price) => price.item === item) ?? [];
  const found =
    ofItem.find((price) => price.variant === variant) ??
    ofItem.find((price) => price.variant && canonicalVariant(price.variant) === canonicalVariant(variant)) ??
    ofItem.find((price) => !price.variant);
  return found && { amount: Number(found.monthly), currency: found.currency };
}

/** Returns the price in a SKU's annotation, or `undefined` if that is missing or invalid. */
export function annotatedPrice(sku: Priced, unit: Unit): Price | undefined {
  const [, amount, currency] = /^(\d{1,9}(?:\.\d{1,6})?) ([A-Z]{3})$/.exec(sku?.annotations?.[PRICE_KEYS[unit]] ?? "") ?? [];
  return currency ? { amount: Number(amount), currency } : undefined;
}

const times = (price: Price | undefined, count: number) => (price && count > 0 ? { ...price, amount: price.amount * count } : undefined);

/** Returns the price of `count` units of a SKU. */
export function priceOf(prices: Prices, sku: Priced, unit: Unit, count = 1): Price | undefined {
  if (!sku) return undefined;
  return times(listedPrice(prices, SKU_ITEMS[unit], sku.metadata.name), count);
}

export const gpuPrice = (prices: Prices, { spec: { gpu } }: Sku) => gpu && times(listedPrice(prices, "gpu", gpu.model), gpu.count);

/** Returns the price of a running instance of this size, with its GPUs. */
export function sizePrice(prices: Prices, sku: Sku | undefined): Price | undefined {
  const [own, gpus] = [priceOf(prices, sku, "instance"), sku && gpuPrice(prices, sku)];
  return own && gpus ? sum(own, gpus) : (own ?? gpus);
}

export const publicIpPrice = (prices: Prices, version = "IPv4") => listedPrice(prices, "public-ip", version);

export const objectStoragePrice = (prices: Prices) => listedPrice(prices, "object-storage", "");

/** Adds two prices. Returns `undefined` if one is missing or the currencies differ, so that a partial sum is never shown. */
export const sum = (a: Price | undefined, b: Price | undefined): Price | undefined =>
  a && a.currency === b?.currency ? { ...a, amount: a.amount + b.amount } : undefined;

/** Formats a unit price. */
export const rate = (price: Price | undefined, unit: Unit) =>
  price && (unit === "instance" ? t.perMonth : t.perGigabyteMonth)(money(price.amount, price.currency, true));

/** Shows a form's total. */
export function Cost({ price, covers }: { price: Price | undefined; covers?: string }) {
  return price ? (
    <p role="status">
      <b>{t.perMonth(money(price.amount, price.currency))}</b>
      <br />
      {covers && <small>{covers}</small>}
    </p>
  ) : null;
}

/** Shows the cost of a new public IP. */
export const PublicIpCost = ({ version }: { version: string }) => <Cost price={publicIpPrice(usePrices(), version)} />;

/** Says that stopping an instance does not end its charges, if there are any prices. */
export const StoppedCost = () => (usePrices()?.length ? <p class="note">{t.stoppedCost}</p> : null);
