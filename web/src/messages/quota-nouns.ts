// The nouns in the refusal of a quota. An item that counts the resources of a kind is named by that kind's label.

import { QUOTA_ITEMS } from "rempart-api";
import { kindEntry } from "../locales/kinds";
import type { Catalogue } from "./translate";

export function quotaNouns(language: "en" | "fr"): Catalogue {
  const nouns = QUOTA_ITEMS.flatMap(({ name, kind }) => {
    const words = kind && kindEntry(kind)?.[language];
    // The plural is a heading, so the singular supplies the case of its first letter.
    return words ? [[`quota.${name}`, words[0][0] + words[1].slice(1)] as const, [`quota.one-${name}`, words[0]] as const] : [];
  });
  return Object.fromEntries(nouns);
}
