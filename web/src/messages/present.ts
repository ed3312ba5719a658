// Replaces the parts of an API message that are written for programs: resource refs, JSON Pointers, UTC timestamps and English numbers.

import { metadataOf } from "../api/path";
import { dateTime, money } from "../components/format";
import { locale, t } from "../locales";
import { kindLabel } from "../locales/kinds";

/** A ref, with the word before it. A name never ends with a full stop, which therefore belongs to the sentence. */
const REF = /([\p{L}’]+ )?\b([a-z]+\.[a-z-]+\/v\d\w*(?:\/[a-z-]+\/[a-z0-9.-]*[a-z0-9])+)/gu;
const TIMESTAMP = /\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g;

/** Returns a resource's kind and name, such as "volume data". The operator's pages add its tenant and workspace. */
export function describeRef(ref: string, hasKind = true): string {
  const { kind, name, tenant, workspace } = metadataOf(ref);
  const scope = tenant && location.pathname.startsWith("/region") ? ` (${workspace ? `${tenant}/${workspace}` : tenant})` : "";
  return `${hasKind ? `${kindLabel(kind)} ` : ""}${name}${scope}`;
}

function replaceRef(_: string, before = "", ref: string): string {
  const namesKind = before.toLowerCase().endsWith(`${kindLabel(metadataOf(ref).kind).split(" ").at(-1)!.toLowerCase()} `);
  return before + describeRef(ref, !namesKind);
}

/** The JSON Pointer before the reason of a field's error. */
const POINTER = /(?<=^|\s)\/spec\/([\w/]+)(?=\s?: )/g;
const fieldName = (_: string, path: string) => path.replace(/\/\d+/g, "").replaceAll("/", ".");

export const forPeople = (text: string) => text.replace(REF, replaceRef).replace(TIMESTAMP, dateTime).replace(POINTER, fieldName);

/** Like `forPeople`, with a capital letter if the message begins with a ref. */
export const asSentence = (text: string) =>
  /^[a-z]+\.[a-z-]+\/v\d/.test(text) ? forPeople(text).replace(/^./, (first) => first.toUpperCase()) : forPeople(text);

const AMOUNT = /(?<![\w."/-])(\d+\.\d{2,6}) ([A-Z]{3})\b/g;
const SIZE = /(?<![\w."/-])(\d+(?:\.\d+)?) ([KMGT]iB|GB)\b/g;

/** Formats the amounts and sizes in a translated message. Other numbers may be ports, versions or parts of addresses. */
export const withLocalNumbers = (text: string) =>
  text
    .replace(AMOUNT, (_, amount: string, currency: string) => money(amount, currency, true))
    .replace(SIZE, (_, size: string, unit: keyof typeof t.units) => `${Number(size).toLocaleString(locale)}\u00a0${t.units[unit]}`);
