// The form field for the subjects of owners and role assignments.
//
// The API accepts any subject, and `carol`, the subject of a token, is not the account `user:carol`. The field therefore offers known
// people by name, and questions an entry that may have been meant as an account.

import { useState } from "preact/hooks";
import { listFirstOrEmpty } from "../../api/call";
import { useLoaded } from "../../api/poll";
import type { User } from "../../api/resource";
import { Button } from "../../components/button";
import { LiteralField, Select } from "../../components/field";
import { t } from "../../locales/account";

export const USERS = "rempart.identity/v1/users";

export interface Person {
  subject: string;
  displayName?: string | undefined;
}

/** Returns a display name together with its subject, because display names are not unique. */
const personLabel = ({ subject, displayName }: Person) => (displayName ? `${displayName} (${subject})` : subject);

/** Returns the first 1,000 built-in accounts, which only operators may list. */
export function useAccounts(): Person[] {
  const users = useLoaded(() => listFirstOrEmpty<User>(USERS, 1000), []) ?? [];
  return users.map(({ spec, status }) => ({ subject: status.subject, displayName: spec.displayName }));
}

/** Returns the subject that `entered` may have been meant as, and whether that is a known person's. */
function alternativeTo(entered: string, people: readonly Person[]): (Person & { isKnown: boolean }) | undefined {
  const text = entered.toLowerCase();
  const others = people.filter(({ subject }) => subject !== entered);
  const namesake = others.find(({ subject }) => subject === `user:${text.replace(/^user:/, "")}`);
  if (namesake) return { ...namesake, isKnown: true };
  if (others.length < people.length) return undefined;
  const named = others.find(({ displayName }) => displayName?.toLowerCase() === text);
  if (named) return { ...named, isKnown: true };
  return /^[a-z0-9.-]+$/.test(text) ? { subject: `user:${text}`, isKnown: false } : undefined;
}

/** Returns the field and its state. With `list`, it starts with those subjects and takes several, separated by commas. */
export function useSubjects(label: string, people: readonly Person[], list?: readonly string[]) {
  const isList = list !== undefined;
  const [text, setText] = useState(list?.join(", ") ?? "");
  const [kept, setKept] = useState<string[]>([]);
  const subjects = (isList ? text.split(",") : [text]).map((item) => item.trim()).filter(Boolean);
  const setSubjects = (all: readonly string[]) => setText([...new Set(all)].join(", "));
  const doubts = subjects.flatMap((entered) => {
    const other = !kept.includes(entered) && alternativeTo(entered, people);
    return other ? { entered, other } : [];
  });
  const offered = people.filter(({ subject }) => !isList || !subjects.includes(subject));
  const options = offered.map((person) => [person.subject, personLabel(person)] as const).sort((a, b) => a[1].localeCompare(b[1]));
  const field = (
    <>
      {people.length > 0 && (
        <Select
          label={t.person}
          value={offered.find(({ subject }) => subject === subjects[0])?.subject ?? ""}
          onValue={(chosen) => setSubjects(isList ? [...subjects, chosen] : [chosen])}
          empty={t.choosePerson}
          options={options}
        />
      )}
      <LiteralField label={label} hint={t.subjectHint} required value={text} onValue={setText} />
      {doubts.map(({ entered, other }, position) => (
        <div key={position} class="notice busy" role="status">
          <p>{t.notAnAccount(entered, personLabel(other))}</p>
          <div class="row">
            <Button onClick={() => setSubjects(subjects.map((item) => (item === entered ? other.subject : item)))}>
              {t.useSubject(other.subject)}
            </Button>
            <Button kind="quiet" onClick={() => setKept([...kept, entered])}>
              {t.keepSubject(entered)}
            </Button>
          </div>
        </div>
      ))}
    </>
  );
  const blocking = doubts.find(({ other }) => other.isKnown);
  return { subjects, setSubjects, field, disabledReason: blocking && t.notAnAccount(blocking.entered, personLabel(blocking.other)) };
}
