// Builds trace requests for a connection from an instance, or from an external address to an instance.

import { collection, explainPath, type Scope } from "../../api/path";
import { cliIn, type Snippets } from "../../components/commands";

export interface Connection {
  from: string;
  to: string;
  protocol: string;
  port: string;
}

/** The source address that represents any client on the internet. */
export const ANY_ADDRESS = "0.0.0.0";

export function tracePath(scope: Scope, { from, to, protocol, port }: Connection): string {
  const inbound = /^\d+(\.\d+){3}$|:/.test(from);
  const query = new URLSearchParams({
    ...(inbound ? { to: from, inbound: "true" } : { to }),
    protocol,
    ...(protocol !== "icmp" && { port }),
  });
  return `${explainPath(`${collection("instances", scope)}/${inbound ? to : from}`)}?${query}`;
}

export const traceSnippets = (scope: Scope, all: readonly Connection[]): Snippets => ({
  rempart: all
    .map(({ from, to, protocol, port }) => {
      const args = [from, to, protocol !== "icmp" && port, "--protocol", protocol];
      return cliIn(scope, "net", "trace", ...args);
    })
    .join("\n"),
  requests: all.map((item) => ({ method: "GET", path: tracePath(scope, item) })),
});
