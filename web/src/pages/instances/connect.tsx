// How to connect to an instance: the command that works with its addresses, keys and security groups, and its open ports.

import type { EffectiveRule, Instance, SecurityGroup } from "../../api/resource";
import { awaitsUpload } from "../../api/uploads";
import { CopyButton, LoginHint, cliIn, command } from "../../components/commands";
import { Chips } from "../../components/values";
import { t } from "../../locales/tenant";
import { exposure, trafficOf } from "../networks/rules";
import { SETS_KEY, SETS_PASSWORD } from "./access";
import { nicsOf } from "./actions";
import { cdOf } from "./cd";
import { bootsWindows } from "./hardware";
import { ShowInitialPassword } from "./initial-password";

/** A value with a button that copies it. */
export const Copyable = ({ text }: { text: string }) => (
  <span class="copyable">
    <code>{text}</code> <CopyButton text={text} />
  </span>
);

/** A public address, with the security groups of its NIC; `undefined` until they are loaded. */
export interface Exposed {
  address: string;
  groups: readonly SecurityGroup[] | undefined;
}

const admitsSsh = ({ protocol, ports }: EffectiveRule) =>
  !protocol || (protocol.includes("tcp") && (!ports || ports.some(({ from, to }) => from <= 22 && to >= 22)));

const openRules = ({ address, groups = [] }: Exposed) =>
  groups.flatMap((group) => group.status?.effectiveRules ?? []).filter((rule) => exposure(rule, address));

interface Props {
  view: Instance;
  exposed: readonly Exposed[];
  /** Whether the NICs, addresses or security groups are still being loaded, so that `exposed` may be incomplete. */
  isLoading: boolean;
}

export function HowToConnect({ view, exposed, isLoading }: Props) {
  const hasNic = nicsOf(view).length > 0;
  const { metadata, spec, status, annotations } = view;
  const user = status?.rescue?.loginName ?? annotations?.["rempart.login-name"] ?? "root";
  const direct = exposed.find((item) => !item.groups || openRules(item).some(admitsSsh));
  const tunnelled = cliIn(metadata, "ssh", metadata.name);
  // A rescue system may have keys of its own, which the API does not show.
  const hasKey = Boolean(status?.rescue || spec.sshKeys?.length) || SETS_KEY.test(spec.userData ?? "");
  const hasPassword = SETS_PASSWORD.test(spec.userData ?? "");
  const withoutCredentials = cdOf(view) === undefined ? t.noCredentialsGiven : t.useInstalledAccount;
  const isWindows = bootsWindows(view);
  const offersSsh = !isWindows && hasNic && (hasKey || !hasPassword);
  const ports = exposed.flatMap((item) =>
    openRules(item).map((rule) => trafficOf(rule) + (exposure(rule, item.address) === "listed" ? ` (${t.listedOnly})` : "")),
  );
  const groupsPage = `/t/${metadata.tenant}/w/${metadata.workspace}/groups`;
  return (
    <section class="connect">
      <h2>{t.howToConnect}</h2>
      {status?.powerState !== "on" && <p>{awaitsUpload(view) ? t.uploadToConnect : t.startToConnect}</p>}
      {isWindows && <p>{t.connectToWindows}</p>}
      {isWindows && <ShowInitialPassword view={view} />}
      {!isWindows && !hasKey && <p>{hasPassword ? t.noKeyUseConsole(user) : withoutCredentials}</p>}
      {!isWindows && hasKey && !hasNic && <p>{t.noNicUseConsole}</p>}
      {offersSsh && isLoading && <p class="waiting">{t.loading}</p>}
      {offersSsh && !isLoading && (
        <>
          <p>{direct ? t.connectDirectly : exposed.length ? t.connectPortClosed : t.connectThroughApi}</p>
          {!direct && <LoginHint />}
          <Copyable text={direct ? command("ssh", `${user}@${direct.address}`) : tunnelled} />
        </>
      )}
      {exposed.length > 0 && exposed.every((item) => item.groups) && (
        <div class="row">
          <span>{t.openToInternet}</span>
          <Chips texts={[...new Set(ports)]} />
          {!ports.length && t.noneSelected}
          <a href={groupsPage}>{t.changePorts}</a>
        </div>
      )}
    </section>
  );
}
