// Buttons that start, stop and restart an instance.

import type { Instance } from "../../api/resource";
import { DialogButton, useTask } from "../../components/dialog";
import { Button, ErrorNotice } from "../../components/button";
import { confirmRequest } from "../../components/confirmation";
import { t } from "../../locales";
import { StoppedCost } from "../price";
import { powerSnippets, runPowerAction, powerPermission, powerDisabledReason } from "./actions";
import { ShutdownHint } from "./shutdown";

export function Start({ view }: { view: Instance }) {
  const { busy, problem, run } = useTask();
  return (
    <>
      <Button
        busy={busy}
        requires={powerPermission("start", view)}
        disabledReason={powerDisabledReason("start", view)}
        onClick={() => void run(() => runPowerAction("start", view).then(() => confirmRequest(powerPermission("start", view))))}
      >
        {t.powerActions.start}
      </Button>
      <ErrorNotice>{problem}</ErrorNotice>
    </>
  );
}

/** A stop or restart button. Both interrupt the guest, so they ask for confirmation. */
export function PowerButton({ action, view }: { action: "stop" | "restart"; view: Instance }) {
  const { name } = view.metadata;
  return (
    <DialogButton
      label={t.powerActions[action]}
      blocked={powerDisabledReason(action, view)}
      title={t.powerTitles[action](name)}
      snippets={powerSnippets(action, view)}
      task={() => runPowerAction(action, view)}
    >
      <ShutdownHint view={view} />
      <p>{t.powerHints[action]}</p>
      {action === "stop" && <StoppedCost />}
    </DialogButton>
  );
}
