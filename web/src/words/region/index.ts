// The words of operators' pages, which tenants do not load, with those of all pages.

import { language, t as common } from "..";
import { region as en } from "./en";
import { region as fr } from "./fr";

const TABLES: Record<string, Record<PropertyKey, unknown>> = { en, fr };

/** Each word is looked up when it is used, so the language may change. */
export const t = new Proxy({} as typeof common & typeof en, {
  get: (_, word) => TABLES[language]?.[word] ?? common[word as keyof typeof common],
});
