// Shows the CLI command, API requests and Terraform code that are equivalent to an action.

import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { createRequest, type Request } from "../api/call";
import { apiPath, metadataOf, nameOf } from "../api/path";
import type { Body, ResourceWrite } from "../api/resource";
import { t } from "../locales";

export interface Snippets {
  /** The CLI command. */
  rempart?: string;
  /** The API requests. If `file` is set, its content is the body. */
  requests: readonly (Request & { file?: string })[];
  terraform?: string;
}

const shellQuote = (text: string) => (/^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`);

/** Joins arguments into a command line, quoted for a shell. */
export const command = (...args: (string | false | undefined)[]) =>
  args
    .filter((item) => item !== false && item !== undefined)
    .map((item) => shellQuote(String(item)))
    .join(" ");

/** The command that signs in the CLI, whose context Terraform uses too. */
export const LOGIN_COMMAND = command("rempart", "login", location.origin);

export const LoginHint = () => (
  <small class="login-hint">
    {t.loginFirst} <code>{LOGIN_COMMAND}</code>
  </small>
);

export const scopeFlags = ({ tenant, workspace }: { tenant?: string; workspace?: string | undefined }) =>
  [tenant && "-t", tenant, workspace && "-w", workspace] as const;

/** Returns a `rempart` command that acts in a tenant or a workspace. */
export const cliIn = (scope: Parameters<typeof scopeFlags>[0], ...args: Parameters<typeof command>) =>
  command("rempart", ...args, ...scopeFlags(scope));

/** Returns the CLI flag for an optional value. */
export const flag = (name: string, value: string | number | undefined) => Boolean(value) && `${name}=${value}`;

/** Returns a `rempart apply` command, for kinds that have no dedicated command. */
function applyCommand(kind: string, ref: string, body: Body): string {
  const { name, tenant, workspace, network } = metadataOf(ref);
  const scope = [tenant && ["-t", tenant], workspace && ["-w", workspace]].flatMap((item) => item || []);
  const document = Object.assign({ metadata: {} }, body, { metadata: { kind, name, network } });
  return `${command("rempart", "apply", ...scope, "-f", "-")} <<'END'\n${JSON.stringify(document)}\nEND`;
}

export function curl({ method, path, body, headers, file }: Snippets["requests"][number]): string {
  const named = Object.entries(headers ?? {}).map(([name, value]) => ` -H ${shellQuote(`${name}: ${value}`)}`);
  const data = body === undefined ? "" : ` \\\n  -H 'content-type: application/json' -d ${shellQuote(JSON.stringify(body))}`;
  return `curl -X ${method} -H "authorization: Bearer $REMPART_TOKEN"${named.join("")} "$REMPART_SERVER${path}"${data}${file ? ` -T ${shellQuote(file)}` : ""}`;
}

/** Converts a field name to a Terraform attribute: `sizeGB` to `size_gb`, `vCPU` to `vcpu`, `publicIpRefs` to `public_ip_refs`. */
const attribute = (member: string) => member.replace(/(?<=..)(?<![A-Z])(?=[A-Z])/g, "_").toLowerCase();

/** Fields whose keys are user-defined and must not be converted. */
const MAPS = ["labels", "annotations", "extensions", "memberLabels"];

function value(json: unknown, indent: string, isMap = false): string {
  if (Array.isArray(json)) return `[${json.map((item) => value(item, indent)).join(", ")}]`;
  if (typeof json === "string") return JSON.stringify(json).replace(/([$%])\{/g, "$1$1{");
  if (typeof json !== "object" || json === null) return String(json);
  if (!isMap && "resource" in json) return value(json.resource, indent);
  const inner = `${indent}  `;
  const members = Object.entries(json).filter(([, member]) => member !== undefined);
  const key = (name: string) => (isMap ? value(name, inner) : attribute(name));
  return `{\n${members.map(([name, member]) => `${inner}${key(name)} = ${value(member, inner, MAPS.includes(name))}\n`).join("")}${indent}}`;
}

/** Returns a Terraform resource block. */
export function terraform(kind: string, ref: string, body: Body): string {
  const name = ref.slice(ref.lastIndexOf("/") + 1);
  const scope = [...ref.matchAll(/(tenant|workspace|network)s\/([^/]+)\//g)].map(([, kind, name]) => ({ [kind!]: name }));
  const { labels, annotations, extensions, spec } = body;
  const members = Object.assign({}, ...scope, { name, labels, annotations, extensions }, spec) as object;
  return `resource "rempart_${kind}" "${label(name)}" ${value(members, "")}`;
}

/** Converts a name to a Terraform label, which cannot start with a digit or contain dots. */
const label = (name: string) => name.replaceAll(".", "-").replace(/^(?=\d)/, "_");

const typeOf = (kind: string) => kind.replace("routing-", "route-").replaceAll("-", "_");

export const terraformDestroy = (...all: { kind: string; name: string }[]) =>
  command("terraform", "destroy", ...all.map(({ kind, name }) => `-target=rempart_${typeOf(kind)}.${label(name)}`));

/** Returns the commands that delete these resources of a workspace in order. */
export const deleteCommands = (...refs: string[]): Omit<Snippets, "requests"> => ({
  rempart: refs
    .map(metadataOf)
    .map((metadata) => cliIn(metadata, "delete", metadata.kind, metadata.name))
    .join("\n"),
  terraform: terraformDestroy(...refs.map(metadataOf)),
});

/** Returns Terraform blocks chained by `depends_on`. References are plain paths, from which Terraform cannot infer an order. */
const terraformInOrder = (all: readonly ResourceWrite[]) =>
  all
    .map(({ ref, body }, at) => {
      const before = all[at - 1]?.ref;
      const block = terraform(typeOf(metadataOf(ref).kind), ref, body);
      if (!before) return block;
      return `${block.slice(0, -1)}  depends_on = [rempart_${typeOf(metadataOf(before).kind)}.${label(nameOf(before))}]\n}`;
    })
    .join("\n\n");

/** Returns the snippets that create these resources in order. */
export const createSnippets = (...all: ResourceWrite[]): Required<Snippets> => ({
  rempart: all.map(({ ref, body }) => applyCommand(metadataOf(ref).kind, ref, body)).join("\n"),
  requests: all.map(({ ref, body }) => createRequest(ref, body)),
  terraform: terraformInOrder(all),
});

/** Returns the snippets that replace a resource. */
export const writeSnippets = (kind: string, ref: string, body: Body): Required<Snippets> => ({
  rempart: applyCommand(kind, ref, body),
  requests: [{ method: "PUT", path: apiPath(ref), body }],
  terraform: terraform(typeOf(kind), ref, body),
});

export function CopyButton({ text }: { text: string }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(text);
    setCopied(true);
    setTimeout(() => setCopied(false), 2000);
  };
  // The clipboard API is only available over TLS.
  if (!navigator.clipboard) return null;
  return (
    <button type="button" class="quiet" onClick={copy}>
      {copied ? t.copied : t.copy}
    </button>
  );
}

/** Shows snippets in tabs. `of` names the action if its button is elsewhere on the page. */
export function Commands({ snippets, of }: { snippets: Snippets; of?: string }) {
  const shown: [string, string | undefined][] = [
    ["rempart", snippets.rempart],
    ["curl", snippets.requests.map(curl).join("\n\n")],
    ["Terraform", snippets.terraform],
  ];
  const available = shown.filter((form): form is [string, string] => Boolean(form[1]));
  const [chosen, choose] = useState(available[0]?.[0]);
  const text = (available.find(([name]) => name === chosen) ?? available[0])?.[1] ?? "";
  return (
    <CodeDisclosure summary={of ? `${of} · ${t.showSnippets}` : t.showSnippets} text={text} hint={chosen !== "curl" && <LoginHint />}>
      {available.map(([name]) => (
        <button key={name} type="button" class="tab" aria-pressed={name === chosen} onClick={() => choose(name)}>
          {name}
        </button>
      ))}
    </CodeDisclosure>
  );
}

interface DisclosureProps {
  summary: string;
  text: string;
  /** What to do before running the code. */
  hint?: ComponentChildren;
  children?: ComponentChildren;
}

/** A collapsible code block with a copy button. The children are shown next to that button. */
export function CodeDisclosure({ summary, text, hint, children }: DisclosureProps) {
  return (
    <details class="commands">
      <summary>{summary}</summary>
      <div class="row">
        {children}
        <span class="end">
          <CopyButton text={text} />
        </span>
      </div>
      {hint}
      <pre tabIndex={0}>
        <code>{text}</code>
      </pre>
    </details>
  );
}
