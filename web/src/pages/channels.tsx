// The forms of a notification channel, and the topics and the history on its derived pages.

import { useState } from "preact/hooks";
import { withSpec } from "../api/change";
import { collection, metadataOf, type Scope } from "../api/path";
import type { Notification, NotificationChannel, Topic } from "../api/resource";
import { workflowRequest } from "../api/workflow";
import { EditButton, RequestButton } from "../components/action-buttons";
import { command, flag } from "../components/commands";
import { CreateButton } from "../components/create-button";
import { asText } from "../components/draft";
import { Checkbox, LiteralField, NameField, Select, useForm, type Binding } from "../components/field";
import { dateTime } from "../components/format";
import { Table } from "../components/listing";
import { dialog } from "../components/opening";
import { Section } from "../components/section";
import { Badge } from "../components/state";
import { Chips, CopyRow, RelativeTime } from "../components/values";
import { language, withCommonText } from "../locales";
import { en, fr } from "../locales/channels";
import { ApiMessage } from "../messages";

const t = withCommonText({ en, fr });

const TOPICS = Object.keys(en.topics) as Topic[];
const LANGUAGES = [["en", "English"], ["fr", "Français"]] as const;
const TONES = { pending: "busy", delivered: "good", failed: "bad" } as const;
const BLANK = { name: "", type: "email", email: "", url: "", signingSecret: "", language: language as string };

const newSecret = () => `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))))}`;

/** Returns the topics for a spec. With all of them, the field is left out, so that the channel also gets later ones. */
const specTopics = (topics: Topic[]) => (topics.length < TOPICS.length ? topics : undefined);

export const CHANNEL_CELLS = {
  TOPICS: ({ spec: { topics } }: NotificationChannel) => topics?.map((topic) => t.topics[topic] ?? topic).join(", ") || t.allTopics,
};

function TopicFields({ value, onValue }: Binding<Topic[]>) {
  const choose = (topic: Topic, isOn: boolean) => onValue(TOPICS.filter((one) => (one === topic ? isOn : value.includes(one))));
  return (
    <fieldset>
      <legend>{t.headings.TOPICS}</legend>
      {TOPICS.map((topic) => (
        <Checkbox key={topic} label={t.topics[topic]} checked={value.includes(topic)} onValue={(isOn) => choose(topic, isOn)} />
      ))}
    </fieldset>
  );
}

export const CreateChannel = dialog(({ scope: { tenant } }: { scope: Scope }) => {
  const { form, set, bind } = useForm({ ...BLANK, signingSecret: newSecret() });
  const [topics, setTopics] = useState(TOPICS);
  const [name, isEmail, chosen] = [form.name || "alerts", form.type === "email", specTopics(topics)];
  const [email, url] = [form.email.trim(), form.url.trim()];
  const spec = { ...(isEmail ? { email } : { url, signingSecret: form.signingSecret }), ...(chosen && { topics: chosen }), language: form.language };
  const flags = [isEmail ? flag("--email", email) : flag("--url", url), flag("--topics", chosen?.join()), flag("--language", form.language)];
  return (
    <CreateButton
      label={t.createChannel}
      kind="main"
      resource={{ ref: `${collection("notification-channels", { tenant })}/${name}`, body: { spec } }}
      read={(name, { email, url, signingSecret, topics, language = "en" }) => {
        const texts = { email: asText(email), url: asText(url), language: asText(language) };
        set({ name, type: url === undefined ? "email" : "url", signingSecret: asText(signingSecret) || form.signingSecret, ...texts });
        setTopics(Array.isArray(topics) ? TOPICS.filter((topic) => topics.includes(topic)) : TOPICS);
      }}
      rempart={command("rempart", "channel", "create", name, "-t", tenant, ...flags)}
      disabledReason={topics.length ? undefined : t.noTopic}
    >
      <NameField {...bind("name")} placeholder="alerts" />
      <Select {...bind("type")} label={t.channelType} options={Object.entries(t.channelTypes)} />
      {isEmail ? (
        <LiteralField {...bind("email")} label={t.headings.EMAIL} hint={t.emailHint} required />
      ) : (
        <LiteralField {...bind("url")} label={t.headings.URL} hint={t.urlHint} required placeholder="https://" />
      )}
      <Select {...bind("language")} label={t.messageLanguage} options={LANGUAGES} />
      <TopicFields value={topics} onValue={setTopics} />
    </CreateButton>
  );
});

