// The UI text in the selected language, which defaults to the browser's.

import { en } from "./en";
import { fr } from "./fr";

/** The type ensures that every locale has all the English keys. */
const LOCALES: Record<string, typeof en> = { en, fr };
export const languages = [
  ["en", "English"],
  ["fr", "Français"],
] as const;

export type Language = (typeof languages)[number][0];

export let language: Language = "en";
/** The language with the browser's region for it, such as `en-GB`, which decides the formats of dates and numbers. */
export let locale: string = language;
export let t = en;

export function setLanguage(chosen?: string): void {
  if (chosen) localStorage.setItem("language", chosen);
  const wanted = [localStorage.getItem("language"), ...navigator.languages].map((one) => one?.slice(0, 2) ?? "");
  language = wanted.find((one): one is Language => one in LOCALES) ?? "en";
  locale = navigator.languages.map((one) => /^\w\w-[a-z]{2}\b/i.exec(one)?.[0]).find((one) => one?.startsWith(language)) ?? language;
  t = LOCALES[language]!;
  document.documentElement.lang = language;
}

/** Adds the common text to that of a group of pages. Each key is looked up on access, so that the language can change at run time. */
export const withCommonText = <Text extends object>(locales: Record<Language, Text>) =>
  new Proxy({} as typeof en & Text, {
    get: (_, key) => locales[language][key as keyof Text] ?? t[key as keyof typeof en],
  });

setLanguage();
