// Converts resources to and from YAML in the format of `rempart apply`, keeping the line number of each field.

import {
  LineCounter,
  isMap,
  isScalar,
  isSeq,
  parseAllDocuments,
  stringify,
  visit,
  type Document,
  type Node,
  type Pair,
} from "yaml";
import { bodyOf } from "../api/change";
import type { Body, Manifest, Resource } from "../api/resource";
import { t } from "../locales";

/** Serialises a value, quoting strings that YAML 1.1 parsers would read as booleans or numbers. */
export const serialise = (value: unknown) => stringify(value, { lineWidth: 0, compat: "yaml-1.1", aliasDuplicateObjects: false });

/** Serialises a resource's identity and writable fields. */
export function toYaml(view: Resource): string {
  const { kind, name, tenant, workspace, network } = view.metadata;
  return serialise({ metadata: { kind, name, tenant, workspace, network }, ...bodyOf(view) });
}

/** Returns a minimal document. The API reports missing fields, which are then shown at their line. */
export const blankYaml = (name: string) => `metadata:\n  name: ${name}\nspec:\n  `;

/** Serialises a resource with all its fields. */
export function fullYaml(view: Resource): string {
  // The secret key of an S3 account appears only in its client settings, which the user has to ask for.
  const { secretKey, ...status }: Record<string, unknown> = { ...view.status };
  return serialise(secretKey ? { ...view, status } : view);
}

/** An error at a specific line. */
export class LineError extends Error {
  constructor(
    readonly line: number,
    message: string,
  ) {
    super(message);
  }
}

export interface ParsedManifest {
  body: Body;
  /** Returns the line of the field at a JSON Pointer, or that of its closest ancestor if it is missing. */
  lineOf: (pointer: string) => number;
}

/** The accepted top-level keys. They include `status`, so that a complete API response can be pasted. */
const TOP = ["metadata", "labels", "annotations", "extensions", "spec", "status"];

const METADATA = [
  "apiVersion",
  "createdAt",
  "deletedAt",
  "kind",
  "lastModifiedAt",
  "name",
  "network",
  "provider",
  "ref",
  "region",
  "resource",
  "resourceVersion",
  "tenant",
  "verb",
  "workspace",
];

/** Parses a text that must hold one document. */
function parse(text: string, ifNotAMap: string) {
  const lines = new LineCounter();
  // Skip the empty documents produced by a leading or trailing `---`.
  const [first, second] = [...parseAllDocuments(text, { lineCounter: lines, prettyErrors: false })]
    .filter((item) => item.errors.length || !isScalar(item.contents) || item.contents.value !== null)
    .map((item) => read(item, lines, ifNotAMap));
  if (!first) throw new LineError(1, ifNotAMap);
  if (second) throw new LineError(second.lineOf(""), t.yaml.unexpectedResource);
  return first;
}

export function fromYaml(text: string): ParsedManifest {
  const { value, lineOf } = parse(text, t.yaml.notAManifest);
  const body = value as Manifest;
  const unknownKey = Object.keys(body).find((member) => !TOP.includes(member));
  if (unknownKey) throw new LineError(lineOf(`/${unknownKey}`), `${unknownKey} ${t.unknownField(undefined)}`);
  const inner = Object.keys(body.metadata ?? {}).find((member) => !METADATA.includes(member));
  if (inner)
    throw new LineError(
      lineOf(`/metadata/${inner}`),
      `${inner} ${TOP.includes(inner) ? t.yaml.insideMetadata : t.unknownField(undefined)}`,
    );
  return { body, lineOf };
}

/** Parses a workflow's request body. The server validates its fields. */
export const requestFromYaml = (text: string) => parse(text, t.yaml.syntax).value;

/** Validates a name, because it becomes part of a request path. */
const isName = (name: unknown) => typeof name === "string" && /^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$/.test(name);

/** Parses a form's resource. Its kind and scope must match `own`; its name may differ. */
export function manifestFromYaml(text: string, own: Manifest["metadata"]): Manifest {
  const { body, lineOf } = fromYaml(text);
  const { metadata, spec } = body as Partial<Manifest>;
  if (metadata?.kind !== own.kind) throw new LineError(lineOf("/metadata/kind"), t.yaml.unexpectedResource);
  const moved = (["tenant", "workspace"] as const).find((part) => (metadata[part] ?? own[part]) !== own[part]);
  if (moved) throw new LineError(lineOf(`/metadata/${moved}`), t.yaml.wrongScope);
  if (!isName(metadata.name)) throw new LineError(lineOf("/metadata/name"), t.yaml.invalidName);
  return { metadata: { ...own, name: metadata.name }, ...bodyOf({ ...body, spec: spec ?? {} }) };
}

function read(document: Document.Parsed, lines: LineCounter, ifNotAMap: string) {
  const [parseError] = document.errors;
  if (parseError) throw new LineError(lines.linePos(parseError.pos[0]).line, t.yamlErrors[parseError.code] ?? t.yaml.syntax);
  const start = document.contents?.range[0] ?? 0;
  if (!isMap(document.contents)) throw new LineError(lines.linePos(start).line, ifNotAMap);
  const lineOf = (pointer: string) => {
    let at = start;
    let node: Node | null | undefined = document.contents;
    for (const part of pointer.split("/").slice(1)) {
      const name = part.replaceAll("~1", "/").replaceAll("~0", "~");
      if (isMap<Node, Node | null>(node)) {
        const pair: Pair<Node, Node | null> | undefined = node.items.find(({ key }) => String(key) === name);
        if (!pair) break;
        [at, node] = [pair.key.range?.[0] ?? at, pair.value];
      } else if (isSeq<Node>(node) && node.items[Number(name)]) {
        node = node.items[Number(name)];
        at = node?.range?.[0] ?? at;
      } else break;
    }
    return lines.linePos(at).line;
  };
  visit(document, {
    Alias(_, alias) {
      if (!alias.resolve(document)) throw new LineError(lines.linePos(alias.range?.[0] ?? start).line, t.yaml.undefinedAlias);
    },
  });
  return { value: document.toJS() as object, lineOf };
}
