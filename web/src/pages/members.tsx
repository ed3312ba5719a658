// Access control for a tenant: members, role assignments, custom roles, service accounts and their review.

import { useState } from "preact/hooks";
import { asName, collection, membersPath, tenantRef } from "../api/path";
import { usePolled } from "../api/poll";
import type { Role, RoleAssignment, ServiceAccount, Tenant, TenantMemberList } from "../api/resource";
import { useResource, useWatch } from "../api/watch";
import { ErrorNotice } from "../components/button";
import { NameSelect } from "../components/choices";
import { actionsColumn, deleteColumn, nameColumn } from "../components/columns";
import { CreateButton } from "../components/create-button";
import { errorMessage } from "../components/dialog";
import { asList, asText } from "../components/draft";
import { formatList } from "../components/format";
import { ResourceTable } from "../components/listing";
import { dialog } from "../components/opening";
import type { Params } from "../components/router";
import { DeleteButton, ResourceLink } from "../components/resource";
import { Section } from "../components/section";
import { t } from "../locales/tenant";
import { AccessReview } from "./account/access";
import { DEFAULT_ROLE, People, RoleField, roleTitle } from "./account/members";
import { useSubjects, type Person } from "./account/subjects";
import { AddKey, Keys, NewAccount } from "./service-accounts";
import { NewRole } from "./role";

export function Members({ params }: { params: Params }) {
  const { tenant = "" } = params;
  const { view } = useResource<Tenant>(tenantRef(tenant));
  const { now: members, error } = usePolled<TenantMemberList>(membersPath(tenant), 5000);
  const people = members?.items ?? [];
  const labelOf = (subject: string) => people.find((person) => person.subject === subject)?.displayName ?? subject;
  const kinds = ["role-assignments", "service-accounts", "roles"] as const;
  const { items, current, problem } = useWatch(kinds.map((kind) => collection(kind, { tenant })));
  const of = <R,>(kind: string) => [...items.values()].filter((item) => item.metadata.kind === kind) as unknown as R[];
  const assignments = of<RoleAssignment>("role-assignment");
  const accounts = of<ServiceAccount>("service-account");
  const own = of<Role>("role").filter((role) => !role.metadata.name.startsWith("seca."));
  const isLoading = (!current && !problem) || (!members && !error);
  return (
    <>
      <h1>{t.nav.members}</h1>
      <ErrorNotice>{problem?.message ?? (error ? errorMessage(error) : undefined)}</ErrorNotice>
      {members && <People tenant={tenant} list={members} />}
      {view && !members && Boolean(error) && (
        <Section title={t.owners}>
          <p>{formatList(view.spec.owners)}</p>
          <small>{t.ownersHint}</small>
        </Section>
      )}
      <Section title={t.roles} action={<AssignRole tenant={tenant} people={people} existing={assignments} isLoading={isLoading} />}>
        <ResourceTable
          caption={t.roles}
          rows={assignments}
          empty={!problem && (current ? t.noRoleAssignments : t.loading)}
          columns={[
            { title: t.name, cell: (view) => <ResourceLink view={view}>{formatList(view.spec.subs.map(labelOf))}</ResourceLink> },
            { title: t.role, cell: ({ spec }) => spec.roles.map(roleTitle).join(", ") },
            {
              title: t.scope,
              cell: ({ spec }) => spec.scopes.map((scope) => scope.workspaces?.join(", ") || t.wholeTenant).join("; "),
            },
            deleteColumn(t.revokeAccessHint),
          ]}
        />
      </Section>
      <Section title={t.customRoles} action={<NewRole tenant={tenant} />}>
        <ResourceTable
          caption={t.customRoles}
          rows={own}
          empty={!problem && (current ? t.noCustomRoles : t.loading)}
          columns={[nameColumn(), deleteColumn(t.revokeAccessHint)]}
        />
      </Section>
      <Section title={t.serviceAccounts} action={<NewAccount tenant={tenant} />}>
        <ResourceTable
          caption={t.serviceAccounts}
          rows={accounts}
          empty={!problem && (current ? t.noServiceAccounts : t.loading)}
          columns={[
            nameColumn(),
            {
              title: t.subject,
              cell: ({ metadata }) => (
                <code>
                  sa:{tenant}/{metadata.name}
                </code>
              ),
              wide: true,
            },
            { title: t.keys, cell: (view) => <Keys view={view} /> },
            actionsColumn<ServiceAccount>((view) => (
              <div class="row end">
                <AddKey view={view} />
                <DeleteButton view={view} hint={t.revokeAccessHint} />
              </div>
            )),
          ]}
        />
      </Section>
      {members && <AccessReview tenant={tenant} roleTitle={roleTitle} />}
    </>
  );
}

interface AssignRoleProps {
  tenant: string;
  isLoading: boolean;
  people: readonly Person[];
  existing: RoleAssignment[];
}

const AssignRole = dialog(({ tenant, isLoading, people, existing }: AssignRoleProps) => {
  const { subjects, setSubjects, field, disabledReason } = useSubjects(t.subject, people);
  const [subject = ""] = subjects;
  const [role, setRole] = useState(DEFAULT_ROLE);
  const [workspace, setWorkspace] = useState("");
  const stem = asName(`${subject}-${role.replace(/^seca\./, "")}-${workspace}`.slice(0, 56));
  // Different subjects, such as `a.b` and `a-b`, can have the same stem.
  let name = stem;
  for (let count = 2; existing.some(({ metadata }) => metadata.name === name); count++) name = `${stem}-${count}`;
  const isSame = ({ spec }: RoleAssignment) =>
    spec.subs.includes(subject) &&
    spec.roles.includes(role) &&
    spec.scopes.some((scope) => (scope.workspaces ?? []).join() === workspace);
  const ref = `${collection("role-assignments", { tenant })}/${name}`;
  const body = { spec: { roles: [role], subs: [subject], scopes: [workspace ? { workspaces: [workspace] } : {}] } };
  return (
    <CreateButton
      label={t.assignRole}
      confirm={t.assignRole}
      blocked={isLoading && t.loading}
      resource={{ ref, body }}
      read={(_, { subs, roles, scopes }) => {
        setSubjects([asText(asList(subs)[0])]);
        setRole(asText(asList(roles)[0]));
        setWorkspace(asText(asList((asList(scopes)[0] as { workspaces?: unknown } | null)?.workspaces)[0]));
      }}
      disabledReason={existing.some(isSame) ? t.roleAssigned : disabledReason}
    >
      {field}
      <RoleField tenant={tenant} value={role} onValue={setRole} />
      <NameSelect label={t.scope} collection={collection("workspaces", { tenant })} empty={t.wholeTenant} value={workspace} onValue={setWorkspace} />
    </CreateButton>
  );
});
