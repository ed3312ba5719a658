// The Ctrl-K palette, which finds pages and instances. The server performs the instance search.

import { useEffect, useRef, useState } from "preact/hooks";
import { get } from "../api/call";
import { apiPath, collection } from "../api/path";
import type { Instance, Page } from "../api/resource";
import { t } from "../locales";
import { Icon } from "./icon";
import { navigate } from "./router";

interface Props {
  entries: (readonly [address: string, label: string])[];
  tenant: string | undefined;
  workspaces: readonly string[];
}

/** The maximum number of workspaces searched, and of instances shown for each. */
const MAX_RESULTS = 8;

function useInstanceSearch(text: string, { tenant, workspaces }: Props): (readonly [string, string])[] {
  const [found, setFound] = useState<(readonly [string, string])[]>([]);
  useEffect(() => {
    setFound([]);
    if (!tenant || text.length < 2) return;
    const controller = new AbortController();
    const search = async (workspace: string) => {
      const path = `${apiPath(collection("instances", { tenant, workspace }))}?limit=${MAX_RESULTS}&name=${encodeURIComponent(text)}`;
      const { items } = await get<Page<Instance>>(path, controller.signal);
      const named = items.map((view) => view.metadata.name).filter((name) => name.includes(text));
      return named.map((name) => [`/t/${tenant}/w/${workspace}/instances/${name}`, `${name} · ${workspace}`] as const);
    };
    const timer = setTimeout(() => {
      // Ignore errors, so that a forbidden workspace does not hide the results of the others.
      const searches = workspaces.slice(0, MAX_RESULTS).map((workspace) => search(workspace).catch(() => []));
      void Promise.all(searches).then((all) => controller.signal.aborted || setFound(all.flat()));
    }, 120);
    return () => (clearTimeout(timer), controller.abort());
  }, [text, tenant, workspaces.length]);
  return found;
}

/** ARIA attributes of the search field. */
const COMBOBOX: object = { type: "search", role: "combobox", "aria-expanded": "true", "aria-controls": "found" };

export function Palette(props: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState("");
  const [at, setAt] = useState(0);
  const instances = useInstanceSearch(text.toLowerCase(), props);
  const wanted = text.toLowerCase();
  const shown = [...props.entries.filter(([, label]) => label.toLowerCase().includes(wanted)), ...instances];
  const open = () => (setText(""), setAt(0), dialog.current?.showModal());
  useEffect(() => {
    const pressed = (event: KeyboardEvent) => {
      if (event.key !== "k" || !(event.ctrlKey || event.metaKey)) return;
      event.preventDefault();
      open();
    };
    addEventListener("keydown", pressed);
    return () => removeEventListener("keydown", pressed);
  }, []);
  const follow = (address: string | undefined) => {
    if (!address) return;
    dialog.current?.close();
    navigate(address);
  };
  const pressed = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) setAt((at + step + shown.length) % Math.max(1, shown.length));
    else if (event.key === "Enter") follow(shown[at]?.[0]);
    else return;
    event.preventDefault();
  };
  return (
    <>
      <button type="button" class="find" title={t.search} onClick={open}>
        <Icon name="search" />
        <span class="wide">{t.search}</span> <kbd>Ctrl K</kbd>
      </button>
      <dialog ref={dialog} class="palette" aria-label={t.search}>
        <input
          {...COMBOBOX}
          aria-activedescendant={shown[at] ? `found-${at}` : undefined}
          aria-label={t.search}
          placeholder={t.paletteHint}
          value={text}
          onInput={(event) => (setText(event.currentTarget.value), setAt(0))}
          onKeyDown={pressed}
        />
        <ul id="found" role="listbox" aria-label={t.search}>
          {shown.map(([address, label], index) => (
            <li key={address} id={`found-${index}`} role="option" aria-selected={index === at} onClick={() => follow(address)}>
              {label}
            </li>
          ))}
        </ul>
      </dialog>
    </>
  );
}
