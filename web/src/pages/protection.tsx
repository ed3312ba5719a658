// Switches the deletion protection of an instance, a volume or a public IP.

import { bodyOf } from "../api/change";
import { DELETION_PROTECTION, isProtected } from "../api/protection";
import type { Instance, PublicIp, Volume } from "../api/resource";
import { ChangeButton } from "../components/action-buttons";
import { cliIn } from "../components/commands";
import { t } from "../locales/tenant";

type Protectable = Instance | Volume | PublicIp;

export function ProtectionButton({ view }: { view: Protectable }) {
  const { name, kind } = view.metadata;
  const wanted = isProtected(view) ? "off" : "on";
  const edit = (now: Protectable) =>
    bodyOf<unknown>({ ...now, extensions: { ...now.extensions, [DELETION_PROTECTION]: wanted } });
  return (
    <ChangeButton
      view={view}
      label={t.protectionActions[wanted]}
      kind="quiet"
      title={t.protectionTitles[wanted](name)}
      edit={edit}
      rempart={cliIn(view.metadata, wanted === "on" ? "protect" : "unprotect", kind, name)}
    >
      <p>{t.protectionHint}</p>
    </ChangeButton>
  );
}
