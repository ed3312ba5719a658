// Backup schedules: interval, time of day, retention, and the volumes or instances covered.

import { merged, withSpec } from "../api/change";
import { collection, nameOf, type Scope } from "../api/path";
import type { BackupSchedule, BackupScheduleSpec } from "../api/resource";
import { EditButton } from "../components/action-buttons";
import { NameChoices } from "../components/choices";
import { actionsColumn, nameColumn } from "../components/columns";
import { CreateButton } from "../components/create-button";
import { asList, asTarget, asText } from "../components/draft";
import { NameField, NumberField, Select, TextField, useForm } from "../components/field";
import { dateTime, duration, formatList, number } from "../components/format";
import { Listing, type Column } from "../components/listing";
import { dialog } from "../components/opening";
import { DeleteButton } from "../components/resource";
import { Heading } from "../components/section";
import { t } from "../locales/tenant";
import { Bucket, Quiesce, optionsOf } from "./backup-options";

const RETENTION = ["keep", "keepDaily", "keepWeekly", "keepMonthly"] as const;
type Retention = Record<(typeof RETENTION)[number], string>;

const timingOf = ({ everyHours = 24, at, timeZone = "UTC" }: BackupScheduleSpec) =>
  [duration(everyHours), at && `${at} (${timeZone})`].filter(Boolean).join(" · ");

const retentionOf = (spec: BackupScheduleSpec) =>
  RETENTION.flatMap((rule) => (spec[rule] ? t.labelled(t.retentionRules[rule], number(spec[rule])) : [])).join(" · ");

function sourcesOf({ allInstances, allVolumes, instanceRefs = [], blockStorageRefs = [] }: BackupScheduleSpec): string {
  const named = [...instanceRefs, ...blockStorageRefs].map((item) => nameOf(item.resource));
  if (allVolumes) return allInstances ? t.coverage.everything : formatList([t.coverage.allVolumes, ...named]);
  if (allInstances) return formatList([t.coverage.allInstances, ...named]);
  return named.length ? formatList(named) : t.coverage.allVolumes;
}

/** Lists all backups in their grace period. The schedule's explanation names only the first few, and a fault takes its place. */
function ReleasedBackups({ status: { releasedBackups, gracePeriodEndsAt } }: Pick<BackupSchedule, "status">) {
  if (!releasedBackups?.length || !gracePeriodEndsAt) return null;
  return (
    <details>
      <summary>{t.releasedBackups(releasedBackups.length, dateTime(gracePeriodEndsAt))}</summary>
      {formatList(releasedBackups)}
    </details>
  );
}

const columns: () => Column<BackupSchedule>[] = () => [
  nameColumn(),
  { title: t.interval, cell: ({ spec }) => timingOf(spec) },
  { title: t.nextRun, cell: ({ status: { nextRunAt: at } }) => (at ? <time dateTime={at}>{dateTime(at)}</time> : "–") },
  {
    title: t.retention,
    cell: ({ spec, status }) => (
      <>
        {retentionOf(spec)}
        <ReleasedBackups status={status} />
      </>
    ),
  },
  { title: t.source, cell: ({ spec }) => sourcesOf(spec), wide: true },
  actionsColumn((view) => (
    <div class="row end">
      {(view.spec.instanceRefs ?? view.spec.blockStorageRefs) && <EditSources view={view} />}
      <DeleteButton view={view} hint={t.deleteScheduleHint} />
    </div>
  )),
];

const SOURCES = [
  ["instanceRefs", "instances"],
  ["blockStorageRefs", "block-storages"],
] as const;

/** Changes the instances and volumes that a schedule names. Those that no longer exist are listed too, so that they can be removed. */
const EditSources = dialog(({ view }: { view: BackupSchedule }) => {
  const { tenant = "", workspace, name } = view.metadata;
  const { form, bind } = useForm({ instanceRefs: sourceNames(view, "instanceRefs"), blockStorageRefs: sourceNames(view, "blockStorageRefs") });
  const edit = (now: BackupSchedule) => {
    const lists = SOURCES.map(([field, kind]) => {
      const names = merged(sourceNames(view, field), sourceNames(now, field), form[field]);
      return [field, names.length ? names.map((source) => ({ resource: `${kind}/${source}` })) : undefined];
    });
    return withSpec(now, Object.fromEntries(lists));
  };
  // A schedule without sources would back up everything.
  const isEmpty = !form.instanceRefs.length && !form.blockStorageRefs.length && !view.spec.allInstances && !view.spec.allVolumes;
  return (
    <EditButton
      view={view}
      label={t.editSources}
      kind="quiet"
      title={t.labelled(t.editSources, name)}
      disabledReason={isEmpty ? t.emptySelection.instances : undefined}
      edit={edit}
    >
      {SOURCES.map(([field, kind]) => (
        <NameChoices key={field} label={t.coverage[kind]} collection={collection(kind, { tenant, workspace })} {...bind(field)} />
      ))}
    </EditButton>
  );
});

