// The operator's decision on a month that is held.

import { useState } from "preact/hooks";
import type { Treatment } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { command } from "../../components/commands";
import { dialog } from "../../components/opening";
import { t } from "../../locales/costs";
import { BILLING } from "../price";
import { monthName } from "./months";

const TREATMENTS: readonly Treatment[] = ["charge", "waive"];

export const CloseMonth = dialog(({ month, onDone }: { month: string; onDone: () => void }) => {
  // The decision is final, so it has no default.
  const [chosen, setChosen] = useState<Treatment>();
  const unobserved = chosen ?? TREATMENTS.join("|");
  return (
    <RequestButton
      label={t.closeMonth}
      kind="main"
      title={t.closeMonthTitle(monthName(month))}
      danger
      typed={month}
      isSilent
      disabledReason={chosen ? undefined : t.chooseTreatment}
      request={{ method: "POST", path: `${BILLING}/statements/${month}/close`, body: { unobserved } }}
      rempart={command("rempart", "statement", "close", month, "--unobserved", unobserved)}
      onDone={onDone}
    >
      <fieldset class="fields treatment">
        <legend>{t.treatment}</legend>
        {TREATMENTS.map((treatment) => (
          <label key={treatment} class="check">
            <input type="radio" name="treatment" checked={treatment === chosen} onChange={() => setChosen(treatment)} />
            <span>{t.treatments[treatment]}</span>
            <small>{t.treatmentHints[treatment]}</small>
          </label>
        ))}
      </fieldset>
      <p class="notice busy">{t.closeMonthWarning}</p>
    </RequestButton>
  );
});
