// Asks the controllers to download an image from the catalogue of distributions or from a URL, and to refresh one.

import { useState } from "preact/hooks";
import { create, createRequest, get } from "../../api/call";
import { withSpec } from "../../api/change";
import { createPermission } from "../../api/dry-run";
import { asName, collection } from "../../api/path";
import type { Body, Distribution, DistributionList, Image } from "../../api/resource";
import { ChangeButton } from "../../components/action-buttons";
import { ErrorNotice } from "../../components/button";
import { cliIn, flag, terraform } from "../../components/commands";
import { DialogButton, errorMessage } from "../../components/dialog";
import { NameField, Select, TextField, type Binding } from "../../components/field";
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

export function Pull({ tenant, onDone }: { tenant: string; onDone?: () => void }) {
  const [offered, setOffered] = useState<Distribution[]>([]);
  const [problem, setProblem] = useState<string>();
  /** The chosen distribution, or none for a URL. */
  const [chosen, setChosen] = useState<Distribution>();
  const [typedName, setName] = useState<string>();
  const [url, setUrl] = useState("");
  const [checksum, setChecksum] = useState("");
  const [chosenFormat, setFormat] = useState<string>();
  const [hardwareProfile, setHardwareProfile] = useState("");
  const [user, setUser] = useState("");
  const [interval, chooseInterval] = useState("weekly");
  const load = () => {
    setName(undefined);
    void get<DistributionList>("/providers/rempart.catalogue/v1/distributions").then(
      ({ items }) => (setOffered(items), setChosen(items[0])),
      (error: unknown) => setProblem(errorMessage(error)),
    );
  };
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
      onOpen={load}
      onDone={onDone}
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
        {offered.map((item) => (
          <ImageCard
            key={item.name}
            title={osOf(item) ?? item.name}
            detail={hostOf(item.spec.source?.url)}
            checked={item === chosen}
            onChange={() => setChosen(item)}
          />
        ))}
        <ImageCard title="URL" detail={t.otherImage} checked={!chosen} onChange={() => setChosen(undefined)} />
      </fieldset>
      {!chosen && (
        <>
          <TextField label={t.imageUrl} hint={t.imageUrlHint} placeholder="https://" required value={url} onValue={setUrl} />
          <TextField label={t.checksum} hint={t.checksumHint} required value={checksum} onValue={setChecksum} />
          <Select label={t.format} options={FORMATS} value={format} onValue={setFormat} />
          <HardwareProfileField empty={t.defaultHardware} value={hardwareProfile} onValue={setHardwareProfile} />
          {!isIso && (
            <TextField
              label={t.loginName}
              hint={t.loginNameHint}
              required
              pattern="\w[\w.\-]{0,31}"
              value={user}
              onValue={setUser}
            />
          )}
        </>
      )}
      <NameField value={name} onValue={setName} />
      {canRefresh && <RefreshField value={interval} onValue={chooseInterval} />}
    </DialogButton>
  );
}

/** Looks for a new version of a downloaded image now, and changes its schedule. */
export function Refresh({ view }: { view: Image }) {
  const { name, tenant = "" } = view.metadata;
  const [interval, chooseInterval] = useState("never");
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
      onOpen={() => chooseInterval(view.spec.source?.refresh ?? "never")}
      edit={edit}
      rempart={cliIn({ tenant }, "image", "pull", name, `--refresh=${interval}`)}
      terraform=""
    >
      <p>{t.refreshNowHint(hostOf(view.spec.source?.url))}</p>
      {view.spec.source?.checksum.includes("://") && <RefreshField value={interval} onValue={chooseInterval} />}
    </ChangeButton>
  );
}
