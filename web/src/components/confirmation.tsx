// The short message that confirms an action. Its text follows from the request, so no form has to provide one.

import { useEffect, useState } from "preact/hooks";
import { CREATION_WORKFLOWS } from "rempart-api";
import type { Request } from "../api/call";
import { t } from "../locales";
import { describeRef } from "../messages/present";

const SHOWN_MS = 6000;

type Verb = keyof typeof t.confirmations;

function describe({ method, path, headers, body }: Request): string {
  const [address = ""] = path.replace("/providers/", "").split("?");
  if (method !== "POST") {
    const verb = method === "DELETE" ? "delete" : headers?.["if-none-match"] ? "create" : "save";
    return t.confirmations[verb](describeRef(address));
  }
  // The path of an action or a workflow is a ref and one more segment.
  const segments = address.split("/");
  const action = segments.pop()!;
  if (segments.length < 4) return t.requestAccepted;
  // `configure` creates or changes, as its body says. So does `serve`, which has an API key only for a new endpoint.
  const { create, apiKey } = (body ?? {}) as { create?: boolean; apiKey?: unknown };
  const verb = create || apiKey || CREATION_WORKFLOWS.includes(action) ? "create" : (action as Verb);
  const wording = t.confirmations[verb] ?? t.confirmations.change;
  return wording(describeRef(segments.join("/")));
}

let show: (text: string) => void = () => {};

/** Tells the user that the server has accepted `request`. */
export const confirmRequest = (request: Request) => show(describe(request));

/** Confirms an action whose request names no resource. */
export const showConfirmation = (text: string) => show(text);

/** The place of the confirmations. It always exists, because screen readers announce only changes to an existing status. */
export function Confirmation() {
  // An object, so that the same text again restarts the timer.
  const [current, setCurrent] = useState<{ text: string }>();
  useEffect(() => {
    show = (text) => setCurrent({ text });
    const timer = setTimeout(() => setCurrent(undefined), SHOWN_MS);
    return () => clearTimeout(timer);
  }, [current]);
  return (
    <div class="confirmation" role="status">
      {current && <p>{current.text}</p>}
    </div>
  );
}