const sourceNames = ({ spec }: BackupSchedule, field: (typeof SOURCES)[number][0]) => (spec[field] ?? []).map(asTarget);

export function Schedules({ scope }: { scope: Scope }) {
  return (
    <>
      <Heading title={t.schedules} action={<NewSchedule scope={scope} />} />
      <Listing<BackupSchedule>
        collection={collection("backup-schedules", scope)}
        caption={t.schedules}
        columns={columns()}
        short
        empty={t.noSchedules}
      />
    </>
  );
}

/** Common intervals, in hours. */
const USUAL = [1, 6, 12, 24, 168];

const COVERAGE = ["everything", "allInstances", "allVolumes", "block-storages", "instances"] as const;
/** The server's default, everything of a kind, or the collection from which the user selects. */
type Coverage = (typeof COVERAGE)[number];

function formOf(name: string, spec: Record<string, unknown>, timeZone: string) {
  const [instances, volumes] = [asList(spec.instanceRefs), asList(spec.blockStorageRefs)];
  let coverage: Coverage = instances.length ? "instances" : volumes.length ? "block-storages" : "everything";
  if (!spec.allInstances !== !spec.allVolumes) coverage = spec.allInstances ? "allInstances" : "allVolumes";
  return {
    name,
    hours: asText(spec.everyHours) || "24",
    at: asText(spec.at),
    timeZone: asText(spec.timeZone) || (spec.at ? "UTC" : timeZone),
    retention: Object.fromEntries(RETENTION.map((rule) => [rule, asText(spec[rule])])) as Retention,
    coverage,
    selected: (instances.length ? instances : volumes).map(asTarget),
    quiesce: spec.quiesce === true,
    bucket: asTarget(spec.bucketRef),
  };
}

const NewSchedule = dialog(({ scope }: { scope: Scope }) => {
  const { form, set, bind, tick } = useForm(formOf("", { keep: 14 }, Intl.DateTimeFormat().resolvedOptions().timeZone));
  const { name, hours, at, timeZone, retention, coverage, selected, quiesce, bucket } = form;
  const ref = `${collection("backup-schedules", scope)}/${name || "nightly"}`;
  const selectsFrom = coverage === "instances" || coverage === "block-storages" ? coverage : undefined;
  const references = selected.map((item) => ({ resource: `${coverage}/${item}` }));
  const rules = RETENTION.filter((rule) => retention[rule]);
  // The time zone also determines the days, weeks and months of the retention.
  const usesCalendar = at !== "" || rules.some((rule) => rule !== "keep");
  const spec: BackupScheduleSpec = {
    everyHours: Number(hours),
    ...(at && { at }),
    ...(usesCalendar && timeZone && { timeZone }),
    ...Object.fromEntries(rules.map((rule) => [rule, Number(retention[rule])])),
    ...(coverage === "allInstances" && { allInstances: true }),
    ...(coverage === "allVolumes" && { allVolumes: true }),
    ...(coverage === "instances" && { instanceRefs: references }),
    ...(coverage === "block-storages" && { blockStorageRefs: references }),
    ...optionsOf(quiesce, bucket),
  };
  return (
    <CreateButton
      label={t.createSchedule}
      disabledReason={selectsFrom && !selected.length ? t.emptySelection[selectsFrom] : undefined}
      resource={{ ref, body: { spec } }}
      read={(name, spec) => set(formOf(name, spec, timeZone))}
    >
      <NameField {...bind("name")} placeholder="nightly" />
      <Select
        label={t.source}
        value={coverage}
        onValue={(value) => set({ coverage: value as Coverage, selected: [] })}
        options={COVERAGE.map((item) => [item, t.coverage[item]])}
        hint={t.coverageHint}
      />
      {selectsFrom && (
        <NameChoices label={t.coverage[selectsFrom]} collection={collection(selectsFrom, scope)} {...bind("selected")} />
      )}
      <div class="columns">
        <Select
          label={t.interval}
          {...bind("hours")}
          options={[...new Set([...USUAL, Number(hours) || 24])].map((item) => [String(item), duration(item)])}
        />
        <TextField label={t.timeOfDay} type="time" {...bind("at")} hint={t.timeOfDayHint} />
      </div>
      {usesCalendar && (
        <Select label={t.timeZone} {...bind("timeZone")} options={[...new Set(["UTC", ...Intl.supportedValuesOf("timeZone")])]} />
      )}
      <fieldset class="columns">
        <legend>{t.backupsToKeep}</legend>
        {RETENTION.map((rule) => (
          <NumberField
            key={rule}
            label={t.retentionRules[rule]}
            min={rule === "keep" ? 1 : 0}
            max={1000}
            required={rule === "keep"}
            value={retention[rule]}
            onValue={(count) => set({ retention: { ...retention, [rule]: count } })}
          />
        ))}
      </fieldset>
      <small>{t.backupsToKeepHint}</small>
      <Bucket scope={scope} {...bind("bucket")} />
      <Quiesce {...tick("quiesce")} />
    </CreateButton>
  );
});
