// Changes the model, instance size and limits of an endpoint. The request names only the settings that the user changed.

import { useState } from "preact/hooks";
import { nameOf } from "../../api/path";
import type { ModelEndpoint, Serve } from "../../api/resource";
import { workflowRequest } from "../../api/workflow";
import { cliIn, flag } from "../../components/commands";
import { NumberField } from "../../components/field";
import { dialog } from "../../components/opening";
import { WorkflowButton } from "../../components/workflow";
import { t } from "../../locales/endpoints";
import { ModelSelect, SkuSelect, useModels } from "./choices";

export const LIMITS = [
  { field: "contextTokens", option: "--context-tokens" },
  { field: "parallelRequests", option: "--parallel-requests" },
  { field: "requestsPerMinute", option: "--requests-per-minute" },
  { field: "tokensPerMinute", option: "--tokens-per-minute" },
] as const;

type Field = "model" | "sku" | (typeof LIMITS)[number]["field"];

export const Settings = dialog(({ view }: { view: ModelEndpoint }) => {
  const { metadata, spec } = view;
  const models = useModels();
  const [edits, setEdits] = useState<Partial<Record<Field, string>>>({});
  const stored = (field: Field) =>
    field === "model" || field === "sku" ? nameOf(spec[`${field}Ref`].resource) : String(spec[field] ?? "");
  const changed = (field: Field) => (edits[field] === stored(field) ? undefined : edits[field]);
  const bind = (field: Field) => ({
    value: edits[field] ?? stored(field),
    onValue: (value: string) => setEdits((before) => ({ ...before, [field]: value })),
  });
  const [model, sku] = [changed("model"), changed("sku")];
  const body: Serve = { ...(model && { model }), ...(sku && { sku }) };
  for (const { field } of LIMITS) if (changed(field)) body[field] = Number(changed(field));
  const isChanged = Object.keys(body).length > 0;
  const flags = [flag("--model", model), flag("--sku", sku), ...LIMITS.map(({ field, option }) => flag(option, body[field]))];
  return (
    <WorkflowButton
      view={view}
      label={t.settings}
      title={t.settingsTitle(metadata.name)}
      confirm={t.save}
      disabledReason={isChanged ? undefined : t.nothingChanged}
      request={isChanged ? workflowRequest(metadata.ref, "serve", body) : undefined}
      equivalents={() => ({ rempart: cliIn(metadata, "model", "serve", metadata.name, ...flags) })}
    >
      <p>{t.settingsHint}</p>
      <ModelSelect models={models} {...bind("model")} />
      <SkuSelect tenant={metadata.tenant ?? ""} {...bind("sku")} />
      <div class="columns">
        {LIMITS.map(({ field }) => (
          // `serve` cannot return a limit to its default, so a limit that is set must keep a value.
          <NumberField
            key={field}
            label={t.limits[field]}
            required={spec[field] !== undefined}
            placeholder={spec[field] === undefined ? t.byDefault : ""}
            {...bind(field)}
          />
        ))}
      </div>
    </WorkflowButton>
  );
});
