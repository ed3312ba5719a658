// The serial console of an instance. Guest output is treated as plain text: it cannot open links or set the title.

import "../routes"; // Keeps the first page in one chunk.
import { FitAddon } from "@xterm/addon-fit";
import { Terminal as Xterm } from "@xterm/xterm";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Params } from "../../components/router";
import { errorMessage } from "../../components/dialog";
import { localiseMessage } from "../../messages";
import { t } from "../../locales";
import { isTransientClose, readSerialLog, isEscapeKey, openConsole } from "./console-socket";
import { ConsoleLayout } from "./console-layout";

export function SerialConsole({ params }: { params: Params }) {
  const { tenant = "", workspace = "", name = "" } = params;
  const viewport = useRef<HTMLDivElement>(null);
  const exitLink = useRef<HTMLAnchorElement>(null);
  const [closeReason, setCloseReason] = useState<string>();
  const [generation, setGeneration] = useState(0);
  useEffect(() => {
    const terminal = new Xterm({
      screenReaderMode: true,
      cursorBlink: true,
      fontSize: 14,
      scrollback: 5000,
      linkHandler: { activate: () => {} },
    });
    const fit = new FitAddon();
    terminal.loadAddon(fit);
    terminal.open(viewport.current!);
    fit.fit();
    terminal.focus();
    const resized = new ResizeObserver(() => fit.fit());
    resized.observe(viewport.current!);
    // In screen reader mode xterm handles only key events, but dictation and on-screen keyboards insert text without them.
    let byKey = false;
    terminal.textarea?.addEventListener("blur", () => (byKey = false));
    terminal.textarea?.addEventListener("beforeinput", ({ inputType, data }) => {
      if (!byKey && inputType === "insertText" && data) terminal.input(data.replaceAll("\n", "\r"));
    });
    terminal.attachCustomKeyEventHandler((event) => {
      byKey = event.type !== "keyup";
      if (isEscapeKey(event) && event.type === "keydown") exitLink.current?.focus();
      return !isEscapeKey(event);
    });
    let socket: WebSocket | undefined;
    let closed = false;
    let attempts = 0;
    // A connection starts by replaying earlier output, with no marker at its end. Replies to terminal queries in that output (such as
    // the cursor position) would be typed into the current program. Treat output as replayed until the user has seen some and typed.
    let stage: "opened" | "shown" | "typed" = "opened";
    let replayedChunks = 0;
    const show = (bytes: Uint8Array) => {
      if (stage === "typed") return terminal.write(bytes);
      stage = "shown";
      replayedChunks++;
      terminal.write(bytes, () => replayedChunks--);
    };
    const connect = async () => {
      socket = await openConsole("serial", { tenant, workspace }, name);
      if (closed) return socket.close();
      socket.onopen = () => ((attempts = 0), (stage = "opened"));
      socket.onmessage = ({ data }) => show(new Uint8Array(data as ArrayBuffer));
      socket.onclose = ({ code, reason }) => {
        if (closed) return;
        if (isTransientClose(code) && attempts < 8) setTimeout(() => void connect().catch(failed), 300 * 2 ** attempts++);
        else void localiseMessage(reason).then((message) => setCloseReason(message || t.consoleClosed));
      };
    };
    const failed = async (error: unknown) => {
      // The serial log is still available while the instance is stopped.
      const log = await readSerialLog({ tenant, workspace }, name).catch(() => "");
      if (closed) return;
      terminal.write(log.replaceAll(/\r?\n/g, "\r\n"));
      setCloseReason(errorMessage(error));
    };
    const sent = (bytes: Uint8Array) => socket?.readyState === WebSocket.OPEN && socket.send(bytes as Uint8Array<ArrayBuffer>);
    terminal.onData((text) => {
      if (replayedChunks && text.startsWith("\x1b")) return;
      if (stage === "shown") stage = "typed";
      sent(new TextEncoder().encode(text));
    });
    terminal.onBinary((text) => void sent(Uint8Array.from(text, (item) => item.charCodeAt(0))));
    void connect().catch(failed);
    return () => {
      closed = true;
      socket?.close();
      resized.disconnect();
      terminal.dispose();
    };
  }, [generation]);
  return (
    <ConsoleLayout
      scope={{ tenant, workspace }}
      name={name}
      title={t.serialConsole}
      exitLink={exitLink}
      hint={t.escapeKeyHint}
      closeReason={closeReason}
      onReconnect={() => (setCloseReason(undefined), setGeneration(generation + 1))}
    >
      <div class="viewport" ref={viewport} />
    </ConsoleLayout>
  );
}
