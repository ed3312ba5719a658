// The server's warnings about a change that has not been made yet.

import { useState } from "preact/hooks";
import type { Request } from "../api/call";
import { warningsOf } from "../api/dry-run";
import { ApiMessage } from "../messages";

export const Warnings = ({ warnings }: { warnings: readonly string[] | undefined }) =>
  warnings?.length ? (
    <div class="notice busy warnings" role="status">
      <ul class="plain">
        {warnings.map((warning) => (
          <li key={warning}>
            <ApiMessage>{warning}</ApiMessage>
          </li>
        ))}
      </ul>
    </div>
  ) : null;

/** Holds back requests until the user has seen their warnings. Those that are not `known` already end when `input` changes. */
export function useWriteWarnings(input: string | undefined, known: readonly string[] = []) {
  const [shown, setShown] = useState<{ input: string | undefined; warnings: string[] }>();
  const warnings = shown && shown.input === input ? shown.warnings : [];
  /** Makes a dry run, and returns whether all its warnings were already shown. If not, it shows them. */
  const mayWrite = async (requests: readonly Request[]) => {
    const latest = (await warningsOf(requests)).filter((warning) => !known.includes(warning));
    const isConfirmed = latest.every((warning) => warnings.includes(warning));
    setShown(isConfirmed ? undefined : { input, warnings: latest });
    return isConfirmed;
  };
  return { warnings, mayWrite };
}
