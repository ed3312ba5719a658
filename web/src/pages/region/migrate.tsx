// The form that migrates an instance or volume. A dry run of the current choices decides whether it can be confirmed.

import { useId, useState } from "preact/hooks";
import { create, createRequest, get } from "../../api/call";
import { createPermission, useRefusal } from "../../api/dry-run";
import { asName, metadataOf, nameOf } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Placements, PoolStatus } from "../../api/resource";
import { ErrorNotice } from "../../components/button";
import { NameSelect } from "../../components/choices";
import { command } from "../../components/commands";
import { DialogButton, errorMessage } from "../../components/dialog";
import { Checkbox, LiteralField, NumberField, Select, useForm, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { navigate } from "../../components/router";
import { t } from "../../locales/region";
import { HOSTS } from "./host-status";
import { STATUS_PATH } from "./status";

export const MIGRATIONS = "rempart.fleet/v1/migrations";
export const PLACEMENTS = "/providers/rempart.fleet/v1/placements";

/** Without `resource`, the form asks for one. */
export const MigrateButton = dialog(({ resource: given }: { resource?: string }) => {
  const [resource, setResource] = useState(given ?? "");
  const { form, bind, tick } = useForm({ host: "", pool: "", cold: false, bandwidth: "" });
  const { host, pool, cold, bandwidth } = form;
  const [suffix] = useState(() => crypto.getRandomValues(new Uint32Array(1))[0]!.toString(16));
  const pools = usePoolNames();
  const ref = `${MIGRATIONS}/${asName(`${nameOf(resource).slice(0, 40)}-${suffix}`)}`;
  const body = {
    spec: {
      resource: resource.trim(),
      ...(host && { host }),
      ...(pool && { pool }),
      ...(cold && { cold }),
      ...(bandwidth && { bandwidthMiB: Number(bandwidth) }),
    },
  };
  const options = { "--to": host, "--pool": pool, "--bandwidth": bandwidth };
  const flags = Object.entries(options).flatMap((option) => (option[1] ? option : []));
  const { checked, refusal } = useRefusal(body.spec.resource ? { ref, body } : undefined);
  const problem = refusal ? errorMessage(refusal) : undefined;
  const pending = !body.spec.resource ? t.migrationResourceRequired : checked ? undefined : t.checkingMigration;
  return (
    <DialogButton
      label={t.migrate}
      kind={given ? "quiet" : "main"}
      requires={createPermission(MIGRATIONS)}
      title={given ? t.labelled(t.migrate, nameOf(given)) : t.migrateTitle}
      danger={cold}
      disabledReason={pending ?? (problem && t.migrationRefused)}
      snippets={{
        rempart: command("rempart", "migrate", body.spec.resource, ...flags, cold && "--cold"),
        requests: [createRequest(ref, body)],
      }}
      task={() => create(ref, body)}
      onDone={() => navigate("/region/migrations")}
    >
      <p>{t.migrateHint}</p>
      {!given && <ResourceField value={resource} onValue={setResource} />}
      <NameSelect label={t.targetHost} collection={HOSTS} empty={t.automaticHost} {...bind("host")} />
      {pools.length > 0 && (
        <Select label={t.storagePool} {...bind("pool")} options={[["", t.samePool], ["local", t.localDisk], ...pools]} />
      )}
      <NumberField label={t.bandwidthLimit} placeholder={t.unlimited} {...bind("bandwidth")} />
      <Checkbox label={t.coldMigration} hint={t.coldMigrationHint} {...tick("cold")} />
      {problem ? (
        <ErrorNotice>{problem}</ErrorNotice>
      ) : (
        <p class={pending ? "notice" : "notice good"} role="status">
          {pending ?? t.migrationPossible}
        </p>
      )}
    </DialogButton>
  );
});

function usePoolNames(): string[] {
  const status = useLoaded(() => get<{ pools?: PoolStatus[] }>(STATUS_PATH), []);
  return [...new Set(status?.pools?.map(({ name }) => name))];
}

/** The number of suggestions, which keeps typing responsive in a large region. */
const MAX_SUGGESTIONS = 50;

function ResourceField({ value, onValue }: Binding) {
  const id = useId();
  const placed = useLoaded(() => get<Placements>(PLACEMENTS), [])?.items.filter(({ host }) => host) ?? [];
  const matches = placed.filter(({ ref }) => ref.includes(value.trim())).slice(0, MAX_SUGGESTIONS);
  return (
    <>
      <LiteralField label={t.resource} hint={t.migrationResourceHint} list={id} value={value} onValue={onValue} />
      <datalist id={id}>
        {matches.map(({ ref, host }) => (
          <option key={ref} value={ref} label={`${metadataOf(ref).name} · ${host}`} />
        ))}
      </datalist>
    </>
  );
}
