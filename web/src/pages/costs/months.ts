// The months and times of statements, which are in UTC. A month is written as `2027-01`.

import { locale } from "../../locales";

export const isMonth = (text: string) => /^(19[7-9]\d|2\d{3})-(0[1-9]|1[0-2])$/.test(text);

export const monthOf = (moment: string | number) => new Date(moment).toISOString().slice(0, 7);

export const monthName = (month: string) =>
  new Date(`${month}-01`).toLocaleDateString(locale, { month: "long", year: "numeric", timeZone: "UTC" });

export const utcTime = (moment: string) =>
  `${new Date(moment).toLocaleString(locale, { dateStyle: "medium", timeStyle: "short", timeZone: "UTC" })} UTC`;

/** Returns the months from the earliest to the latest of `months`, latest first. */
export function monthsSpanning(months: readonly string[]): string[] {
  const indexes = months.map((month) => Number(month.slice(0, 4)) * 12 + Number(month.slice(5)) - 1);
  const [first, last] = [Math.min(...indexes), Math.max(...indexes)];
  return Array.from({ length: last - first + 1 }, (_, age) => monthOf(Date.UTC(Math.floor(last / 12), (last % 12) - age)));
}
