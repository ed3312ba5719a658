// The forms of a budget, and the amounts and the meter on its derived pages.

import { withSpec } from "../../api/change";
import { collection, type Scope } from "../../api/path";
import type { Budget } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { useNames } from "../../components/choices";
import { command, flag } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { asText } from "../../components/draft";
import { Checkbox, NameField, NumberField, Select, useForm } from "../../components/field";
import { money } from "../../components/format";
import { Meter } from "../../components/meter";
import { dialog } from "../../components/opening";
import { withCommonText } from "../../locales";
import { en, fr } from "../../locales/budgets";
import { usePrices } from "../price";

const t = withCommonText({ en, fr });

const BLANK = { name: "", amount: "", currency: "", workspace: "", percent: "80", enforced: false };

export const BUDGET_CELLS = {
  RATE: ({ spec, status }: Budget) => money(status.monthlyRate, spec.currency),
  AMOUNT: ({ spec }: Budget) => money(spec.amount, spec.currency),
};

export const CreateBudget = dialog(({ scope: { tenant } }: { scope: Scope }) => {
  const { form, set, bind, tick } = useForm(BLANK);
  const prices = usePrices();
  const currencies = [...new Set(prices?.map((price) => price.currency))];
  const workspaces = useNames(collection("workspaces", { tenant }));
  const { amount, workspace, percent, enforced } = form;
  const [name, currency] = [form.name || "monthly", form.currency || (currencies[0] ?? "EUR")];
  const spec = { amount: Number(amount), currency, ...(workspace && { forWorkspace: workspace }), ...(enforced && { enforced }), warnAtPercent: Number(percent) };
  const flags = [flag("--amount", amount), flag("--currency", currency), flag("--for-workspace", workspace), flag("--warn-at", percent)];
  return (
    <CreateButton
      label={t.createBudget}
      kind="main"
      resource={{ ref: `${collection("budgets", { tenant })}/${name}`, body: { spec } }}
      read={(name, { amount = "", currency, forWorkspace, enforced, warnAtPercent = BLANK.percent }) => {
        const texts = { amount: String(amount), currency: asText(currency), workspace: asText(forWorkspace), percent: String(warnAtPercent) };
        set({ name, ...texts, enforced: enforced === true });
      }}
      rempart={command("rempart", "budget", "set", name, "-t", tenant, ...flags, enforced && "--enforce")}
    >
      <NameField {...bind("name")} placeholder="monthly" />
      <NumberField {...bind("amount")} label={t.monthlyAmount} required min={0} max={1e9} />
      <Select {...bind("currency")} label={t.headings.CURRENCY} value={currency} options={[...new Set([...currencies, currency])]} />
      <Select {...bind("workspace")} label={t.appliesTo} empty={t.wholeTenant} options={workspaces} />
      <NumberField {...bind("percent")} label={t.warnAt} required max={100} />
      <Checkbox {...tick("enforced")} label={t.enforce} hint={t.enforceHint} />
      {prices?.length === 0 && <p class="note">{t.noPrices}</p>}
    </CreateButton>
  );
});

const EditBudget = dialog(({ view }: { view: Budget }) => {
  const stored = { amount: String(view.spec.amount), percent: String(view.spec.warnAtPercent ?? BLANK.percent), enforced: view.spec.enforced === true };
  const { form, bind, tick } = useForm(stored);
  return (
    <EditButton
      view={view}
      label={t.edit}
      title={t.labelled(t.edit, view.metadata.name)}
      edit={(latest) => withSpec(latest, { amount: Number(form.amount), warnAtPercent: Number(form.percent), enforced: form.enforced })}
    >
      <NumberField {...bind("amount")} label={t.monthlyAmount} required min={0} max={1e9} />
      <NumberField {...bind("percent")} label={t.warnAt} required max={100} />
      <Checkbox {...tick("enforced")} label={t.enforce} hint={t.enforceHint} />
    </EditButton>
  );
});

export function BudgetPanels({ view, scope }: { view: Budget; scope: Scope }) {
  const { spec, status } = view;
  return (
    <>
      <div class="meters">
        <Meter label={t.headings.RATE} used={Number(status.monthlyRate)} limit={spec.amount} show={(amount) => money(amount, spec.currency)} />
      </div>
      <div class="row">
        <EditBudget view={view} />
        <a class="plain" href={`/t/${scope.tenant}/costs`}>
          {t.seeCosts}
        </a>
      </div>
    </>
  );
}
