// Shows and edits the prices in the catalogue.

import { useState } from "preact/hooks";
import { bodyOf } from "../../api/change";
import type { AnySku, Sku } from "../../api/resource";
import { EditButton } from "../../components/action-buttons";
import { actionsColumn } from "../../components/columns";
import { TextField } from "../../components/field";
import type { Column } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Badge } from "../../components/state";
import { t } from "../../locales/region";
import { PRICE_KEYS, SKU_ITEMS, annotatedPrice, gpuPrice, priceOf, rate, type Prices, type Unit } from "../price";

export function priceColumns(unit: Unit, prices: Prices): Column<AnySku>[] {
  const inEffect = ({ metadata }: AnySku) => prices?.find(({ item, variant }) => item === SKU_ITEMS[unit] && variant === metadata.name);
  /** Returns the name of the price list if it overrides the SKU's annotation. */
  const overriddenBy = (view: AnySku) => (inEffect(view)?.namesVariant && inEffect(view)?.priceList) || undefined;
  const cell = (view: AnySku) => {
    const isInvalid = Boolean(view.annotations?.[PRICE_KEYS[unit]]) && !annotatedPrice(view, unit);
    const price = rate(priceOf(prices, view, unit), unit);
    const source = inEffect(view)?.priceList;
    const gpus = unit === "instance" && rate(gpuPrice(prices, view as Sku), unit);
    return (
      <>
        {price ?? (!isInvalid && "–")} {isInvalid && <Badge tone="bad">{t.invalidPrice}</Badge>}
        {source && <small class="caption">{t.fromPriceList(source)}</small>}
        {gpus && <small class="caption">{t.plusGpus(gpus)}</small>}
      </>
    );
  };
  return [
    { title: t.price, cell, number: true },
    actionsColumn((view) => (
      <div class="row end">
        <SetPrice view={view} unit={unit} overriddenBy={overriddenBy(view)} />
      </div>
    )),
  ];
}

const SetPrice = dialog(({ view, unit, overriddenBy }: { view: AnySku; unit: Unit; overriddenBy: string | undefined }) => {
  const price = annotatedPrice(view, unit);
  const [amount, setAmount] = useState(String(price?.amount ?? ""));
  const [currency, setCurrency] = useState(price?.currency ?? "EUR");
  const edit = (now: AnySku) => {
    const annotations = { ...now.annotations };
    if (amount) annotations[PRICE_KEYS[unit]] = `${amount.replace(",", ".")} ${currency.toUpperCase()}`;
    else delete annotations[PRICE_KEYS[unit]];
    return bodyOf({ ...now, annotations });
  };
  return (
    <EditButton view={view} label={t.setPrice} kind="quiet" title={t.priceOf(view.metadata.name)} edit={edit} terraform="">
      {overriddenBy && <p class="notice busy">{t.priceOverridden(overriddenBy)}</p>}
      <TextField
        label={t.priceLabels[unit]}
        pattern="\d{1,9}([.,]\d{1,6})?"
        value={amount}
        onValue={setAmount}
        hint={t.priceHint}
      />
      <TextField label={t.currency} required pattern="[A-Za-z]{3}" value={currency} onValue={setCurrency} hint={t.currencyHint} />
    </EditButton>
  );
});
