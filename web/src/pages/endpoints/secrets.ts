// API keys of model endpoints. The server receives only their SHA-256, and the secrets stay in this tab's memory.

import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex, randomBytes, utf8ToBytes } from "@noble/hashes/utils.js";
import type { ApiKey } from "../../api/resource";

export const generateSecret = () => `sk-${bytesToHex(randomBytes(32))}`;

/** Returns the record that the server stores for a key. Web Crypto is not used, because it is only available over TLS. */
export const recordOf = (name: string, secret: string): ApiKey => ({ name, sha256: bytesToHex(sha256(utf8ToBytes(secret))) });

/** Returns a record for snippets. The real digest would be useless there, because its secret is discarded with the dialog. */
export const exampleRecord = (name: string): ApiKey => ({ name, sha256: "SHA-256-OF-THE-KEY" });

export interface KnownKey extends ApiKey {
  secret: string;
  /** Whether the key is new, and the user has not yet confirmed that they saved it. */
  isShown: boolean;
}

/** The keys that were created or pasted in this tab, by the `ref` of their endpoint, oldest first. */
export const knownKeys = new Map<string, readonly KnownKey[]>();

export function rememberKey(endpoint: string, name: string, secret: string, isShown: boolean): void {
  knownKeys.set(endpoint, [...(knownKeys.get(endpoint) ?? []), { ...recordOf(name, secret), secret, isShown }]);
}
