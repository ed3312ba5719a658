// The main menu: the pages of a tenant or of the region, in groups.

import { useEffect, useRef, useState } from "preact/hooks";
import { t } from "../locales";
import { kindTitle } from "../locales/kinds";
import { Icon, type IconName } from "./icon";

type Entry = readonly [address: string, label: string, icon: IconName];

/** The first group has no title. */
export type Menu = readonly { title?: string; entries: readonly Entry[] }[];

export function tenantMenu(tenant: string, workspace: string): Menu {
  const at = `/t/${tenant}`;
  const inside = `${at}/w/${workspace}`;
  return [
    { entries: [[at, t.nav.overview, "overview"]] },
    {
      title: t.navGroups.compute,
      entries: [
        [`${inside}/instances`, t.nav.instances, "instance"],
        [`${inside}/endpoints`, t.nav.modelEndpoints, "model"],
        [`${at}/images`, t.nav.images, "image"],
      ],
    },
    {
      title: t.navGroups.storage,
      entries: [
        [`${inside}/volumes`, t.nav.volumes, "volume"],
        [`${inside}/snapshots`, t.nav.snapshots, "snapshot"],
        [`${inside}/backups`, t.nav.backups, "backup"],
      ],
    },
    {
      title: t.navGroups.networking,
      entries: [
        [`${inside}/networks`, t.nav.networks, "network"],
        [`${inside}/groups`, t.nav.securityGroups, "shield"],
        [`${inside}/addresses`, t.nav.publicIps, "globe"],
        [`${inside}/nat-gateways`, kindTitle("internet-nat-gateway-instance"), "exit"],
        [`${inside}/load-balancers`, t.nav.loadBalancers, "balancer"],
        [`${inside}/certificates`, kindTitle("certificate"), "lock"],
      ],
    },
    {
      title: t.navGroups.administration,
      entries: [
        [`${at}/ssh-keys`, t.sshKeys, "key"],
        [`${at}/members`, t.nav.members, "people"],
        [`${at}/activity`, t.nav.activity, "clock"],
        [`${inside}/resources`, t.nav.resources, "code"],
      ],
    },
  ];
}

export const operatorMenu = (): Menu => [
  { entries: [["/region", t.nav.status, "pulse"]] },
  {
    title: t.navGroups.infrastructure,
    entries: [
      ["/region/hosts", t.nav.hosts, "instance"],
      ["/region/migrations", t.nav.migrations, "move"],
      ["/region/controllers", t.nav.controllers, "chip"],
    ],
  },
  {
    title: t.navGroups.services,
    entries: [
      ["/region/catalogue", t.nav.catalogue, "tag"],
      ["/region/pools", t.nav.addressPools, "globe"],
      ["/region/backups", t.nav.backupTargets, "backup"],
    ],
  },
  {
    title: t.navGroups.administration,
    entries: [
      ["/region/tenants", t.nav.tenants, "people"],
      ["/region/users", t.nav.users, "key"],
      ["/region/audit", t.nav.audit, "clock"],
      ["/region/resources", t.nav.resources, "code"],
    ],
  },
];

export const pagesOf = (menu: Menu) => menu.flatMap(({ entries }) => entries.map(([address, label]) => [address, label] as const));

export function Navigation({ menu, path }: { menu: Menu; path: string }) {
  const at = path.replace("/new-instance", "/instances");
  const here = pagesOf(menu)
    .map(([address]) => address)
    .filter((address) => at === address || at.startsWith(`${address}/`))
    .sort((a, b) => b.length - a.length)[0];
  // On a phone, the entries are hidden until the user opens the menu.
  const [isOpen, setOpen] = useState(false);
  const toggle = useRef<HTMLButtonElement>(null);
  useEffect(() => setOpen(false), [path]);
  return (
    <nav
      class="side"
      aria-label={t.mainNavigation}
      onClick={(event) => (event.target as Element).closest("a") && setOpen(false)}
      onKeyDown={(event) => event.key === "Escape" && (setOpen(false), toggle.current?.focus())}
    >
      <button type="button" class="quiet" ref={toggle} aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <Icon name="menu" />
        {t.menu}
      </button>
      {menu.map(({ title, entries }) => (
        <div key={title} role={title ? "group" : undefined} aria-label={title}>
          {title && <span aria-hidden="true">{title}</span>}
          {entries.map(([address, label, icon]) => (
            <a key={address} href={address} aria-current={address === here ? "page" : undefined}>
              <Icon name={icon} />
              {label}
            </a>
          ))}
        </div>
      ))}
      <a class="manual" href="/manual/">
        <Icon name="book" />
        {t.documentation}
      </a>
    </nav>
  );
}
