// The form that launches an instance. Every option has a default, and the server creates the instance with all its parts or nothing.

import { useEffect, useState } from "preact/hooks";
import { find } from "../../api/call";
import { collection } from "../../api/path";
import { defaultOf } from "../../api/skus";
import { DEFAULT_NETWORK, runWorkflow, workflowRequest } from "../../api/workflow";
import { confirmRequest } from "../../components/confirmation";
import { useTask, errorMessage } from "../../components/dialog";
import { Button, ErrorNotice } from "../../components/button";
import { Commands } from "../../components/commands";
import { DraftViews, useDraft } from "../../components/draft";
import { Checkbox, NameField, NumberField, Select, TextArea, TextField } from "../../components/field";
import { ResourcePicker } from "../../components/resource-picker";
import { navigate, type Params } from "../../components/router";
import { Section } from "../../components/section";
import { t } from "../../locales/tenant";
import { HardwareProfileField, isWindowsProfile } from "../hardware-profile";
import { isIso, proposedProfile } from "../images/card";
import { Cost, priceOf, publicIpPrice, sizePrice, sum, usePrices } from "../price";
import { QuotaNote, exceededQuota } from "../quota";
import { classLabel } from "../storage-class";
import { PasswordNotice, hasCredentials, keepKeys, lastKeyNames, needsCredentials } from "./access";
import { createInstancePermission } from "./actions";
import { imageName, loadCatalogue, type Catalogue } from "./catalogue";
import { needsPull, usePull, withPull } from "./distributions";
import { GroupPreview } from "./groups";
import { ImageCards, defaultGigabytes, imagesFor, minimumGigabytes } from "./images";
import { KeyFields, privateKeyError } from "./keys";
import { isCopy, launchCommand, launchNotes, toFields, toLaunch, type BootSource, type LaunchFields } from "./launch";
import { loginName, newPassword } from "./login";
import { Sizes, quotaExceededBy, smallestFirst } from "./sizes";
import { Summary } from "./summary";

const COLLECTIONS = { bootVolume: "block-storages", snapshot: "snapshots", backup: "backups" } as const;

const usesImage = (source: BootSource) => source === "image" || source === "iso";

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
function sourceDefaults(source: BootSource, { images, storageSkus }: Catalogue) {
  const [image] = imagesFor(source, images);
  return {
    source,
    sourceName: image ? imageName(image, images) : "",
    hardwareProfile: "",
    newTpm: false,
    volumeSku: usesImage(source) ? (defaultOf(storageSkus)?.metadata.name ?? "") : "",
    sizeGB: image ? String(defaultGigabytes(image)) : "",
  };
}

/** Returns the size to propose. Windows 11 and Windows Server need at least 2 vCPUs and 4 GB. */
function proposedSize({ skus, usage }: Catalogue, isWindows: boolean): string {
  const affordable = skus.filter((item) => !quotaExceededBy(item, usage));
  const enough = affordable.filter(({ spec }) => isWindows && spec.vCPU >= 2 && spec.ram >= 4 && !spec.gpu);
  return (smallestFirst(enough)[0] ?? defaultOf(affordable) ?? affordable[0] ?? defaultOf(skus))?.metadata.name ?? "";
}

function initialFields(catalogue: Catalogue, tenant: string): LaunchFields {
  return {
    ...sourceDefaults("image", catalogue),
    sku: proposedSize(catalogue, false),
    zone: "",
    network: DEFAULT_NETWORK,
    group: DEFAULT_NETWORK,
    addresses: "",
    publicIp: true,
    allowWeb: false,
    keys: { names: lastKeyNames(tenant, catalogue.keys), pasted: "" },
    userData: "",
    isProtected: false,
    watchdog: false,
  };
}

