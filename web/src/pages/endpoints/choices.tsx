// The form fields that select an endpoint's model and instance size.

import { listFirst } from "../../api/call";
import { useLoaded } from "../../api/poll";
import type { Model, Sku } from "../../api/resource";
import { listSkus } from "../../api/skus";
import { useTick } from "../../api/tick";
import { Select, type Binding } from "../../components/field";
import { mebibytes } from "../../components/format";
import { t } from "../../locales/endpoints";
import { describeSize, smallestFirst } from "../instances/sizes";
import { rate, sizePrice, usePrices } from "../price";

/** Returns the models that can be served, or `undefined` until the catalogue has been read. */
export function useModels(): Model[] | undefined {
  const models = useLoaded(() => listFirst<Model>("rempart.catalogue/v1/models"), [useTick()]);
  return models?.filter(({ status }) => status.state === "active");
}

/** Describes a model's task, size and licence. */
export const describeModel = ({ status: { file, license } }: Model) =>
  [
    ...(file ? [t.tasks[file.reranker ? "rerank" : file.task], mebibytes(Math.ceil(file.sizeBytes / 2 ** 20))] : []),
    license ? t.licence(license) : t.unknownLicence,
  ].join(" · ");

export function ModelSelect({ models = [], ...field }: Binding & { models: readonly Model[] | undefined }) {
  const options = models.map((model) => [model.metadata.name, `${model.metadata.name} · ${describeModel(model)}`] as const);
  // On a phone the options are cut off, so the hint repeats the description.
  const chosen = models.find(({ metadata }) => metadata.name === field.value);
  return <Select {...field} label={t.model} options={options} hint={chosen && describeModel(chosen)} />;
}

/** Selects an instance SKU. With `isOptional`, the user can leave the choice to the server. */
export function SkuSelect({ tenant, isOptional, ...field }: Binding & { tenant: string; isOptional?: boolean }) {
  const skus = useLoaded(() => listSkus<Sku>("instances", tenant), [tenant]) ?? [];
  const prices = usePrices();
  const options = smallestFirst(skus.filter(({ spec }) => !spec.gpu || spec.gpu.ram)).map((sku) => {
    const { metadata, spec } = sku;
    const facts = [metadata.name.replace(/^seca\./, ""), describeSize(spec), rate(sizePrice(prices, sku), "instance")];
    return [metadata.name, facts.filter(Boolean).join(" · ")] as const;
  });
  return <Select {...field} label={t.instanceSize} options={isOptional ? [["", t.smallestSize], ...options] : options} />;
}
