// Builds trace requests for a connection between instances, load balancers and addresses.

import { collection, explainPath, type Scope } from "../../api/path";
import { cliIn, type Snippets } from "../../components/commands";

export interface Connection {
  from: string;
  to: string;
  protocol: string;
  port: string;
}

/** The address that represents any external peer. */
export const ANY_ADDRESS = "0.0.0.0";

/** Returns the name that stands for an instance or an address in a path. Names have no colons. */
function nameInPath(target: string): string {
  if (!target.includes(":")) return encodeURIComponent(target);
  const [head = [], tail = []] = target.split("::").map((part) => part.split(":").filter(Boolean));
  const zeros = Array<string>(Math.max(0, 8 - head.length - tail.length)).fill("0");
  return encodeURIComponent([...head, ...zeros, ...tail].join("-").toLowerCase());
}

export function tracePath(scope: Scope, { from, to, protocol, port }: Connection): string {
  // A CIDR block counts as an address, so that the server says what is wrong with it.
  const inbound = /^[\d.]+(\/|\.\d+$)|:/.test(from);
  const query = new URLSearchParams({
    ...(inbound ? { to: from, inbound: "true" } : { to }),
    protocol,
    ...(protocol !== "icmp" && port && { port }),
  });
  return `${explainPath(`${collection("instances", scope)}/${nameInPath(inbound ? to : from)}`)}?${query}`;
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
