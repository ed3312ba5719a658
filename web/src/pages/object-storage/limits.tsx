// The forms that create an S3 account and change its limits, and the cells of the derived list.

import { useState } from "preact/hooks";
import { withSpec } from "../../api/change";
import { collection, type Scope } from "../../api/path";
import type { ObjectStorageAccount } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { cliIn, flag } from "../../components/commands";
import { CreateButton } from "../../components/create-button";
import { asText } from "../../components/draft";
import { NameField, NumberField, bindingsOf, type Binding } from "../../components/field";
import { byteSize } from "../../components/format";
import { dialog } from "../../components/opening";
import { pageUrl } from "../../components/page-link";
import { navigate } from "../../components/router";
import { objectStoragePrice, rate, usePrices } from "../price";
import { RemainingQuota } from "../quota";
import { accountCommand, t } from "./account";

/** The API's default for both limits. */
const DEFAULT_LIMIT = 100;

type Limits = Record<"quotaGB" | "maxBuckets", string>;

const formOf = ({ quotaGB = DEFAULT_LIMIT, maxBuckets = DEFAULT_LIMIT }: Record<string, unknown>): Limits => ({
  quotaGB: asText(quotaGB),
  maxBuckets: asText(maxBuckets),
});
const specOf = ({ quotaGB, maxBuckets }: Limits) => ({ quotaGB: Number(quotaGB), maxBuckets: Number(maxBuckets) });
const flagsOf = ({ quotaGB, maxBuckets }: Limits) => [flag("--quota", quotaGB), flag("--max-buckets", maxBuckets)];

export const ACCOUNT_CELLS = {
  USED: ({ status: { usage } }: ObjectStorageAccount) => (usage ? byteSize(usage.bytes) : "–"),
};

/** `heldGB` is the part of the tenant's quota that the account already has. */
function LimitFields({ tenant, heldGB = 0, value, onValue }: Binding<Limits> & { tenant: string; heldGB?: number }) {
  const { bind } = bindingsOf(value, onValue);
  const price = rate(objectStoragePrice(usePrices()), "gigabyte");
  return (
    <>
      <NumberField {...bind("quotaGB")} label={t.quota} hint={`${t.quotaHint} ${price ? t.priceHint(price) : ""}`} required max={1e6} />
      <NumberField {...bind("maxBuckets")} label={t.maxBuckets} required max={1000} />
      <RemainingQuota tenant={tenant} wanted={{ objectStorageGB: Math.max(0, Number(value.quotaGB) - heldGB) }} />
    </>
  );
}

export const CreateAccount = dialog(({ scope }: { scope: Scope }) => {
  const [typedName, setName] = useState("");
  const [limits, setLimits] = useState(formOf({}));
  const name = typedName || "assets";
  return (
    <CreateButton
      label={t.createAccount}
      kind="main"
      resource={{ ref: `${collection("accounts", scope)}/${name}`, body: { spec: specOf(limits) } }}
      read={(name, spec) => (setName(name), setLimits(formOf(spec)))}
      rempart={cliIn(scope, "s3", "create", name, ...flagsOf(limits))}
      onCreated={(ref) => navigate(pageUrl(ref))}
    >
      <NameField value={typedName} onValue={setName} placeholder="assets" />
      <LimitFields tenant={scope.tenant} value={limits} onValue={setLimits} />
    </CreateButton>
  );
});

export const EditLimits = dialog(({ view, scope }: { view: ObjectStorageAccount; scope: Scope }) => {
  const stored = formOf(view.spec);
  const [limits, setLimits] = useState(stored);
  return (
    <EditButton
      view={view}
      label={t.editLimits}
      title={t.labelled(t.editLimits, view.metadata.name)}
      rempart={accountCommand(view, "set", ...flagsOf(limits))}
      edit={(latest) => withSpec(latest, specOf(limits))}
    >
      <LimitFields tenant={scope.tenant} heldGB={Number(stored.quotaGB)} value={limits} onValue={setLimits} />
    </EditButton>
  );
});
