// A program that calls the API in its own name. Its key is made in the browser; the private part is saved by the user, and sent nowhere.

import { useState } from "preact/hooks";
import { create, creation } from "../api/call";
import { collection } from "../api/path";
import { Asks } from "../parts/action";
import { applied, terraform } from "../parts/commands";
import { Name } from "../parts/field";
import { save } from "../parts/save";
import { t } from "../words";

async function makeKey(): Promise<{ x: string; pem: string }> {
  // Browsers give pages without TLS no cryptography, and older ones lack this kind of key.
  if (!globalThis.crypto?.subtle) throw new Error(t.why.noCrypto);
  const pair = (await crypto.subtle.generateKey("Ed25519", true, ["sign", "verify"])) as CryptoKeyPair;
  const { x } = await crypto.subtle.exportKey("jwk", pair.publicKey);
  const bytes = new Uint8Array(await crypto.subtle.exportKey("pkcs8", pair.privateKey));
  const text = btoa(String.fromCharCode(...bytes)).replace(/(.{64})(?=.)/g, "$1\n");
  return { x: x!, pem: `-----BEGIN PRIVATE KEY-----\n${text}\n-----END PRIVATE KEY-----\n` };
}

export function NewAccount({ tenant }: { tenant: string }) {
  const [name, setName] = useState("");
  const ref = `${collection("service-accounts", { tenant })}/${name}`;
  const kid = new Date().toISOString().slice(0, 10);
  const body = (x: string) => ({ spec: { keys: [{ kid, kty: "OKP", crv: "Ed25519", x }] } });
  const task = async () => {
    const { x, pem } = await makeKey();
    await create(ref, body(x));
    save(`${tenant}-${name}-${kid}.pem`, pem, "application/x-pem-file");
  };
  return (
    <Asks
      label={t.newAccount}
      title={t.newAccount}
      confirm={t.create}
      forms={{
        rempart: applied("service-account", ref, body("PUBLIC-KEY")),
        requests: [creation(ref, body("PUBLIC-KEY"))],
        terraform: terraform("service_account", ref, body("PUBLIC-KEY")),
      }}
      task={task}
    >
      <Name label={t.name} value={name} onValue={setName} hint={t.accountHint} />
    </Asks>
  );
}