function Form({ catalogue, tenant, workspace }: { catalogue: Catalogue; tenant: string; workspace: string }) {
  const scope = { tenant, workspace };
  const [name, setName] = useState("");
  const [fields, setFields] = useState(() => initialFields(catalogue, tenant));
  const [password] = useState(newPassword);
  const [wantsPassword, setWantsPassword] = useState(false);
  const [storesKeys, setStoresKeys] = useState(true);
  const { busy, problem, run } = useTask();
  const { pull, progress } = usePull();
  const prices = usePrices();
  const set = (changes: Partial<LaunchFields>) => setFields((before) => ({ ...before, ...changes }));
  /** Returns the props that bind a control to a field. */
  const bind = <K extends keyof LaunchFields>(key: K) => ({
    value: fields[key],
    onValue: (value: LaunchFields[K]) => set({ [key]: value }),
  });
  const tick = (key: "publicIp" | "allowWeb" | "isProtected" | "newTpm" | "watchdog") => ({
    checked: fields[key],
    onValue: bind(key).onValue,
  });
  const { source, network } = fields;
  const isBridged = catalogue.bridged.includes(network);
  const imageOf = ({ source, sourceName }: LaunchFields) =>
    catalogue.images.find((item) => usesImage(source) && imageName(item, catalogue.images) === sourceName);
  const image = imageOf(fields);
  const entered = toLaunch(fields, catalogue.isNew);
  const profile = fields.hardwareProfile || proposedProfile(image);
  const isWindows = isWindowsProfile(profile);
  useEffect(() => {
    // A size that the user has chosen stays.
    if (fields.sku === proposedSize(catalogue, !isWindows)) set({ sku: proposedSize(catalogue, isWindows) });
  }, [isWindows]);
  const isIgnition = profile === "ignition";
  // The server generates the initial password of a Windows guest, and Ignition cannot read the cloud-config that sets one.
  const asksForCredentials = needsCredentials(image) && !isWindows && !isIgnition;
  const loginHints = isWindows
    ? { iso: t.windowsIsoLoginHint, disk: t.windowsLoginHint, keys: t.windowsKeysHint }
    : { iso: t.isoLoginHint, disk: isIgnition ? t.ignitionLoginHint : t.ownCredentialsHint, keys: `${t.sshKeysHint} ${t.createKeyHint}` };
  // Without a key, the password is the only way in. It is set through user data, and an instance has only one such document.
  const needsPassword = asksForCredentials && !hasCredentials(entered) && !fields.userData;
  const usesPassword = needsPassword || (wantsPassword && asksForCredentials);
  const draft = useDraft(usesPassword ? { userData: password.userData, ...entered } : entered, {
    format: "request",
    read: (written) => {
      const read = toFields(written);
      if (isIso(imageOf(read))) read.source = "iso";
      const keepsPassword = read.userData === password.userData;
      setWantsPassword(keepsPassword && (wantsPassword || hasCredentials({ ...written, userData: "" })));
      setFields(keepsPassword ? { ...read, userData: "" } : read);
    },
  });
  const launch = draft.document;
  const hasPassword = launch.userData === password.userData;
  const shownName = name || "web-1";
  const ref = `${collection("instances", scope)}/${shownName}`;
  const request = workflowRequest(ref, "launch", launch);
  const submit = (event: Event) => {
    event.preventDefault();
    if (busy || submitDisabledReason) return;
    void run(async () => {
      const sized = { ...launch };
      if (image && needsPull(image)) {
        // A download takes minutes, so report the most likely refusal before it.
        if (await find(ref)) throw new Error(t.errors.nameTaken(name));
        const pulled = await pull(image);
        if (!pulled) return;
        // The default size was proposed before the image's own size was known.
        if (launch.sizeGB === defaultGigabytes(image)) sized.sizeGB = defaultGigabytes(pulled);
      }
      const { warnings = [] } = await runWorkflow({ ...request, body: sized });
      confirmRequest(request);
      draft.forget();
      if (!(await keepKeys(tenant, launch, catalogue.keys, storesKeys))) warnings.push(t.keysNotStored);
      launchNotes.set(ref, { warnings, password: hasPassword ? password.text : undefined });
      navigate(`/t/${tenant}/w/${workspace}/instances/${name}${isIso(image) ? "/screen" : ""}`);
    });
  };
  const selectedSku = catalogue.skus.find((item) => item.metadata.name === fields.sku);
  const diskClass = fields.volumeSku ? catalogue.storageSkus.find((item) => item.metadata.name === fields.volumeSku) : defaultOf(catalogue.storageSkus);
  // The sizes of other sources are not known here. The server checks their quota.
  const bootGB = source === "bootVolume" ? 0 : Number(fields.sizeGB) || (image ? defaultGigabytes(image) : 0);
  const basePrice = sum(sizePrice(prices, selectedSku), priceOf(prices, diskClass, "gigabyte", image ? bootGB : 0));
  const addressPrice = entered.network?.publicIp ? publicIpPrice(prices) : undefined;
  const loginProblem =
    usesPassword && fields.userData
      ? t.passwordOrUserData
      : asksForCredentials && !hasCredentials(launch)
        ? t.nobodyCanLogIn
        : isIgnition && needsCredentials(image) && !hasCredentials(launch) && !launch.userData
          ? t.ignitionNeedsLogin
          : undefined;
  const otherUsage = {
    volumes: Number(source !== "bootVolume"),
    storageGB: bootGB,
    publicIps: Number(Boolean(entered.network?.publicIp)),
  };
  const exceeded = (selectedSku && quotaExceededBy(selectedSku, catalogue.usage)) ?? exceededQuota(catalogue.usage, otherUsage);
  const submitDisabledReason =
    usesImage(source) && !imagesFor(source, catalogue.images).length
      ? { image: t.noImages, iso: t.noIsoImages }[source]
      : (draft.syntaxError ??
        privateKeyError(fields.keys.pasted) ??
        (exceeded ? t.errors.quotaExceeded(exceeded) : loginProblem));
  // An installer without virtio drivers finds no disk, so this field is not among the advanced options for an ISO image.
  const hardwareField = <HardwareProfileField empty={t.hardwareFromSource} {...bind("hardwareProfile")} />;
  return (
    <form class="launch" onSubmit={submit}>
      <div class="choose" inert={Boolean(progress)}>
        <NameField value={name} onValue={setName} placeholder="web-1" hint={t.instanceNameHint} />
        <DraftViews draft={draft}>
          <Section title={t.operatingSystem}>
            {usesImage(source) && (
              <ImageCards
                images={catalogue.images}
                source={source}
                tenant={tenant}
                value={fields.sourceName}
                onValue={(sourceName, next) => {
                  const isOwnChoice = image && bootGB !== defaultGigabytes(image) && bootGB >= minimumGigabytes(next);
                  set({ sourceName, sizeGB: String(isOwnChoice ? bootGB : defaultGigabytes(next)) });
                }}
              />
            )}
            <div class="columns">
              <Select
                label={t.bootFrom}
                hint={source === "iso" && t.bootSourceHints.iso}
                value={source}
                onValue={(source) => set(sourceDefaults(source as BootSource, catalogue))}
                options={Object.entries({ ...t.bootSources, iso: t.installFromIso })}
              />
              {source === "iso" && hardwareField}
              {!usesImage(source) && (
                <ResourcePicker
                  key={source}
                  label={t.bootSources[source]}
                  collection={collection(COLLECTIONS[source], scope)}
                  hint={t.bootSourceHints[source]}
                  required
                  {...bind("sourceName")}
                />
              )}
            </div>
          </Section>
          <Section title={t.sizeAndDisk}>
            <Sizes skus={catalogue.skus} usage={catalogue.usage} prices={prices} {...bind("sku")} />
            {source !== "bootVolume" && (
              <div class="columns">
                <NumberField
                  label={t.bootVolumeSize}
                  min={minimumGigabytes(image)}
                  max={1_000_000}
                  placeholder={image ? String(defaultGigabytes(image)) : t.sameAsSource}
                  hint={t.bootVolumeSizeHint}
                  {...bind("sizeGB")}
                />
                <Select
                  label={t.storageClass}
                  {...bind("volumeSku")}
                  empty={image ? t.automatic : t.sameAsSource}
                  options={catalogue.storageSkus.map((item) => [item.metadata.name, classLabel(item, prices)] as const)}
                />
              </div>
            )}
          </Section>
          <Section title={t.login}>
            {!asksForCredentials && <p class="note">{source === "iso" ? loginHints.iso : loginHints.disk}</p>}
            <KeyFields tenant={tenant} hint={loginHints.keys} {...bind("keys")} />
            {entered.sshKeys && <Checkbox label={t.storeKeys} checked={storesKeys} onValue={setStoresKeys} />}
            {image && asksForCredentials && (
              <Checkbox
                label={t.consolePassword}
                checked={usesPassword}
                disabled={needsPassword}
                onValue={setWantsPassword}
                hint={
                  <>
                    {needsPassword ? t.passwordRequired : t.passwordHint}{" "}
                    {usesPassword && <PasswordNotice user={loginName(image)} password={password.text} />}
                  </>
                }
              />
            )}
          </Section>
          <Section title={t.connectivity}>
            <div class="columns">
              <Select
                label={t.network}
                options={[...catalogue.networks, ["", t.noNetwork]]}
                value={network}
                onValue={(chosen) => set({ network: chosen, addresses: "", publicIp: fields.publicIp && !catalogue.bridged.includes(chosen) })}
              />
              {(isBridged || fields.addresses) && (
                <TextField label={t.nicAddresses} hint={t.nicAddressesHint} placeholder={t.automatic} {...bind("addresses")} />
              )}
            </div>
            {network && (!isBridged || fields.publicIp) && <Checkbox label={t.publicIp} hint={t.publicIpHint} {...tick("publicIp")} />}
            {network && <Checkbox label={t.allowWeb} hint={t.allowWebHint} {...tick("allowWeb")} />}
          </Section>
          <Checkbox label={t.deletionProtection} hint={t.launchProtectionHint} {...tick("isProtected")} />
          <details>
            <summary>{t.advancedOptions}</summary>
            {isCopy(source) && <Checkbox label={t.newTpm} hint={t.newTpmHint} {...tick("newTpm")} />}
            <div class="columns">
              <Select label={t.zone} {...bind("zone")} empty={t.automatic} options={catalogue.zones} />
              <Select label={t.securityGroup} options={catalogue.groups} {...bind("group")} />
            </div>
            {network && <GroupPreview key={fields.group} scope={scope} name={fields.group} />}
            {source !== "iso" && <div class="columns">{hardwareField}</div>}
            <Checkbox label={t.watchdog} hint={t.watchdogHint} {...tick("watchdog")} />
            <TextArea
              label={t.userData}
              rows={5}
              placeholder={isIgnition ? '{"ignition": {"version": "3.3.0"}}' : "#cloud-config"}
              hint={isWindows ? t.windowsUserDataHint : isIgnition ? t.ignitionUserDataHint : t.userDataHint}
              {...bind("userData")}
            />
          </details>
        </DraftViews>
        <Commands
          snippets={withPull(image, {
            ...(!draft.extras.length && { rempart: launchCommand(shownName, launch, scope) }),
            requests: [request],
          })}
        />
      </div>
      <section class="summary">
        <h2>{t.summary}</h2>
        <Summary {...{ launch, image, bootGB, hasPassword, isWindows, isIgnition }} sku={selectedSku} hasDefaultGroup={catalogue.hasDefaultGroup} />
        <QuotaNote usage={catalogue.usage} wanted={otherUsage} />
        <Cost
          price={addressPrice ? sum(basePrice, addressPrice) : basePrice}
          covers={addressPrice ? t.publicInstanceCostHint : t.instanceCostHint}
        />
        <ErrorNotice>{loginProblem ?? problem}</ErrorNotice>
        <Button
          type="submit"
          kind="main"
          busy={busy}
          requires={createInstancePermission(scope)}
          disabledReason={submitDisabledReason}
        >
          {t.create}
        </Button>
        {progress}
      </section>
    </form>
  );
}
