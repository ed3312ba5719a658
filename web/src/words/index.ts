// The words of the chosen language; the browser's, until somebody chooses.

import { en } from "./en";
import { fr } from "./fr";

/** Every language has all that English has, or the types do not check. */
const TABLES: Record<string, typeof en> = { en, fr };
export const languages = [
  ["en", "English"],
  ["fr", "Français"],
] as const;

export let language = "en";
export let t = en;

export function setLanguage(chosen?: string): void {
  if (chosen) localStorage.setItem("language", chosen);
  const wanted = [localStorage.getItem("language"), ...navigator.languages].map((one) => one?.slice(0, 2) ?? "");
  language = wanted.find((one) => TABLES[one]) ?? "en";
  t = TABLES[language]!;
  document.documentElement.lang = language;
}

setLanguage();
