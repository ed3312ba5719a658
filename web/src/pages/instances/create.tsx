// The form that launches an instance. Every option has a default, and the server creates the instance with all its parts or nothing.

import { useEffect, useState } from "preact/hooks";
import { collection } from "../../api/path";
import type { Image } from "../../api/resource";
import { defaultOf } from "../../api/skus";
import { DEFAULT_NETWORK, runWorkflow, workflowRequest } from "../../api/workflow";
import { confirmRequest } from "../../components/confirmation";
import { useTask, errorMessage } from "../../components/dialog";
import { Button, ErrorNotice } from "../../components/button";
import { Commands } from "../../components/commands";
import { DraftViews, useDraft } from "../../components/draft";
import { Checkbox, Select, TextArea, NameField, TextField } from "../../components/field";
import { plainSize } from "../../components/format";
import { ResourcePicker } from "../../components/resource-picker";
import { navigate, type Params } from "../../components/router";
import { t } from "../../locales/tenant";
import { Cost, priceOf, sum } from "../price";
import { QuotaNote, exceededQuota } from "../quota";
import { classLabel } from "../storage-class";
import { createInstancePermission } from "./actions";
import { imageName, loadCatalogue, type Catalogue } from "./catalogue";
import { GroupPreview } from "./groups";
import { KeyFields, privateKeyError } from "./keys";
import { BOOT_SOURCES, launchCommand, launchWarnings, toFields, toLaunch, type BootSource, type LaunchFields } from "./launch";
import { loginName, newPassword, type Password } from "./login";
import { Sizes, quotaExceededBy } from "./sizes";

/** The storage key of the SSH keys last used in this browser. */
const KEYS = "ssh-keys";

const toGigabytes = (image: Image | undefined) => Math.max(1, Math.ceil((image?.status.sizeMB ?? 1) / 1024));

const COLLECTIONS = { bootVolume: "block-storages", snapshot: "snapshots", backup: "backups" } as const;

export function CreateInstance({ params }: { params: Params }) {
  const { tenant = "", workspace = "" } = params;
  const [catalogue, setCatalogue] = useState<Catalogue>();
  const [problem, setProblem] = useState<string>();
  useEffect(
    () => void loadCatalogue(tenant, workspace).then(setCatalogue, (error: unknown) => setProblem(errorMessage(error))),
    [],
  );
  return (
    <>
      <h1>{t.createInstance}</h1>
      <ErrorNotice>{problem}</ErrorNotice>
      {catalogue ? (
        <Form catalogue={catalogue} tenant={tenant} workspace={workspace} />
      ) : (
        !problem && <p class="waiting">{t.loading}</p>
      )}
    </>
  );
}

/** Returns the defaults that depend on the boot source. Copies keep the size and storage class of their source. */
const sourceDefaults = (source: BootSource, { images, storageSkus }: Catalogue) => ({
  source,
  sourceName: source === "image" ? (images[0]?.metadata.name ?? "") : "",
  volumeSku: source === "image" ? (defaultOf(storageSkus)?.metadata.name ?? "") : "",
  sizeGB: "",
});

function initialFields(catalogue: Catalogue): LaunchFields {
  const affordable = catalogue.skus.filter((item) => !quotaExceededBy(item, catalogue.usage));
  return {
    ...sourceDefaults("image", catalogue),
    sku: (defaultOf(affordable) ?? defaultOf(catalogue.skus))?.metadata.name ?? "",
    zone: "",
    network: DEFAULT_NETWORK,
    group: DEFAULT_NETWORK,
    publicIp: true,
    keys: { names: [], pasted: localStorage.getItem(KEYS) ?? "" },
    userData: "",
    isProtected: false,
  };
}

