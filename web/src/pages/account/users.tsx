// The operator's list of user accounts, with invitations and resets.

import { useState } from "preact/hooks";
import { call, create, createRequest, remove, type Request } from "../../api/call";
import { createPermission, writePermission } from "../../api/dry-run";
import { apiPath } from "../../api/path";
import type { SignInLink, User } from "../../api/resource";
import { command } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { Checkbox, NameField, TextField } from "../../components/field";
import { ListFrame } from "../../components/list-frame";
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

function InviteUser() {
  const [name, setName] = useState("");
  const [fullName, setFullName] = useState("");
  const [hasTenant, setHasTenant] = useState(true);
  const [typedTenant, setTenant] = useState<string>();
  const [amounts, setAmounts] = useState(DEFAULT_AMOUNTS);
  const [user, displayName, quota] = [name || "alice", fullName.trim() || undefined, quotaOf(amounts)];
  const tenant = typedTenant || user;
  const [ref, body] = [`${USERS}/${user}`, { spec: { displayName } }];
  const onboarding: Request = { method: "POST", path: apiPath("rempart.identity/v1/onboarding"), body: { user, displayName, tenant, quota } };
  const task = async () => {
    if (hasTenant) return invite(displayName ?? user, onboarding);
    await create(ref, body);
    // Without its invitation, the account would only block the name.
    await invite(displayName ?? user, inviteRequest(user)).catch((error: unknown) => remove(ref).finally(() => Promise.reject(error)));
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
      onOpen={() => (setName(""), setFullName(""), setTenant(undefined))}
      snippets={{
        rempart: command("rempart", "user", "invite", user, displayName && `--display-name=${displayName}`, ...tenantFlags),
        requests: hasTenant ? [onboarding] : [createRequest(ref, body), inviteRequest(user)],
      }}
      task={task}
    >
      <div class="columns">
        <NameField label={t.userName} placeholder="alice" value={name} onValue={setName} />
        <TextField label={t.fullName} maxLength={128} value={fullName} onValue={setFullName} />
      </div>
      <Checkbox label={t.withNewTenant} checked={hasTenant} onValue={setHasTenant} />
      {hasTenant && (
        <>
          <NameField label={t.tenantName} value={typedTenant ?? name} onValue={setTenant} />
          <Amounts amounts={amounts} onAmount={(what, amount) => setAmounts({ ...amounts, [what]: amount })} />
        </>
      )}
    </DialogButton>
  );
}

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
