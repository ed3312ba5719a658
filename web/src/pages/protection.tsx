// Switches the deletion protection of an instance, a volume or a public IP.

import { useState } from "preact/hooks";
import { bodyOf } from "../api/change";
import { DELETION_PROTECTION, isProtected } from "../api/protection";
import type { Instance, PublicIp, Volume } from "../api/resource";
import { ChangeButton } from "../components/action-buttons";
import { cliIn } from "../components/commands";
import { t } from "../locales/tenant";

type Protectable = Instance | Volume | PublicIp;

export function ProtectionButton({ view }: { view: Protectable }) {
  const { name, kind, deletedAt } = view.metadata;
  const opposite = isProtected(view) ? "off" : "on";
  // Fixed on opening, so that a concurrent change does not reverse the meaning of the dialog.
  const [wanted, setWanted] = useState<"on" | "off">(opposite);
  const edit = (now: Protectable) =>
    bodyOf<unknown>({ ...now, extensions: { ...now.extensions, [DELETION_PROTECTION]: wanted } });
  return (
    <ChangeButton
      view={view}
      label={t.protectionActions[opposite]}
      kind="quiet"
      blocked={deletedAt ? t.errors.deleting : false}
      title={t.protectionTitles[wanted](name)}
      confirm={t.protectionActions[wanted]}
      onOpen={() => setWanted(opposite)}
      edit={edit}
      rempart={cliIn(view.metadata, wanted === "on" ? "protect" : "unprotect", kind, name)}
    >
      <p>{t.protectionHint}</p>
    </ChangeButton>
  );
}