function Form({ catalogue, tenant, workspace }: { catalogue: Catalogue; tenant: string; workspace: string }) {
  const scope = { tenant, workspace };
  const [name, setName] = useState("");
  const [fields, setFields] = useState(() => initialFields(catalogue));
  const [password, setPassword] = useState<Password>();
  const { busy, problem, run } = useTask();
  const set = (changes: Partial<LaunchFields>) => setFields((before) => ({ ...before, ...changes }));
  /** Returns the props that bind a control to a field. */
  const bind = <K extends keyof LaunchFields>(key: K) => ({
    value: fields[key],
    onValue: (value: LaunchFields[K]) => set({ [key]: value }),
  });
  const { source, network } = fields;
  const launch = toLaunch({ ...fields, userData: fields.userData || (password?.userData ?? "") }, catalogue.isNew);
  const draft = useDraft(launch, {
    format: "request",
    read: (written) => {
      const read = toFields(written);
      const keepsPassword = read.userData === password?.userData;
      if (!keepsPassword) setPassword(undefined);
      setFields(keepsPassword ? { ...read, userData: "" } : read);
    },
  });
  const shownName = name || "web-1";
  const ref = `${collection("instances", scope)}/${shownName}`;
  const request = workflowRequest(ref, "launch", draft.document);
  const submit = (event: Event) => {
    event.preventDefault();
    if (busy || submitDisabledReason) return;
    void run(async () => {
      launchWarnings.set(ref, (await runWorkflow(request)).warnings ?? []);
      confirmRequest(request);
      // Store the keys only after the server has accepted them: users sometimes paste a private key by mistake.
      localStorage.setItem(KEYS, fields.keys.pasted);
      navigate(`/t/${tenant}/w/${workspace}/instances/${name}`);
    });
  };
  const image = catalogue.images.find((item) => imageName(item, catalogue.images) === launch.image);
  const selectedSku = catalogue.skus.find((item) => item.metadata.name === fields.sku);
  const diskClass = catalogue.storageSkus.find((item) => item.metadata.name === fields.volumeSku);
  // The sizes of other sources are not known here. The server checks their quota.
  const bootGB = image ? Math.max(toGigabytes(image), launch.sizeGB || 0) : 0;
  // The password is set through user data, and an instance has only one such document.
  const passwordConflict = password && fields.userData ? t.errors.passwordOrUserData : undefined;
  const otherUsage = {
    volumes: Number(source !== "bootVolume"),
    storageGB: bootGB,
    publicIps: Number(Boolean(launch.network?.publicIp)),
  };
  const exceeded = (selectedSku && quotaExceededBy(selectedSku, catalogue.usage)) ?? exceededQuota(catalogue.usage, otherUsage);
  const submitDisabledReason =
    source === "image" && !catalogue.images.length
      ? t.errors.noImage
      : (draft.syntaxError ??
        privateKeyError(fields.keys.pasted) ??
        (exceeded ? t.errors.quotaExceeded(exceeded) : passwordConflict));
  const options = (names: string[]) => names.map((item) => [item, item] as const);
  return (
    <form class="sheet" onSubmit={submit}>
      <NameField label={t.name} value={name} onValue={setName} hint={t.instanceNameHint} />
      <DraftViews draft={draft}>
        <Select
          label={t.bootFrom}
          value={source}
          onValue={(source) => (set(sourceDefaults(source as BootSource, catalogue)), setPassword(undefined))}
          options={BOOT_SOURCES.map((item) => [item, t.bootSources[item]])}
        />
        {source === "image" ? (
          <ImageCards images={catalogue.images} tenant={tenant} {...bind("sourceName")} />
        ) : (
          <ResourcePicker
            key={source}
            label={t.bootSources[source]}
            collection={collection(COLLECTIONS[source], scope)}
            hint={t.bootSourceHints[source]}
            required
            {...bind("sourceName")}
          />
        )}
        <Sizes skus={catalogue.skus} usage={catalogue.usage} {...bind("sku")} />
        <div class="columns">
          <div>
            <KeyFields tenant={tenant} hint={`${t.sshKeysHint} ${t.sshKeysRemembered}`} {...bind("keys")} />
            {image && (
              <Checkbox
                label={t.consolePassword}
                checked={Boolean(password)}
                onValue={(wanted) => setPassword(wanted ? newPassword() : undefined)}
                hint={
                  password ? (
                    <>
                      {t.passwordNotice(loginName(image))} <code>{password.text}</code>
                    </>
                  ) : (
                    t.passwordHint
                  )
                }
              />
            )}
          </div>
          <div>
            <Select label={t.network} options={[...options(catalogue.networks), ["", t.noNetwork]]} {...bind("network")} />
            {network && (
              <Checkbox label={t.publicIp} checked={fields.publicIp} onValue={bind("publicIp").onValue} hint={t.publicIpHint} />
            )}
            <Checkbox
              label={t.deletionProtection}
              checked={fields.isProtected}
              onValue={bind("isProtected").onValue}
              hint={t.launchProtectionHint}
            />
          </div>
        </div>
        <details>
          <summary>{t.advancedOptions}</summary>
          <div class="columns">
            <Select label={t.zone} options={[["", t.automatic], ...options(catalogue.zones)]} {...bind("zone")} />
            <Select label={t.securityGroup} options={options(catalogue.groups)} {...bind("group")} />
            {source !== "bootVolume" && (
              <>
                <TextField
                  label={t.bootVolumeSize}
                  type="number"
                  min={toGigabytes(image)}
                  max={1_000_000}
                  placeholder={image ? String(toGigabytes(image)) : t.sameAsSource}
                  {...bind("sizeGB")}
                />
                <Select
                  label={t.storageClass}
                  options={[
                    ["", image ? t.automatic : t.sameAsSource],
                    ...catalogue.storageSkus.map((item) => [item.metadata.name, classLabel(item)] as const),
                  ]}
                  {...bind("volumeSku")}
                />
              </>
            )}
          </div>
          {network && <GroupPreview key={fields.group} scope={scope} name={fields.group} />}
          <TextArea label={t.userData} rows={5} placeholder="#cloud-config" hint={t.userDataHint} {...bind("userData")} />
        </details>
      </DraftViews>
      <QuotaNote usage={catalogue.usage} wanted={otherUsage} />
      <Cost price={sum(priceOf(selectedSku, "instance"), priceOf(diskClass, "gigabyte", bootGB))} covers={t.instanceCostHint} />
      <ErrorNotice>{passwordConflict ?? problem}</ErrorNotice>
      <Button
        type="submit"
        kind="main"
        busy={busy}
        requires={createInstancePermission(scope)}
        disabledReason={submitDisabledReason}
      >
        {t.create}
      </Button>
      <Commands
        snippets={{ ...(!draft.extras.length && { rempart: launchCommand(shownName, launch, scope) }), requests: [request] }}
      />
    </form>
  );
}

interface ImageCardsProps {
  images: readonly Image[];
  tenant: string;
  value: string;
  onValue: (name: string) => void;
}

function ImageCards({ images, tenant, value, onValue }: ImageCardsProps) {
  return (
    <fieldset class="cards">
      <legend>{t.image}</legend>
      {images.map((image) => {
        const name = imageName(image, images);
        return (
          <label key={name}>
            <input type="radio" name="image" checked={name === value} onChange={() => onValue(name)} />
            <b>{image.metadata.name}</b>
            <small>
              {image.spec.cpuArchitecture} · {plainSize(toGigabytes(image))}
              {image.metadata.tenant === tenant && ` · ${t.customImage}`}
            </small>
          </label>
        );
      })}
      {!images.length && <p>{t.noImages}</p>}
    </fieldset>
  );
}
