// The operator's list of user accounts, with invitations and resets.

import { useState } from "preact/hooks";
import { call, create, createRequest, remove, type Request } from "../../api/call";
import { apiPath } from "../../api/path";
import type { SignInLink, User } from "../../api/resource";
import { CopyButton, command } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { NameField, TextField } from "../../components/field";
import { Listing } from "../../components/listing";
import { DeleteButton } from "../../components/resource";
import { Badge } from "../../components/state";
import { t } from "../../locales/account";

const USERS = "rempart.identity/v1/users";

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

export function Users() {
  const [link, setLink] = useState<{ name: string; url: string }>();
  const [name, setName] = useState("");
  const [fullName, setFullName] = useState("");
  const invite = async (name: string, reset?: boolean) => setLink({ name, url: (await call<SignInLink>(inviteRequest(name, reset))).url });
  const [ref, body] = [`${USERS}/${name || "alice"}`, { spec: { displayName: fullName.trim() || undefined } }];
  const createAndInvite = async () => {
    await create(ref, body);
    // Without its invitation, the account would only block the name.
    await invite(name).catch((error: unknown) => remove(ref).finally(() => Promise.reject(error)));
  };
  const actions = (user: User) => {
    const [{ name }, reset] = [user.metadata, user.status.passkeys.length > 0];
    const label = reset ? t.resetAccount : t.newLink;
    return (
      <div class="row end">
        <DialogButton
          label={label}
          kind="quiet"
          title={`${label} · ${name}`}
          confirm={label}
          danger={reset}
          {...(reset && { typed: name })}
          isSilent
          requires={createRequest(user.metadata.ref, body)}
          snippets={{
            rempart: command("rempart", "user", reset ? "reset" : "invite", name, reset && "--yes"),
            requests: [inviteRequest(name, reset)],
          }}
          task={() => invite(name, reset)}
        >
          <p>{reset ? t.resetHint : t.newLinkHint}</p>
        </DialogButton>
        <DeleteButton view={user} kind="user" typed={name}>
          {t.deleteUserHint}
        </DeleteButton>
      </div>
    );
  };
  return (
    <>
      <h1>{t.nav.users}</h1>
      <p>{t.usersIntro}</p>
      {link && (
        <div class="notice" role="status">
          <p>{t.sendLink(link.name)}</p>
          <span class="copyable">
            <code>{link.url}</code> <CopyButton text={link.url} />
          </span>
        </div>
      )}
      <Listing<User>
        collection={USERS}
        caption={t.nav.users}
        empty={<p>{t.noUsers}</p>}
        columns={[
          { title: t.subject, cell: ({ status }) => <code>{status.subject}</code> },
          { title: t.fullName, cell: ({ spec }) => spec.displayName, wide: true },
          { title: t.state, cell: (user) => <UserState {...user} /> },
          { title: t.passkeys, cell: ({ status }) => status.passkeys.length, number: true, wide: true },
          { title: "", cell: actions },
        ]}
      >
        <DialogButton
          label={t.inviteUser}
          kind="main"
          title={t.inviteUser}
          confirm={t.invite}
          isSilent
          onOpen={() => (setName(""), setFullName(""))}
          snippets={{
            rempart: command("rempart", "user", "invite", name || "alice", fullName && `--display-name=${fullName}`),
            requests: [createRequest(ref, body), inviteRequest(name || "alice")],
          }}
          task={createAndInvite}
        >
          <NameField label={t.userName} placeholder="alice" value={name} onValue={setName} />
          <TextField label={t.fullName} maxLength={128} value={fullName} onValue={setFullName} />
        </DialogButton>
      </Listing>
    </>
  );
}
