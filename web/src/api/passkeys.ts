// WebAuthn ceremonies. The server decides all options; this file only converts their binary values from and to base64url.

import { call } from "./call";
import type { BeginCeremony, Ceremony, ChangeCredentials, CredentialsResult } from "./resource";

export const CEREMONIES = "/session/ceremonies";

/** The members of a response: those of a registration, and those of a sign-in. */
const RESPONSE_MEMBERS = ["clientDataJSON", "attestationObject", "authenticatorData", "signature", "userHandle"];

const decode = (text: string) => Uint8Array.from(atob(text.replaceAll("-", "+").replaceAll("_", "/")), (one) => one.charCodeAt(0));

const encode = (bytes: ArrayBuffer | null) =>
  bytes &&
  btoa(String.fromCharCode(...new Uint8Array(bytes)))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");

const withId = <T extends { id: string }>(item: T) => ({ ...item, id: decode(item.id) });

/** The members of the options that hold binary values. */
interface Options {
  challenge: string;
  user?: { id: string };
  excludeCredentials?: { id: string }[];
}

function askBrowser({ user, challenge, excludeCredentials = [], ...rest }: Options): Promise<Credential | null> {
  const common = { ...rest, challenge: decode(challenge) };
  if (!user) return navigator.credentials.get({ publicKey: common });
  const publicKey = { ...common, user: withId(user), excludeCredentials: excludeCredentials.map(withId) };
  return navigator.credentials.create({ publicKey: publicKey as unknown as PublicKeyCredentialCreationOptions });
}

/** Runs a ceremony, which ends with a session. `name` is that of a new passkey. */
export async function runCeremony(begin: BeginCeremony, name?: string): Promise<CredentialsResult> {
  const { options, token } = await call<Ceremony>({ method: "POST", path: CEREMONIES, body: begin });
  const { id, rawId, type, response } = (await askBrowser(options as Options)) as PublicKeyCredential;
  const members = response as unknown as Record<string, ArrayBuffer | null>;
  const encoded = RESPONSE_MEMBERS.filter((key) => key in members).map((key) => [key, encode(members[key] ?? null)]);
  const credential = { id, rawId: encode(rawId), type, response: Object.fromEntries(encoded), extensions: {} };
  return call({ method: "POST", path: "/session/passkeys", body: { token, credential, name } });
}

export const changeCredentials = (body: ChangeCredentials) =>
  call<CredentialsResult>({ method: "POST", path: "/session/credentials", body });
