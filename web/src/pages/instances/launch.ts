// Converts between the form for a new instance, the request body of `launch` and the equivalent CLI command.

import type { Scope } from "../../api/path";
import type { Launch } from "../../api/resource";
import { DEFAULT_NETWORK } from "../../api/workflow";
import { cliIn, flag } from "../../components/commands";
import { asList, asText } from "../../components/draft";
import { keyFlags, keyOptions, type KeySelection } from "./keys";

/** The request fields that name the boot source, with their CLI flags. */
const SOURCES = { image: "--image", bootVolume: "--boot-volume", snapshot: "--snapshot", backup: "--backup" } as const;
export const BOOT_SOURCES = Object.keys(SOURCES) as (keyof typeof SOURCES)[];

/** The choices of the form. A request names an ISO image like any other image. */
export type BootSource = keyof typeof SOURCES | "iso";

export const isCopy = (source: BootSource) => source === "snapshot" || source === "backup";

/** The values of the form fields. An empty text selects the server's default. */
export interface LaunchFields {
  source: BootSource;
  sourceName: string;
  sku: string;
  sizeGB: string;
  volumeSku: string;
  zone: string;
  hardwareProfile: string;
  watchdog: boolean;
  newTpm: boolean;
  /** The network, or empty for an instance without a NIC. */
  network: string;
  group: string;
  /** The addresses of the NIC, as typed. */
  addresses: string;
  publicIp: boolean;
  allowWeb: boolean;
  keys: KeySelection;
  userData: string;
  isProtected: boolean;
}

/** Returns the option of a NIC for the addresses that a user has typed. */
export function requestedAddresses(text: string): { addresses?: string[] } {
  const addresses = text.split(/[\s,;]+/).filter(Boolean);
  return addresses.length ? { addresses } : {};
}

export function toLaunch(fields: LaunchFields, createWorkspace: boolean): Launch {
  const { source, sourceName, sku, sizeGB, volumeSku, zone, network, group, publicIp, keys, userData, isProtected } = fields;
  const allowWeb = fields.allowWeb && Boolean(network);
  const { hardwareProfile } = fields;
  const createsVolume = source !== "bootVolume";
  const nic = {
    ...(network !== DEFAULT_NETWORK && { name: network }),
    ...(group !== DEFAULT_NETWORK && { securityGroups: [group] }),
    ...(publicIp && { publicIp }),
    ...requestedAddresses(fields.addresses),
  };
  return {
    [source === "iso" ? "image" : source]: sourceName,
    ...(sku && { sku }),
    ...(zone && { zone }),
    ...(hardwareProfile && { hardwareProfile }),
    ...(fields.watchdog && { watchdog: true }),
    ...(isCopy(source) && fields.newTpm && { newTpm: true }),
    ...(createsVolume && sizeGB && { sizeGB: Number(sizeGB) }),
    ...(createsVolume && volumeSku && { volumeSku }),
    network: network ? nic : { none: true },
    ...(allowWeb && { allowWeb }),
    ...keyOptions(keys),
    ...(userData && { userData }),
    ...(isProtected && { deletionProtection: true }),
    ...(createWorkspace && { createWorkspace }),
  };
}

/** Reads the form fields from a request that was edited as YAML. */
export function toFields(launch: Launch): LaunchFields {
  const source = BOOT_SOURCES.find((source) => source in launch) ?? "image";
  const { network } = launch;
  return {
    source,
    sourceName: asText(launch[source]),
    sku: asText(launch.sku),
    sizeGB: asText(launch.sizeGB),
    volumeSku: asText(launch.volumeSku),
    zone: asText(launch.zone),
    hardwareProfile: asText(launch.hardwareProfile),
    watchdog: launch.watchdog === true,
    newTpm: launch.newTpm === true,
    network: network?.none === true ? "" : asText(network?.name) || DEFAULT_NETWORK,
    group: asText(asList(network?.securityGroups)[0]) || DEFAULT_NETWORK,
    publicIp: network?.publicIp === true,
    addresses: asList(network?.addresses).map(asText).join(", "),
    allowWeb: launch.allowWeb === true,
    keys: { names: asList(launch.sshKeyNames).map(asText), pasted: asList(launch.sshKeys).map(asText).join("\n") },
    userData: asText(launch.userData),
    isProtected: launch.deletionProtection === true,
  };
}

/** Returns an image's name as the CLI takes it: `public/NAME` becomes a path. */
export const imageArgument = (name: string | undefined) => name?.replace(/^public\//, "tenants/public/images/");

/** Returns the CLI flags for the settings of a NIC. */
export const networkFlags = ({ none, name, securityGroups = [], publicIp, addresses = [] }: NonNullable<Launch["network"]> = {}) => [
  none && "--no-network",
  flag("--network", name),
  ...securityGroups.map((group) => flag("--security-group", group)),
  publicIp && "--public-ip",
  ...addresses.map((address) => flag("--address", address)),
];

/** Returns the command for a request that `toLaunch` has built. */
export const launchCommand = (name: string, launch: Launch, scope: Scope) =>
  cliIn(
    scope,
    "run",
    name,
    ...BOOT_SOURCES.map((source) => flag(SOURCES[source], source === "image" ? imageArgument(launch.image) : launch[source])),
    flag("--sku", launch.sku),
    flag("--zone", launch.zone),
    flag("--hardware-profile", launch.hardwareProfile),
    launch.watchdog && "--watchdog",
    launch.newTpm && "--new-tpm",
    flag("--size-gb", launch.sizeGB),
    flag("--volume-sku", launch.volumeSku),
    ...networkFlags(launch.network),
    launch.allowWeb && "--allow-web",
    ...keyFlags(launch),
    Boolean(launch.userData) && "--user-data=user-data",
    launch.deletionProtection && "--protect",
    launch.createWorkspace && "--create-workspace",
  );

/** What the instance's page shows once after a launch in this tab, by instance. The password exists nowhere else. */
export const launchNotes = new Map<string, { warnings: readonly string[]; password: string | undefined }>();
