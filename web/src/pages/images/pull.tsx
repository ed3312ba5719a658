// Asks the controllers to download an image from the catalogue of distributions or from a URL, and to refresh one.

import { useState } from "preact/hooks";
import { create, createRequest, get } from "../../api/call";
import { withSpec } from "../../api/change";
import { createPermission } from "../../api/dry-run";
import { asName, collection } from "../../api/path";
import type { Body, DistributionList, Image } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { ErrorNotice } from "../../components/button";
import { cliIn, flag, terraform } from "../../components/commands";
import { DialogButton, useRequired } from "../../components/dialog";
import { NameField, Select, TextField, useForm, type Binding } from "../../components/field";
import { dialog } from "../../components/opening";
import { t } from "../../locales/images";
import { HardwareProfileField } from "../hardware-profile";
import { ISO_ANNOTATIONS, ImageCard, hardwareAnnotations, osOf } from "./card";

const FORMATS = ["qcow2", "raw", ["iso", "ISO"]] as const;
const INTERVALS = ["never", "daily", "weekly", "monthly"] as const;

function RefreshField(field: Binding) {
  return (
    <Select label={t.refresh} hint={t.refreshHint} options={INTERVALS.map((item) => [item, t.intervals[item]])} {...field} />
  );
}

const refreshOf = (interval: string) => (interval === "never" ? undefined : interval);
/** Returns a URL without its query, and without the extension of a compressed file. */
const pathOf = (url: string) => url.replace(/(\.(gz|xz|zstd?))?(\?.*)?$/i, "");
const hostOf = (url = "") => url.split("/")[2] ?? "";

export const Pull = dialog(({ tenant }: { tenant: string }) => {
  const { value: catalogue, problem } = useRequired(() => get<DistributionList>("/providers/rempart.catalogue/v1/distributions"));
  const offered = catalogue?.items ?? [];
  const [position, setPosition] = useState(0);
  /** The chosen distribution, or none for a URL. */
  const chosen = offered[position];
  const [typedName, setName] = useState<string>();
  const { form, bind } = useForm({ url: "", checksum: "", hardwareProfile: "", user: "", interval: "weekly" });
  const { url, checksum, hardwareProfile, user, interval } = form;
  const [chosenFormat, setFormat] = useState<string>();
  const name = typedName ?? chosen?.name ?? asName(pathOf(url).replace(/^.*\/|\.(qcow2|raw|img|iso)$/gi, ""));
  const format = chosenFormat ?? /\.(raw|iso)$/.exec(pathOf(url.trim()).toLowerCase())?.[1] ?? "qcow2";
  const isIso = format === "iso";
  const source = chosen?.spec.source ?? { url: url.trim(), checksum: checksum.trim(), format: isIso ? "raw" : format };
  const canRefresh = source.checksum.includes("://");
  const refresh = canRefresh ? refreshOf(interval) : undefined;
  const spec = chosen?.spec ?? { cpuArchitecture: "amd64", initializer: isIso ? "none" : "cloudinit-22" };
  const body: Body = {
    annotations: chosen?.annotations ?? {
      ...(isIso ? ISO_ANNOTATIONS : { "rempart.login-name": user.trim() }),
      ...hardwareAnnotations(hardwareProfile),
    },
    spec: { ...spec, blockStorageRef: undefined, source: { ...source, refresh } },
  };
  const images = collection("images", { tenant });
  const ref = `${images}/${name || "debian"}`;
  const flags = isIso ? ["--iso"] : [`--format=${format}`, `--login-name=${user}`];
  const hardwareFlag = flag("--hardware-profile", hardwareProfile);
  const origin = chosen ? [chosen.name] : [source.url, `--checksum=${source.checksum}`, ...flags, hardwareFlag];
  return (
    <DialogButton
      label={t.pullImage}
      kind="main"
      confirm={t.pull}
      requires={createPermission(images)}
      snippets={{
        rempart: cliIn({ tenant }, "image", "pull", ...origin, `--name=${name}`, refresh && `--refresh=${refresh}`),
        requests: [createRequest(ref, body)],
        terraform: terraform("image", ref, body),
      }}
      task={() => create(ref, body)}
    >
      <ErrorNotice>{problem}</ErrorNotice>
      <fieldset class="cards">
        <legend>{t.distribution}</legend>
        {offered.map((item, at) => (
          <ImageCard
            key={item.name}
            title={osOf(item) ?? item.name}
            detail={hostOf(item.spec.source?.url)}
            checked={item === chosen}
            onChange={() => setPosition(at)}
          />
        ))}
        <ImageCard title="URL" detail={t.otherImage} checked={!chosen} onChange={() => setPosition(-1)} />
      </fieldset>
      {!chosen && (
        <>
          <TextField label={t.imageUrl} hint={t.imageUrlHint} placeholder="https://" required {...bind("url")} />
          <TextField label={t.checksum} hint={t.checksumHint} required {...bind("checksum")} />
          <Select label={t.format} options={FORMATS} value={format} onValue={setFormat} />
          <HardwareProfileField empty={t.defaultHardware} {...bind("hardwareProfile")} />
          {!isIso && (
            <TextField label={t.loginName} hint={t.loginNameHint} required pattern="\w[\w.\-]{0,31}" {...bind("user")} />
          )}
        </>
      )}
      <NameField value={name} onValue={setName} />
      {canRefresh && <RefreshField {...bind("interval")} />}
    </DialogButton>
  );
});

/** Looks for a new version of a downloaded image now, and changes its schedule. */
export const Refresh = dialog(({ view }: { view: Image }) => {
  const { name, tenant = "" } = view.metadata;
  const [interval, chooseInterval] = useState<string>(view.spec.source?.refresh ?? "never");
  const edit = (image: Image) => {
    const source = {
      ...image.spec.source,
      refresh: refreshOf(interval),
      trigger: `after version ${image.metadata.resourceVersion}`,
    };
    return withSpec(image, { source });
  };
  const label = view.status.state === "error" ? t.retryDownload : t.refreshNow;
  return (
    <ChangeButton
      view={view}
      label={label}
      kind="quiet"
      title={`${label} · ${name}`}
      edit={edit}
      rempart={cliIn({ tenant }, "image", "pull", name, `--refresh=${interval}`)}
      terraform=""
    >
      <p>{t.refreshNowHint(hostOf(view.spec.source?.url))}</p>
      {view.spec.source?.checksum.includes("://") && <RefreshField value={interval} onValue={chooseInterval} />}
    </ChangeButton>
  );
});
