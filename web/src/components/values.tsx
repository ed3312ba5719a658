// The ways in which facts and table cells present a value.

import type { MessageId } from "rempart-api";
import { ApiMessage } from "../messages";
import { CopyButton } from "./commands";
import { ago, dateTime } from "./format";

export function RelativeTime({ at }: { at: string | undefined }) {
  if (!at) return <>–</>;
  return (
    <time dateTime={at} title={dateTime(at)}>
      {ago(at)}
    </time>
  );
}

/** A value on a row of its own, with a button that copies it. */
export const CopyRow = ({ text }: { text: string }) => (
  <span class="row">
    <code>{text}</code>
    <CopyButton text={text} />
  </span>
);

export const Chips = ({ texts }: { texts: readonly string[] }) =>
  texts.map((text) => (
    <code key={text} class="chip">
      {text}
    </code>
  ));

/** A message of the API, below the state that it explains. */
export const MessageCaption = ({ text, id }: { text: string | undefined; id?: MessageId | undefined }) => (
  <small class="caption">
    <ApiMessage id={id}>{text}</ApiMessage>
  </small>
);
