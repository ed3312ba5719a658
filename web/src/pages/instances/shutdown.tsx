// The note of every dialog that shuts a guest down.

import type { Instance } from "../../api/resource";
import { t } from "../../locales";
import { isWindows } from "./hardware";

/** Says when a guest that does not shut down is powered off. Renders nothing for a stopped instance. */
export const ShutdownHint = ({ view }: { view: Instance }) =>
  view.status?.powerState === "on" ? <p>{isWindows(view) ? t.shutdownHints.windows : t.shutdownHints.other}</p> : null;
