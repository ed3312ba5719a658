// Shows and edits the prices in the catalogue.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import type { AnySku } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { actionsColumn } from "../../components/columns";
import { TextField } from "../../components/field";
import type { Column } from "../../components/listing";
import { Badge } from "../../components/state";
import { t } from "../../locales/region";
import { PRICE_KEYS, priceOf, rate, type Unit } from "../price";

export const priceColumns = (unit: Unit): Column<AnySku>[] => [
  {
    title: t.price,
    cell: (view) => rate(view, unit) ?? (view.annotations?.[PRICE_KEYS[unit]] ? <Badge tone="bad">{t.invalidPrice}</Badge> : "–"),
    number: true,
  },
  actionsColumn((view) => (
    <div class="row end">
      <SetPrice view={view} unit={unit} />
    </div>
  )),
];

function SetPrice({ view, unit }: { view: AnySku; unit: Unit }) {
  const [amount, setAmount] = useState("");
  const [currency, setCurrency] = useState("");
  const begin = () => {
    const price = priceOf(view, unit);
    setAmount(String(price?.amount ?? ""));
    setCurrency(price?.currency ?? "EUR");
  };
  const edit = (now: AnySku) => {
    const annotations = { ...now.annotations };
    if (amount) annotations[PRICE_KEYS[unit]] = `${amount.replace(",", ".")} ${currency.toUpperCase()}`;
    else delete annotations[PRICE_KEYS[unit]];
    return bodyOf({ ...now, annotations });
  };
  return (
    <ChangeButton
      view={view}
      label={t.setPrice}
      kind="quiet"
      title={t.priceOf(view.metadata.name)}
      confirm={t.save}
      onOpen={begin}
      edit={edit}
      terraform=""
    >
      <TextField
        label={t.priceLabels[unit]}
        pattern="\d{1,9}([.,]\d{1,6})?"
        value={amount}
        onValue={setAmount}
        hint={t.priceHint}
      />
      <TextField label={t.currency} required pattern="[A-Za-z]{3}" value={currency} onValue={setCurrency} hint={t.currencyHint} />
    </ChangeButton>
  );
}
