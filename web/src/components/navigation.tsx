// The main menu: the pages of a tenant or of the region, in groups.

import { useEffect, useRef, useState } from "preact/hooks";
import { KINDS, MENU, type MenuKind } from "rempart-api";
import type { Scope } from "../api/path";
import { t } from "../locales";
import { kindEntry, kindTitle } from "../locales/kinds";
import { Icon, type IconName, type IconPath } from "./icon";
import { MENU_KINDS, listUrl } from "./page-link";

type Entry = readonly [address: string, label: string, icon: IconName | IconPath];

/** The first group has no title. */
export type Menu = readonly { title?: string; entries: readonly Entry[] }[];

type Group = keyof typeof t.navGroups;
type Entries<Key extends string = Group> = Partial<Record<Key, Entry[]>>;

/**
 * Builds the menu of a tenant, or without `scope` that of the region. Each group has its kinds between `before` and `after`.
 * `beforeKind` puts entries directly above a kind.
 */
function buildMenu(scope: Scope | undefined, home: Entry, after: Entries, before: Entries = {}, beforeKind: Entries<MenuKind> = {}): Menu {
  const kinds = MENU_KINDS.filter((kind) => (KINDS[kind].scope === "global") === !scope);
  const groupOf = (kind: MenuKind): Group => MENU[kind].group;
  const entryOf = (kind: MenuKind): Entry => [listUrl(kind, scope ?? {}), kindTitle(kind), kindEntry(kind)!.icon!];
  const entriesOf = (kind: MenuKind) => [...(beforeKind[kind] ?? []), entryOf(kind)];
  const groups = (Object.keys(t.navGroups) as Group[]).map((group) => ({
    title: t.navGroups[group],
    entries: [...(before[group] ?? []), ...kinds.filter((kind) => groupOf(kind) === group).flatMap(entriesOf), ...(after[group] ?? [])],
  }));
  return [{ entries: [home] }, ...groups.filter(({ entries }) => entries.length)];
}

export function tenantMenu(tenant: string, workspace: string): Menu {
  const beforeKind: Entries<MenuKind> = { budget: [[`/t/${tenant}/costs`, t.nav.costs, "coin"]] };
  const after: Entries = {
    administration: [
      [`/t/${tenant}/members`, t.nav.members, "people"],
      [`/t/${tenant}/activity`, t.nav.activity, "clock"],
      [`/t/${tenant}/w/${workspace}/resources`, t.nav.resources, "code"],
    ],
  };
  return buildMenu({ tenant, workspace }, [`/t/${tenant}`, t.nav.overview, "overview"], after, {}, beforeKind);
}

export function operatorMenu(): Menu {
  const before: Entries = { services: [["/region/catalogue", t.nav.catalogue, "tag"]] };
  const after: Entries = {
    infrastructure: [["/region/controllers", t.nav.controllers, "chip"]],
    administration: [
      ["/region/costs", t.nav.costs, "coin"],
      ["/region/audit", t.nav.audit, "clock"],
      ["/region/resources", t.nav.resources, "code"],
    ],
  };
  return buildMenu(undefined, ["/region", t.nav.status, "pulse"], after, before);
}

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
