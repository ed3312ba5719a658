// WebAuthn ceremonies. The server decides all options; this file only converts their binary values from and to base64url.

import { call } from "./call";
import type { BeginCeremony, Ceremony, CredentialsResult, FinishCeremony } from "./resource";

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
  allowCredentials?: { id: string; type: "public-key" }[];
}

function askBrowser({ user, challenge, excludeCredentials = [], allowCredentials = [], ...rest }: Options): Promise<Credential | null> {
  const common = { ...rest, challenge: decode(challenge) };
  if (!user) return navigator.credentials.get({ publicKey: { ...common, allowCredentials: allowCredentials.map(withId) } });
  const publicKey = { ...common, user: withId(user), excludeCredentials: excludeCredentials.map(withId) };
  return navigator.credentials.create({ publicKey: publicKey as unknown as PublicKeyCredentialCreationOptions });
}

/** Asks the user's passkey to answer a ceremony that the server has begun. */
export async function answerCeremony({ options, token }: Ceremony): Promise<FinishCeremony> {
  const { id, rawId, type, response } = (await askBrowser(options as Options)) as PublicKeyCredential;
  const members = response as unknown as Record<string, ArrayBuffer | null>;
  const encoded = RESPONSE_MEMBERS.filter((key) => key in members).map((key) => [key, encode(members[key] ?? null)]);
  const credential = { id, rawId: encode(rawId), type, response: Object.fromEntries(encoded), extensions: {} };
  return { token, credential };
}

/** Runs a ceremony, which ends with a session. `name` is that of a new passkey. */
export async function runCeremony(begin: BeginCeremony & { confirmation?: FinishCeremony }, name?: string): Promise<CredentialsResult> {
  const answer = await answerCeremony(await call<Ceremony>({ method: "POST", path: CEREMONIES, body: begin }));
  return call({ method: "POST", path: "/session/passkeys", body: { ...answer, name } });
}
