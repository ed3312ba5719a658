// The form that migrates an instance or volume. A dry run of the current choices decides whether it can be confirmed.

import { useId, useState } from "preact/hooks";
import { create, createRequest, get } from "../../api/call";
import { createPermission, useRefusal } from "../../api/dry-run";
import { asName, metadataOf, nameOf } from "../../api/path";
import { useLoaded } from "../../api/poll";
import type { Placements, PoolStatus } from "../../api/resource";
import { Button, ErrorNotice } from "../../components/button";
import { NameSelect } from "../../components/choices";
import { command } from "../../components/commands";
import { Dialog, errorMessage } from "../../components/dialog";
import { Checkbox, LiteralField, NumberField, Select, type Binding } from "../../components/field";
import { navigate } from "../../components/router";
import { t } from "../../locales/region";
import { HOSTS } from "./host-status";
import { STATUS_PATH } from "./status";

export const MIGRATIONS = "rempart.fleet/v1/migrations";
export const PLACEMENTS = "/providers/rempart.fleet/v1/placements";

/** Without `resource`, the form asks for one. */
export function MigrateButton({ resource }: { resource?: string }) {
  const [open, setOpen] = useState(false);
  const closed = (done: boolean) => (setOpen(false), done && navigate("/region/migrations"));
  return (
    <>
      <Button opens kind={resource ? "quiet" : "main"} requires={createPermission(MIGRATIONS)} onClick={() => setOpen(true)}>
        {t.migrate}
      </Button>
      {open && <MigrateDialog given={resource} onClose={closed} />}
    </>
  );
}

function MigrateDialog({ given, onClose }: { given: string | undefined; onClose: (done: boolean) => void }) {
  const [resource, setResource] = useState(given ?? "");
  const [host, setHost] = useState("");
  const [pool, setPool] = useState("");
  const [cold, setCold] = useState(false);
  const [bandwidth, setBandwidth] = useState("");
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
    <Dialog
      title={given ? t.labelled(t.migrate, nameOf(given)) : t.migrateTitle}
      confirm={t.migrate}
      danger={cold}
      disabledReason={pending ?? (problem && t.migrationRefused)}
      snippets={{
        rempart: command("rempart", "migrate", body.spec.resource, ...flags, cold && "--cold"),
        requests: [createRequest(ref, body)],
      }}
      task={() => create(ref, body)}
      onClose={onClose}
    >
      <p>{t.migrateHint}</p>
      {!given && <ResourceField value={resource} onValue={setResource} />}
      <NameSelect label={t.targetHost} collection={HOSTS} empty={t.automaticHost} value={host} onValue={setHost} />
      {pools.length > 0 && (
        <Select
          label={t.storagePool}
          value={pool}
          onValue={setPool}
          options={[["", t.samePool], ["local", t.localDisk], ...pools]}
        />
      )}
      <NumberField label={t.bandwidthLimit} placeholder={t.unlimited} value={bandwidth} onValue={setBandwidth} />
      <Checkbox label={t.coldMigration} hint={t.coldMigrationHint} checked={cold} onValue={setCold} />
      {problem ? (
        <ErrorNotice>{problem}</ErrorNotice>
      ) : (
        <p class={pending ? "notice" : "notice good"} role="status">
          {pending ?? t.migrationPossible}
        </p>
      )}
    </Dialog>
  );
}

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
