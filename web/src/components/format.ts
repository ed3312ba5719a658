// Locale-aware formatting of numbers, sizes and times.

import { locale, t } from "../locales";

const STEPS: [Intl.RelativeTimeFormatUnit, number][] = [
  ["day", 86_400],
  ["hour", 3600],
  ["minute", 60],
  ["second", 1],
];

export function ago(moment: string | undefined): string {
  if (!moment) return "";
  const seconds = Math.round((Date.parse(moment) - Date.now()) / 1000);
  const [unit, length] = STEPS.find(([, length]) => Math.abs(seconds) >= length) ?? ["second", 1];
  return new Intl.RelativeTimeFormat(locale, { numeric: "auto", style: "short" }).format(Math.trunc(seconds / length), unit);
}

/** Formats the time since `moment` as a duration, such as `39 sec`. */
export function elapsed(moment: string): string {
  const seconds = Math.max(0, Math.round((Date.now() - Date.parse(moment)) / 1000));
  const [unit, length] = STEPS.find(([, length]) => seconds >= length) ?? ["second", 1];
  return new Intl.NumberFormat(locale, { style: "unit", unit }).format(Math.trunc(seconds / length));
}

export const dateTime = (at: string) => new Date(at).toLocaleString(locale, { dateStyle: "medium", timeStyle: "medium" });

export const number = (value: number) => value.toLocaleString(locale);

/**
 * Formats an amount. A decimal string is never converted to a floating-point number. By default, only amounts below one cent get
 * more digits, instead of being rounded to zero.
 */
export const money = (amount: number | string, currency: string, isExact = Number(amount) < 0.01) =>
  new Intl.NumberFormat(locale, { style: "currency", currency, ...(isExact && { maximumFractionDigits: 6 }) }).format(
    amount as number | Intl.StringNumericLiteral,
  );

/** Formats a size in MiB with a suitable unit. */
export function mebibytes(value: number): string {
  const [amount, unit] =
    value >= 1024 * 1024
      ? [value / 1024 / 1024, t.units.TiB]
      : value >= 1024
        ? [value / 1024, t.units.GiB]
        : [value, t.units.MiB];
  return `${amount.toLocaleString(locale, { maximumFractionDigits: 1 })} ${unit}`;
}

/** Formats a size in bytes. It rounds small ones up, so that only an empty one appears as zero. */
export const byteSize = (bytes: number) => (bytes < 2 ** 20 ? `${number(Math.ceil(bytes / 1024))} ${t.units.KiB}` : mebibytes(bytes / 2 ** 20));

/** Formats a nominal size in GB, without converting the unit. */
export const plainSize = (gigabytes: number) => `${number(gigabytes)} ${t.units.GB}`;

export const gigabytes = (value: number) => mebibytes(value * 1024);

/** Formats hours in the largest unit that divides them evenly. */
export function duration(hours: number): string {
  const [amount, unit] = hours % 168 === 0 ? [hours / 168, "week"] : hours % 24 === 0 ? [hours / 24, "day"] : [hours, "hour"];
  return new Intl.NumberFormat(locale, { style: "unit", unit, unitDisplay: "long" }).format(amount);
}

export const formatList = (items: readonly string[]) =>
  new Intl.ListFormat(locale, { type: "conjunction" }).format(items) || t.none;
