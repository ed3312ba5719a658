// Connects to one of an instance's consoles: requests a one-time token, then opens a WebSocket.

import { call } from "../../api/call";
import { collection, type Scope } from "../../api/path";

/** Returns whether a close code is transient, such as a leader change or a lost connection to the host. */
export const isTransientClose = (code: number) => [1006, 1012, 4002, 4003].includes(code);

/** Detects Ctrl-], the escape key of `rempart console`. A console captures all other keys and would otherwise trap the focus. */
export const isEscapeKey = (event: KeyboardEvent) => event.ctrlKey && (event.key === "]" || event.code === "BracketRight");

export const consolePath = (scope: Scope, name: string) =>
  `/providers/${collection("instances", scope).replace("seca.compute", "rempart.console")}/${name}`;

/** Returns the end of the instance's serial log, which is also available while it is stopped. */
export async function readSerialLog(scope: Scope, name: string): Promise<string> {
  const response = await fetch(`${consolePath(scope, name)}/serial/log`);
  return response.ok ? response.text() : "";
}

export async function openConsole(kind: "serial" | "vnc" | "http", scope: Scope, name: string): Promise<WebSocket> {
  const path = `${consolePath(scope, name)}/${kind}`;
  const { token } = await call<{ token: string }>({ method: "POST", path });
  const address = new URL(path, location.href);
  address.protocol = location.protocol === "https:" ? "wss:" : "ws:";
  // Pass the token as a subprotocol, because URLs end up in logs.
  const socket = new WebSocket(address, [kind === "vnc" ? "binary" : "rempart.console.v1", `token.${token}`]);
  socket.binaryType = "arraybuffer";
  return socket;
}
