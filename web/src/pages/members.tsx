// Access control for a tenant: owners, role assignments, custom roles and service accounts.

import { useState } from "preact/hooks";
import { asName, collection, tenantRef } from "../api/path";
import type { Role, RoleAssignment, ServiceAccount, Tenant } from "../api/resource";
import { useResource, useWatch } from "../api/watch";
import { ErrorNotice } from "../components/button";
import { CreateButton } from "../components/create-button";
import { asList, asText } from "../components/draft";
import { Select, TextField } from "../components/field";
import { formatList } from "../components/format";
import { Table } from "../components/listing";
import type { Params } from "../components/router";
import { DeleteButton, ResourceLink } from "../components/resource";
import { t } from "../locales/tenant";
import { AddKey, Keys, NewAccount } from "./service-accounts";
import { NewRole } from "./role";

/** The delete button for a role, a role assignment or a service account. */
const deleteButton = (view: Role | RoleAssignment | ServiceAccount) => (
  <DeleteButton view={view} kind={view.metadata.kind}>
    {t.revokeAccessHint}
  </DeleteButton>
);

export function Members({ params }: { params: Params }) {
  const { tenant = "" } = params;
  const { view } = useResource<Tenant>(tenantRef(tenant));
  const kinds = ["role-assignments", "service-accounts", "roles", "workspaces"] as const;
  const { items, current, problem } = useWatch(kinds.map((kind) => collection(kind, { tenant })));
  const of = <R,>(kind: string) => [...items.values()].filter((item) => item.metadata.kind === kind) as unknown as R[];
  const assignments = of<RoleAssignment>("role-assignment");
  const accounts = of<ServiceAccount>("service-account");
  const roles = of<Role>("role").map((role) => role.metadata.name);
  const own = of<Role>("role").filter((role) => !role.metadata.name.startsWith("seca."));
  const workspaces = of<Role>("workspace").map((item) => item.metadata.name);
  return (
    <>
      <h1>{t.nav.members}</h1>
      <ErrorNotice>{problem?.message}</ErrorNotice>
      {view && (
        <section>
          <h2>{t.owners}</h2>
          <p>{formatList(view.spec.owners)}</p>
          <small>{t.ownersHint}</small>
        </section>
      )}
      <section>
        <div class="row">
          <h2>{t.roles}</h2>
          <span class="end">
            <AssignRole tenant={tenant} roles={roles} workspaces={workspaces} existing={assignments} />
          </span>
        </div>
        {assignments.length ? (
          <Table
            caption={t.roles}
            rows={assignments}
            keyOf={(item) => item.metadata.ref}
            columns={[
              { title: t.subject, cell: (view) => <ResourceLink view={view}>{formatList(view.spec.subs)}</ResourceLink> },
              { title: t.role, cell: ({ spec }) => spec.roles.map((role) => role.replace(/^seca\./, "")).join(", ") },
              {
                title: t.scope,
                cell: ({ spec }) => spec.scopes.map((scope) => scope.workspaces?.join(", ") || t.wholeTenant).join("; "),
              },
              { title: "", cell: deleteButton },
            ]}
          />
        ) : (
          !problem && <div class="empty">{current ? t.noRoleAssignments : t.loading}</div>
        )}
      </section>
      <section>
        <div class="row">
          <h2>{t.customRoles}</h2>
          <span class="end">
            <NewRole tenant={tenant} />
          </span>
        </div>
        {own.length ? (
          <Table
            caption={t.customRoles}
            rows={own}
            keyOf={(item) => item.metadata.ref}
            columns={[
              { title: t.name, cell: (view) => <ResourceLink view={view} /> },
              { title: "", cell: deleteButton },
            ]}
          />
        ) : (
          !problem && <div class="empty">{current ? t.noCustomRoles : t.loading}</div>
        )}
      </section>
      <section>
        <div class="row">
          <h2>{t.serviceAccounts}</h2>
          <span class="end">
            <NewAccount tenant={tenant} />
          </span>
        </div>
        {accounts.length ? (
          <Table
            caption={t.serviceAccounts}
            rows={accounts}
            keyOf={(item) => item.metadata.ref}
            columns={[
              { title: t.name, cell: (view) => <ResourceLink view={view} /> },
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
              {
                title: "",
                cell: (view) => (
                  <div class="row end">
                    <AddKey view={view} />
                    {deleteButton(view)}
                  </div>
                ),
              },
            ]}
          />
        ) : (
          !problem && <div class="empty">{current ? t.noServiceAccounts : t.loading}</div>
        )}
      </section>
    </>
  );
}

interface AssignRoleProps {
  tenant: string;
  roles: string[];
  workspaces: string[];
  existing: RoleAssignment[];
}

function AssignRole({ tenant, roles, workspaces, existing }: AssignRoleProps) {
  const [subject, setSubject] = useState("");
  const [role, setRole] = useState("seca.workspace-editor");
  const [workspace, setWorkspace] = useState("");
  const stem = asName(`${subject}-${role.replace(/^seca\./, "")}-${workspace}`.slice(0, 56));
  // Different subjects, such as `a.b` and `a-b`, can have the same stem.
  let name = stem;
  for (let count = 2; existing.some(({ metadata }) => metadata.name === name); count++) name = `${stem}-${count}`;
  const isSame = ({ spec }: RoleAssignment) =>
    spec.subs.includes(subject.trim()) &&
    spec.roles.includes(role) &&
    spec.scopes.some((scope) => (scope.workspaces ?? []).join() === workspace);
  const ref = `${collection("role-assignments", { tenant })}/${name}`;
  const body = { spec: { roles: [role], subs: [subject.trim()], scopes: [workspace ? { workspaces: [workspace] } : {}] } };
  return (
    <CreateButton
      label={t.assignRole}
      kind="main"
      title={t.assignRole}
      confirm={t.assignRole}
      resource={{ ref, body }}
      read={(_, { subs, roles, scopes }) => {
        setSubject(asText(asList(subs)[0]));
        setRole(asText(asList(roles)[0]));
        setWorkspace(asText(asList((asList(scopes)[0] as { workspaces?: unknown } | null)?.workspaces)[0]));
      }}
      disabledReason={existing.some(isSame) ? t.errors.roleAssigned : undefined}
    >
      <TextField label={t.subject} required maxLength={288} value={subject} onValue={setSubject} hint={t.subjectHint} />
      <Select
        label={t.role}
        value={role}
        onValue={setRole}
        options={roles.map((item) => [item, t.roleDescriptions[item as keyof typeof t.roleDescriptions] ?? item])}
      />
      <Select
        label={t.scope}
        value={workspace}
        onValue={setWorkspace}
        options={[["", t.wholeTenant], ...workspaces.map((item) => [item, item] as const)]}
      />
    </CreateButton>
  );
}
