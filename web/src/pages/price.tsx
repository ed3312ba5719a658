// Cost estimates from the prices that the operator sets as SKU annotations. Nothing is metered or billed.

import type { Resource } from "../api/resource";
import { locale, t } from "../locales";

/** The price annotations of instance sizes and storage classes. Values have the form `12.50 EUR`. */
export const PRICE_KEYS = { instance: "rempart.monthly-price", gigabyte: "rempart.monthly-price-per-gb" } as const;
export type Unit = keyof typeof PRICE_KEYS;

/** A monthly price. */
export interface Price {
  amount: number;
  currency: string;
}

type Priced = Pick<Resource, "annotations"> | undefined;

/** Returns the price of `count` units, or `undefined` if the annotation is missing or invalid. */
export function priceOf(sku: Priced, unit: Unit, count = 1): Price | undefined {
  const [, amount, currency] = /^(\d{1,9}(?:\.\d{1,6})?) ([A-Z]{3})$/.exec(sku?.annotations?.[PRICE_KEYS[unit]] ?? "") ?? [];
  return currency && count > 0 ? { amount: Number(amount) * count, currency } : undefined;
}

/** Adds two prices. Returns `undefined` if one is missing or the currencies differ, so that a partial sum is never shown. */
export const sum = (a: Price | undefined, b: Price | undefined): Price | undefined =>
  a && a.currency === b?.currency ? { ...a, amount: a.amount + b.amount } : undefined;

const money = ({ amount, currency }: Price, exact: boolean) =>
  amount.toLocaleString(locale, { style: "currency", currency, ...(exact && { maximumFractionDigits: 6 }) });

/** Formats the unit price. */
export function rate(sku: Priced, unit: Unit): string | undefined {
  const price = priceOf(sku, unit);
  return price && (unit === "instance" ? t.perMonth : t.perGigabyteMonth)(money(price, true));
}

/** Shows a form's total. Amounts below one cent get more digits instead of being rounded to zero. */
export function Cost({ price, covers }: { price: Price | undefined; covers?: string }) {
  return price ? (
    <p role="status">
      <b>{t.perMonth(money(price, price.amount < 0.01))}</b>
      <br />
      {covers && <small>{covers}</small>}
    </p>
  ) : null;
}
