// Shows API messages in the console's language. A message without a translation stays in English and is marked with `lang`.

import { useEffect, useState } from "preact/hooks";
import type { MessageArgument, MessageId } from "rempart-api";
import { language, t } from "../locales";
import { asSentence, withLocalNumbers } from "./present";
import { translator, type Catalogue, type Translate } from "./translate";

/** The translations by language, loaded when the first API message is shown. */
const TABLES: Record<string, () => Promise<{ messages: Catalogue }>> = { fr: () => import("./fr") };
const loaded = new Map<string, Translate>();

async function load(): Promise<void> {
  const table = TABLES[language];
  if (!table || loaded.has(language)) return;
  const target = language;
  const [english, translated] = await Promise.all([import("./en"), table()]);
  loaded.set(target, translator(english.catalogues, translated.messages));
}

/** Messages that are shown in English because they have no translation. */
const untranslated = new Set<string>();
export const languageOf = (text: string | undefined) => (text && untranslated.has(text) ? "en" : undefined);

/** The ids of the latest warnings, oldest first. Pages merge and compare warnings as plain texts. */
const warningIds = new Map<string, MessageId | undefined>();
/** More warnings than a page shows at once. One whose id has been dropped is still translated by its text. */
const MAX_WARNING_IDS = 500;

export function rememberWarnings<Body extends { warnings?: string[]; warningIds?: MessageId[] }>(body: Body): Body {
  body.warnings?.forEach((text, at) => {
    // A repeated warning becomes the newest.
    warningIds.delete(text);
    warningIds.set(text, body.warningIds?.[at]);
  });
  for (const text of [...warningIds.keys()].slice(0, -MAX_WARNING_IDS)) warningIds.delete(text);
  return body;
}

function localise(text: string, id = warningIds.get(text)): string {
  const translated = loaded.get(language)?.(text, id);
  const shown = asSentence(translated === undefined ? text : withLocalNumbers(translated));
  if (translated === undefined && language !== "en") untranslated.add(shown);
  return shown;
}

/** A validation error in one field. */
export interface FieldError {
  pointer: string;
  reason: string;
}

/** Splits a detail such as `/spec/sizeGB: is required; /spec/skuRef: is required` into field errors. */
function parseFieldErrors(detail: string, pointers: readonly string[]): FieldError[] {
  const starts = pointers.map((pointer) => `${pointer}: `);
  const fieldErrors: FieldError[] = [];
  let rest = detail;
  for (const [at, start] of starts.entries()) {
    if (!start.startsWith("/") || !rest.startsWith(start)) return [];
    const next = starts[at + 1];
    const end = next === undefined ? rest.length : rest.indexOf(`; ${next}`, start.length);
    if (end < 0) return [];
    fieldErrors.push({ pointer: pointers[at]!, reason: rest.slice(start.length, end) });
    rest = rest.slice(end + 2);
  }
  return fieldErrors;
}

/** Returns the ids of the reasons in a list of field errors, in order. */
function reasonIds(message: MessageArgument | undefined): (MessageId | undefined)[] {
  if (typeof message !== "object") return [];
  const { id, args = [] } = message;
  return id === "field.invalid" ? [typeof args[1] === "object" ? args[1] : undefined] : args.flatMap(reasonIds);
}

/** Returns the form label of a field, or its dotted path if it has none: `cidr.ipv4` for `/spec/cidr/ipv4`. */
function fieldLabel(pointer: string, labels: Record<string, string> | undefined): string {
  const names = pointer.replace(/^\/(spec\/)?/, "").split("/");
  const own = names.findLast((name) => !/^\d+$/.test(name)) ?? "";
  return labels?.[own] ?? names.join(".").replaceAll("~1", "/").replaceAll("~0", "~");
}

const capitalise = (text: string) => text.replace(/^\p{Ll}(?=[\p{L}’]* )/u, (first) => first.toUpperCase());

/** Localises the detail of an error response and extracts its field errors. */
export async function localiseProblem(
  detail: string,
  pointers: readonly string[],
  id?: MessageId,
): Promise<{ message: string; fieldErrors: FieldError[] }> {
  // Fall back to English if the translations cannot be loaded.
  await load().catch(() => {});
  const found = parseFieldErrors(detail, pointers);
  if (!found.length) {
    const message = localise(detail, id);
    if (untranslated.has(message)) return { message, fieldErrors: [] };
    // Do not capitalise a message that starts with a resource name.
    return { message: message.split(" ")[0] === detail.split(" ")[0] ? message : capitalise(message), fieldErrors: [] };
  }
  const labels = (await import("./fields").catch(() => undefined))?.fields[language];
  // The last reason of a truncated list also has the number of the omitted ones, which its id lacks.
  const ids = id?.id === "list.further-items" ? [] : reasonIds(id);
  const fieldErrors = found.map(({ pointer, reason }, at) => ({ pointer, reason: localise(reason, ids[at]) }));
  // A request that changes several ports can have the same error in each.
  const describe = (errors: FieldError[], separator: string) =>
    [...new Set(errors.map(({ pointer, reason }) => t.labelled(fieldLabel(pointer, labels), reason)))].join(separator);
  if (!fieldErrors.some(({ reason }) => untranslated.has(reason)))
    return { message: describe(fieldErrors, language === "fr" ? "\u00a0; " : "; "), fieldErrors };
  const inEnglish = describe(found.map(({ pointer, reason }) => ({ pointer, reason: asSentence(reason) })), "; ");
  untranslated.add(inEnglish);
  return { message: inEnglish, fieldErrors: found };
}

/** Localises a message that has no field errors, such as a WebSocket close reason. */
export const localiseMessage = async (text: string, id?: MessageId) => (await localiseProblem(text, [], id)).message;

/** Renders a localised API message inline. */
export function ApiMessage({ children, id }: { children: string | undefined; id?: MessageId | undefined }) {
  const [, rerender] = useState(0);
  const isReady = loaded.has(language) || !TABLES[language];
  useEffect(() => {
    if (!isReady)
      void load().then(
        () => rerender((count) => count + 1),
        () => {},
      );
  }, [isReady]);
  if (!children) return null;
  const text = localise(children, id);
  return <span lang={languageOf(text)}>{text}</span>;
}
