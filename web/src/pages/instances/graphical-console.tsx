// The graphical (VNC) console of an instance. It connects by itself whenever the instance starts.

import "../routes"; // Keeps the first page in one chunk.
import RFB from "@novnc/novnc";
import { useEffect, useRef, useState } from "preact/hooks";
import { collection } from "../../api/path";
import type { Instance } from "../../api/resource";
import { useResource } from "../../api/watch";
import { errorMessage } from "../../components/dialog";
import { Button } from "../../components/button";
import type { Params } from "../../components/router";
import { Explanation, stateOf } from "../../components/state";
import { Warnings } from "../../components/warnings";
import { localiseMessage } from "../../messages";
import { t } from "../../locales/tenant";
import { CdButtons, hasDriverDrive } from "./cd";
import { ConsoleLayout } from "./console-layout";
import { isEscapeKey, openConsole } from "./console-socket";
import { launchNotes } from "./launch";

export function GraphicalConsole({ params }: { params: Params }) {
  const { tenant = "", workspace = "", name = "" } = params;
  const viewport = useRef<HTMLDivElement>(null);
  const exitLink = useRef<HTMLAnchorElement>(null);
  const viewer = useRef<RFB | undefined>(undefined);
  const [closeReason, setCloseReason] = useState<string>();
  const [attempt, setAttempt] = useState(0);
  const ref = `${collection("instances", { tenant, workspace })}/${name}`;
  const { view, gone, problem } = useResource<Instance>(ref);
  const isOff = view?.status?.powerState !== "on";
  // A stopped or missing instance is not awaited, so that the server's refusal is shown.
  const isWaiting = view ? isOff && stateOf(view).tone === "busy" : !gone && !problem;
  useEffect(() => {
    setCloseReason(undefined);
    if (isWaiting) return;
    let closed = false;
    const connect = async () => {
      const socket = await openConsole("vnc", { tenant, workspace }, name);
      if (closed) return socket.close();
      socket.addEventListener(
        "close",
        ({ reason }) => closed || void localiseMessage(reason).then((message) => setCloseReason(message || t.consoleClosed)),
      );
      const shown = new RFB(viewport.current!, socket);
      shown.scaleViewport = true;
      shown.background = "transparent";
      shown.addEventListener("connect", () => shown.focus());
      viewer.current = shown;
    };
    const pressed = (event: KeyboardEvent) => {
      if (!isEscapeKey(event)) return;
      event.stopPropagation();
      exitLink.current?.focus();
    };
    const here = viewport.current!;
    here.addEventListener("keydown", pressed, true);
    void connect().catch((error: unknown) => closed || setCloseReason(errorMessage(error)));
    return () => {
      closed = true;
      here.removeEventListener("keydown", pressed, true);
      viewer.current?.disconnect();
      viewer.current = undefined;
    };
  }, [attempt, isWaiting, view?.status?.powerStateSince]);
  const tools = (
    <>
      {view && <CdButtons view={view} />}
      {view && hasDriverDrive(view) && <CdButtons view={view} drivers />}
      <Button onClick={() => viewer.current?.sendCtrlAltDel()}>Ctrl Alt Del</Button>
      <Button onClick={() => void viewport.current?.requestFullscreen()}>{t.fullScreen}</Button>
    </>
  );
  const notices = view && (
    <>
      <Warnings warnings={launchNotes.get(ref)?.warnings} />
      {isWaiting && <p role="status">{t.screenAfterStart}</p>}
      {isOff && <Explanation view={view} />}
    </>
  );
  return (
    <ConsoleLayout
      scope={{ tenant, workspace }}
      name={name}
      title={t.graphicalConsole}
      exitLink={exitLink}
      hint={t.escapeKeyHint}
      tools={tools}
      notices={notices}
      closeReason={closeReason}
      onReconnect={() => setAttempt(attempt + 1)}
    >
      <div class="viewport" ref={viewport} />
    </ConsoleLayout>
  );
}
