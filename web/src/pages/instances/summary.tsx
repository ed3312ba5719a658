// The summary beside the form for a new instance. It describes the request, so it also covers what was written as YAML.

import type { Image, Launch, Sku } from "../../api/resource";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { asList, asText } from "../../components/draft";
import { Fact } from "../../components/fact";
import { formatList, plainSize } from "../../components/format";
import { t } from "../../locales/tenant";
import { isIso, osOf } from "../images/card";
import { hasCredentials, needsCredentials, usableKeys } from "./access";
import { BOOT_SOURCES } from "./launch";
import { loginName } from "./login";
import { describeSize } from "./sizes";

interface Props {
  launch: Launch;
  image: Image | undefined;
  sku: Sku | undefined;
  /** The size of the boot volume; 0 if the source decides it. */
  bootGB: number;
  hasPassword: boolean;
  isWindows: boolean;
  isIgnition: boolean;
  /** Whether the default security group exists, and may so have other rules than a new one. */
  hasDefaultGroup: boolean;
}

function describeLogin({ launch, image, hasPassword, isWindows, isIgnition }: Props): string {
  if (isIso(image)) return t.setByInstaller;
  if (image && isWindows) return t.setByCloudbaseInit;
  if (!image || !needsCredentials(image)) return t.ownCredentials;
  if (isIgnition && launch.userData) return t.fromUserData;
  const keys = usableKeys(launch);
  const means = [keys > 0 && t.withKeys(keys), hasPassword && t.withPassword].filter((item) => item !== false);
  if (means.length) return t.logInAs(isIgnition ? "core" : loginName(image), formatList(means));
  return hasCredentials(launch) ? t.fromUserData : t.noLogin;
}

export function Summary(props: Props) {
  const { launch, image, sku, bootGB, hasDefaultGroup } = props;
  const { network } = launch;
  const source = BOOT_SOURCES.find((source) => source in launch) ?? "image";
  const groups = asList(network?.securityGroups).map(asText);
  const firewall = [
    groups.length || hasDefaultGroup ? t.groupRules(groups.join(", ") || DEFAULT_NETWORK) : "SSH, ping",
    launch.allowWeb && "HTTP, HTTPS",
  ];
  return (
    <dl>
      <Fact term={t.bootSources[isIso(image) ? "iso" : source]}>{(image && osOf(image)) ?? asText(launch[source])}</Fact>
      <Fact term={t.size}>{sku && describeSize(sku.spec)}</Fact>
      <Fact term={t.disk}>{bootGB ? plainSize(bootGB) : t.sameAsSource}</Fact>
      <Fact term={t.network}>{network?.none ? t.noNetwork : network?.publicIp ? t.publicAndPrivate : t.privateOnly}</Fact>
      <Fact term={t.inboundTraffic}>{!network?.none && firewall.filter(Boolean).join(" + ")}</Fact>
      <Fact term={t.login}>{describeLogin(props)}</Fact>
    </dl>
  );
}
