// Presents an audit entry as sentences, such as "alice attached volume photos to instance web-1".

import { createContext } from "preact";
import { useContext } from "preact/hooks";
import { CREATION_WORKFLOWS } from "rempart-api";
import { metadataOf } from "../api/path";
import type { AuditChange, AuditEntry, TenantMember } from "../api/resource";
import { language } from "../locales";
import { t } from "../locales/activity";
import type { VerbForms } from "../locales/kind-entry";
import { kindEntry, kindLabel } from "../locales/kinds";
import { describeRef, forPeople } from "../messages/present";
import { ChangedFields } from "./activity-fields";

/** The members whose display names the sentences show. */
export const KnownMembers = createContext<readonly TenantMember[]>([]);

/** The workflows whose effect is a creation. */
const CREATIONS = [...CREATION_WORKFLOWS, "serve"];

/** The actions whose subject is an id, which means nothing to people. */
const WITHOUT_OBJECT = ["found", "sign-in", "approve-login", "sign-out", "sign-checkpoint"];

/** The actions whose subject is `MEMBER: TENANT`, where the member need not be an account. */
const ON_MEMBERS = ["invite-member", "remove-member"];

/** Matches a ref at the end of a subject, which may begin with the purpose of a connection. */
const REF = /(?:^|: )([a-z]+\.[a-z-]+\/v\d\w*\/\S+)$/;

/** Returns the resource that an entry is about, if it names one. */
export const refOf = ({ action, subject }: AuditEntry) =>
  // In a tenant's trail, an event of an account has the subject `user:NAME: TENANT`.
  subject.startsWith("user:") && action !== "join-tenant" ? `rempart.identity/v1/users/${subject.split(":")[1]}` : REF.exec(subject)?.[1];

const nounOf = (ref: string) => kindLabel(metadataOf(ref).kind);
const named = (words: string, ref: string) => (
  <>
    {words} <b>{describeRef(ref, false)}</b>
  </>
);

function Sentence({ entry, change: { action, resource } }: { entry: AuditEntry; change: AuditChange }) {
  const members = useContext(KnownMembers);
  // Display names are neither unique nor verified, so an audit log must also show the subject.
  const person = (subject: string, name: string | undefined) => (name ? `${name} (${subject})` : subject);
  const purpose = ["redeem", "sign-out"].includes(action) ? entry.subject.split(": ")[0]! : "";
  const ref = refOf(entry);
  const verbs: Partial<Record<string, VerbForms>> = { ...t.verbs, ...(ref && kindEntry(metadataOf(ref).kind)?.verbs?.[language]) };
  const forms = verbs[purpose] ?? verbs[CREATIONS.includes(action) ? "create" : action];
  const actor = ["system", "enrolment"].includes(entry.actor) ? "Rempart" : person(entry.actor, entry.actorName);
  if (!forms) return <div>{t.labelled(actor, `${action} ${forPeople(entry.subject)}`)}</div>;
  const start = `${actor} ${entry.accepted ? t.did(forms[0]) : t.triedTo(forms[1])}`;
  if (ON_MEMBERS.includes(action)) {
    const member = entry.subject.replace(REF, "");
    return (
      <div title={entry.subject}>
        {start} <b>{person(member, members.find(({ subject }) => subject === member)?.displayName)}</b>
      </div>
    );
  }
  const withObject = (object: string) => named(t.contract(`${start} ${t.theKind(nounOf(object))}`), object);
  const part = /^(?:bucket|key) ([^:]+): /.exec(entry.subject)?.[1];
  // Sign-ins and plans are recorded against the region.
  const hasNoObject = WITHOUT_OBJECT.includes(action) || Boolean(purpose && ref?.startsWith("seca.region/"));
  return (
    <div title={entry.subject}>
      {hasNoObject ? start : ref ? withObject(resource ?? ref) : `${start} ${forPeople(entry.subject)}`}{" "}
      {resource && ref && named(t.holder(action, nounOf(ref)), ref)}
      {part && `(${part})`}
    </div>
  );
}

function Sentences({ entry }: { entry: AuditEntry }) {
  const changes = entry.changes ?? [{ action: entry.action }];
  return (
    <>
      {changes.map((change) => (
        <Sentence key={change.action + change.resource} entry={entry} change={change} />
      ))}
      <ChangedFields fields={entry.fields} />
    </>
  );
}

/** Describes the entries of one request, in the order of their steps. The first names the workflow, if there is one. */
export function RequestSentences({ entries: [first, ...steps] }: { entries: readonly AuditEntry[] }) {
  // `configure` creates or changes its resource, and only its steps tell which.
  const isCreation =
    first?.action === "configure" && steps.some(({ subject, changes }) => subject === first.subject && changes?.[0]?.action === "create");
  return (
    <>
      {first && <Sentences entry={isCreation ? { ...first, action: "create" } : first} />}
      {steps.length > 0 && (
        <details class="steps">
          <summary>{t.furtherSteps(steps.length)}</summary>
          {steps.map((entry) => (
            <Sentences key={entry.action + entry.subject} entry={entry} />
          ))}
        </details>
      )}
    </>
  );
}
