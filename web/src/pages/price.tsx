// What something will cost, by the prices that the operator states as annotations of SKUs. Nothing is metered or billed here.

import type { Resource } from "../api/resource";
import { language, t } from "../words";

/** The annotation of a size of machines, and that of a storage class. Both say `12.50 EUR`. */
export const PRICE_KEYS = { machine: "rempart.monthly-price", gigabyte: "rempart.monthly-price-per-gb" } as const;
export type Unit = keyof typeof PRICE_KEYS;

/** For a month. */
export interface Price {
  amount: number;
  currency: string;
}

type Priced = Pick<Resource, "annotations"> | undefined;

/** Of so many units. What cannot be read is no price. */
export function priceOf(sku: Priced, unit: Unit, count = 1): Price | undefined {
  const [, amount, currency] = /^(\d{1,9}(?:\.\d{1,6})?) ([A-Z]{3})$/.exec(sku?.annotations?.[PRICE_KEYS[unit]] ?? "") ?? [];
  return currency && count > 0 ? { amount: Number(amount) * count, currency } : undefined;
}

/** None where a part has none, or another currency: a part must not pass for the whole. */
export const sum = (one: Price | undefined, other: Price | undefined): Price | undefined =>
  one && one.currency === other?.currency ? { ...one, amount: one.amount + other.amount } : undefined;

const money = ({ amount, currency }: Price, exact: boolean) =>
  amount.toLocaleString(language, { style: "currency", currency, ...(exact && { maximumFractionDigits: 6 }) });

/** The price of one unit, in words. */
export function rate(sku: Priced, unit: Unit): string | undefined {
  const price = priceOf(sku, unit);
  return price && (unit === "machine" ? t.aMonth : t.aGigabyteMonth)(money(price, true));
}

/** What a form comes to. Less than a cent is not shown as nothing. */
export function Cost({ price, covers }: { price: Price | undefined; covers?: string }) {
  return price ? (
    <p role="status">
      <b>{t.aMonth(money(price, price.amount < 0.01))}</b> {covers && <small>{covers}</small>}
    </p>
  ) : null;
}
