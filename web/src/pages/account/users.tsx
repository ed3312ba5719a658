// The operator's list of user accounts, with invitations and resets.

import { useState } from "preact/hooks";
import { call, create, createRequest, orRemove, type Request } from "../../api/call";
import { createPermission, writePermission } from "../../api/dry-run";
import { apiPath } from "../../api/path";
import type { SignInLink, User } from "../../api/resource";
import { command } from "../../components/commands";
import { DialogButton, type Attempt } from "../../components/dialog";
import { Checkbox, NameField, TextField, useForm } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
import { dialog } from "../../components/opening";
import { DeleteButton } from "../../components/resource";
import { Badge } from "../../components/state";
import { t } from "../../locales/account";
import { Amounts, DEFAULT_AMOUNTS, quotaOf } from "../region/tenants";
import { AccessReview } from "./access";
import { showInvitationLink } from "./secrets";
import { USERS } from "./subjects";

const inviteRequest = (name: string, reset = false): Request => ({
  method: "POST",
  path: `${apiPath(`${USERS}/${name}`)}/invitation`,
  body: { reset },
});

function UserState({ status }: User) {
  if (status.passkeys.length) return <Badge tone="good">{t.userStates.active}</Badge>;
  const isOpen = Date.parse(status.invitationExpiresAt ?? "") > Date.now();
  return <Badge tone={isOpen ? "busy" : "off"}>{t.userStates[isOpen ? "invited" : "closed"]}</Badge>;
}

const invite = async (person: string, request: Request) => showInvitationLink(person, (await call<SignInLink>(request)).url);

const InviteUser = dialog(() => {
  const { form, bind, tick } = useForm({ name: "", fullName: "", hasTenant: true, amounts: DEFAULT_AMOUNTS });
  const { name, fullName, hasTenant, amounts } = form;
  const [typedTenant, setTenant] = useState<string>();
  const [user, displayName, quota] = [name || "alice", fullName.trim() || undefined, quotaOf(amounts)];
  const tenant = typedTenant || user;
  const [ref, body] = [`${USERS}/${user}`, { spec: { displayName } }];
  const onboarding: Request = { method: "POST", path: apiPath("rempart.identity/v1/onboarding"), body: { user, displayName, tenant, quota } };
  const task = async ({ signal }: Attempt) => {
    if (hasTenant) return invite(displayName ?? user, onboarding);
    await create(ref, body);
    // Without its invitation, the account would only block the name.
    await orRemove(ref, signal, () => invite(displayName ?? user, inviteRequest(user)));
  };
  const limits = Object.entries(quota).map((limit) => limit.join("="));
  const tenantFlags = hasTenant ? ["--new-tenant", tenant, ...(limits.length ? ["--quota", limits.join()] : [])] : [];
  return (
    <DialogButton
      label={t.inviteUser}
      kind="main"
      confirm={t.invite}
      isSilent
      requires={createPermission(USERS)}
      snippets={{
        rempart: command("rempart", "user", "invite", user, displayName && `--display-name=${displayName}`, ...tenantFlags),
        requests: hasTenant ? [onboarding] : [createRequest(ref, body), inviteRequest(user)],
      }}
      task={task}
    >
      <div class="columns">
        <NameField label={t.userName} placeholder="alice" {...bind("name")} />
        <TextField label={t.fullName} maxLength={128} {...bind("fullName")} />
      </div>
      <Checkbox label={t.withNewTenant} {...tick("hasTenant")} />
      {hasTenant && (
        <>
          <NameField label={t.tenantName} value={typedTenant ?? name} onValue={setTenant} />
          <Amounts {...bind("amounts")} />
        </>
      )}
    </DialogButton>
  );
});

export function Users() {
  const actions = (user: User) => {
    const [{ name }, reset] = [user.metadata, user.status.passkeys.length > 0];
    const label = reset ? t.resetAccount : t.newLink;
    return (
      <div class="row end">
        <DialogButton
          label={label}
          kind="quiet"
          title={`${label} · ${name}`}
          danger={reset}
          {...(reset && { typed: name })}
          isSilent
          requires={writePermission(user.metadata.ref)}
          snippets={{
            rempart: command("rempart", "user", reset ? "reset" : "invite", name, reset && "--yes"),
            requests: [inviteRequest(name, reset)],
          }}
          task={() => invite(user.spec.displayName ?? name, inviteRequest(name, reset))}
        >
          <p>{reset ? t.resetHint : t.newLinkHint}</p>
        </DialogButton>
        <DeleteButton view={user} typed={name} hint={t.deleteUserHint} />
      </div>
    );
  };
  return (
    <>
      <ListFrame<User>
        kind="user"
        intro={t.usersIntro}
        empty={t.noUsers}
        columns={[
          { title: t.subject, cell: ({ status }) => <code>{status.subject}</code> },
          { title: t.fullName, cell: ({ spec }) => spec.displayName },
          { title: t.invitedBy, cell: ({ status: { invitedBy } }) => invitedBy && <a href={`/region/tenants/${invitedBy}`}>{invitedBy}</a> },
          { title: t.state, cell: (user) => <UserState {...user} /> },
          { title: t.passkeys, cell: ({ status }) => status.passkeys.length, number: true, wide: true },
          { title: "", cell: actions },
        ]}
      >
        <InviteUser />
      </ListFrame>
      <AccessReview />
    </>
  );
}