const EditChannel = dialog(({ view }: { view: NotificationChannel }) => {
  const stored = { url: view.spec.url ?? "", language: (view.spec.language ?? "en") as string };
  const { form, bind } = useForm(stored);
  const [topics, setTopics] = useState(view.spec.topics ?? TOPICS);
  const changes: Record<string, unknown> = { ...(stored.url && { url: form.url.trim() }), language: form.language, topics: specTopics(topics) };
  return (
    <EditButton
      view={view}
      label={t.edit}
      title={t.labelled(t.edit, view.metadata.name)}
      disabledReason={topics.length ? undefined : t.noTopic}
      edit={(latest) => withSpec(latest, changes)}
    >
      {stored.url && <LiteralField {...bind("url")} label={t.headings.URL} required />}
      <Select {...bind("language")} label={t.messageLanguage} options={LANGUAGES} />
      <TopicFields value={topics} onValue={setTopics} />
    </EditButton>
  );
});

function History({ notifications }: { notifications: Notification[] }) {
  const names = ({ resources, resourceCount }: Notification) => [
    ...resources.map(({ ref, detail }) => metadataOf(ref).name + (detail ? ` (${detail})` : "")),
    ...(resourceCount > resources.length ? [t.andMore(resourceCount - resources.length)] : []),
  ];
  return (
    <Section title={t.deliveries}>
      <Table
        caption={t.deliveries}
        rows={notifications}
        keyOf={({ id }) => id}
        empty={t.noDeliveries}
        columns={[
          { title: t.event, cell: ({ type }) => t.events[type as keyof typeof t.events] ?? <code>{type}</code> },
          { title: t.affected, wide: true, cell: (one) => <Chips texts={names(one)} /> },
          { title: t.delivery, cell: ({ delivery }) => <Badge tone={TONES[delivery]}>{t.deliveryStates[delivery]}</Badge> },
          { title: t.attempts, wide: true, number: true, cell: ({ attempts }) => attempts },
          { title: t.eventTime, number: true, cell: ({ at }) => <RelativeTime at={at} /> },
        ]}
        remark={({ error, nextAttemptAt }) =>
          error && (
            <small>
              <ApiMessage>{error}</ApiMessage> {nextAttemptAt && t.nextAttempt(dateTime(nextAttemptAt))}
            </small>
          )
        }
      />
    </Section>
  );
}

const EnterCode = dialog(({ view: { metadata } }: { view: NotificationChannel }) => {
  const [code, setCode] = useState("");
  return (
    <RequestButton
      label={t.enterCode}
      kind="main"
      request={workflowRequest(metadata.ref, "confirm-address", { code })}
      rempart={command("rempart", "channel", "confirm", metadata.name, code || "CODE", "-t", metadata.tenant)}
    >
      <LiteralField label={t.confirmationCode} value={code} onValue={setCode} required />
    </RequestButton>
  );
});

export function ChannelPanels({ view, scope: { tenant } }: { view: NotificationChannel; scope: Scope }) {
  const { metadata: { name, ref }, spec, status } = view;
  return (
    <>
      <div class="row">
        {!status.confirmed && <EnterCode view={view} />}
        <RequestButton
          label={status.confirmed ? t.sendTest : t.resendCode}
          request={workflowRequest(ref, "send-test", {})}
          rempart={command("rempart", "channel", "test", name, "-t", tenant)}
        >
          <p>{t.deliveryHint}</p>
        </RequestButton>
        <EditChannel view={view} />
      </div>
      {spec.signingSecret && (
        <details>
          <summary>{t.showSecret}</summary>
          <CopyRow text={spec.signingSecret} />
        </details>
      )}
      <History notifications={status.notifications} />
    </>
  );
}
