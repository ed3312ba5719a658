// How the user of a new instance will log in. The form never creates an instance from a cloud image without credentials.

import { create } from "../../api/call";
import { asName, collection } from "../../api/path";
import type { Image, Launch, SshKey } from "../../api/resource";
import { CopyButton } from "../../components/commands";
import { asList, asText } from "../../components/draft";
import { t } from "../../locales/tenant";
import { isIso } from "../images/card";

/** Match the cloud-init settings and shell commands that give a user a key, and a password. */
export const SETS_KEY = /authorized[_-]keys|ssh[_-]import[_-]id/;
export const SETS_PASSWORD = /\b(?:password|passwd|hashed_passwd|plain_text_passwd):|\bchpasswd\b/;
const PUBLIC_KEY = /\b(?:ssh|ecdsa|sk)-\S+\s+AAAA/;

/** Returns whether the image takes its credentials from the launch. Other images and copies bring their own. */
export const needsCredentials = (image: Image | undefined) => image?.spec.initializer === "cloudinit-22" && !isIso(image);

/** Returns the number of SSH keys that can be used, which takes a network. */
export const usableKeys = ({ sshKeys, sshKeyNames, network }: Launch) =>
  network?.none ? 0 : asList(sshKeys).filter((key) => PUBLIC_KEY.test(asText(key))).length + asList(sshKeyNames).length;

export const hasCredentials = (launch: Launch) =>
  usableKeys(launch) > 0 ||
  SETS_PASSWORD.test(asText(launch.userData)) ||
  (!launch.network?.none && SETS_KEY.test(asText(launch.userData)));

export function PasswordNotice({ user, password }: { user: string; password: string }) {
  return (
    <>
      {t.passwordNotice(user)} <code>{password}</code> <CopyButton text={password} />
    </>
  );
}

const storageKey = (tenant: string) => `ssh-key-names/${tenant}`;

/** Returns the stored keys to preselect: those of this browser's last launch. Other keys may belong to other members. */
export function lastKeyNames(tenant: string, stored: readonly SshKey[]): string[] {
  const last = localStorage.getItem(storageKey(tenant))?.split(" ") ?? [];
  return stored.map(({ metadata }) => metadata.name).filter((name) => last.includes(name));
}

/** Stores the pasted keys of a launch if `isWanted`, and remembers all its stored keys. Returns false if one could not be stored. */
export async function keepKeys(tenant: string, launch: Launch, stored: readonly SshKey[], isWanted: boolean): Promise<boolean> {
  const names = [...(launch.sshKeyNames ?? [])];
  const taken = new Set(stored.map(({ metadata }) => metadata.name));
  let isComplete = true;
  for (const publicKey of (isWanted && launch.sshKeys) || []) {
    const [, data = "", ...comment] = publicKey.split(/\s+/);
    const known = stored.find(({ spec }) => spec.publicKey.split(/\s+/).includes(data));
    const base = asName(comment.join(" ").slice(0, 60)) || "key";
    let name = known?.metadata.name ?? base;
    for (let number = 2; !known && taken.has(name); number++) name = `${base}-${number}`;
    try {
      if (!known) await create(`${collection("ssh-keys", { tenant })}/${name}`, { spec: { publicKey } });
      taken.add(name);
      names.push(name);
    } catch {
      isComplete = false;
    }
  }
  localStorage.setItem(storageKey(tenant), names.join(" "));
  return isComplete;
}
