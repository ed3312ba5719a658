// The members of a tenant, whom its owners invite and remove.

import { useState } from "preact/hooks";
import { call, type Request } from "../../api/call";
import { createPermission } from "../../api/dry-run";
import { collection, membersPath } from "../../api/path";
import type { MemberInvitation, TenantMember, TenantMemberList } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { NameChoices, useNames } from "../../components/choices";
import { cliIn } from "../../components/commands";
import { DialogButton } from "../../components/dialog";
import { Select, TextField, useForm, type Binding } from "../../components/field";
import { dateTime } from "../../components/format";
import { useSession } from "../../components/frame";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { t } from "../../locales/tenant";
import { showInvitationLink } from "./secrets";

export const DEFAULT_ROLE = "seca.workspace-editor";

const describeRole = (role: string) => t.roleDescriptions[role as keyof typeof t.roleDescriptions] ?? role;

/** Returns the title of a role, which is its description up to the colon. */
export const roleTitle = (role: string) => describeRole(role).replace(/\s?:.*/, "");

export const RoleField = ({ tenant, ...field }: Binding & { tenant: string }) => (
  <Select label={t.role} options={useNames(collection("roles", { tenant })).map((role) => [role, describeRole(role)])} {...field} />
);

interface ActionProps {
  tenant: string;
  blocked: string | false;
}

const InviteMember = dialog(({ tenant, blocked, left }: ActionProps & { left: number }) => {
  const { form, bind } = useForm({ name: "", role: DEFAULT_ROLE, workspaces: [] as string[] });
  const { name, role, workspaces } = form;
  const [chosenImages, setImages] = useState<string[]>([]);
  const images = workspaces.length ? chosenImages : [];
  const displayName = name.trim();
  const request: Request = { method: "POST", path: membersPath(tenant), body: { displayName, role, workspaces, images } };
  const scope = [...workspaces.flatMap((workspace) => ["--in-workspace", workspace]), ...images.flatMap((image) => ["--image", image])];
  return (
    <DialogButton
      label={t.inviteMember}
      kind="main"
      confirm={t.invite}
      isSilent
      blocked={blocked || (left === 0 && t.noInvitationsLeft)}
      requires={createPermission(collection("role-assignments", { tenant }))}
      snippets={{
        rempart: cliIn({ tenant }, "member", "invite", displayName || "Bob Martin", "--role", role, ...scope),
        requests: [request],
      }}
      task={async () => showInvitationLink(displayName, (await call<MemberInvitation>(request)).url)}
    >
      <p>{t.inviteMemberHint(left)}</p>
      <TextField label={t.name} required maxLength={128} placeholder="Bob Martin" autocomplete="off" {...bind("name")} />
      <RoleField tenant={tenant} {...bind("role")} />
      <NameChoices label={t.workspaces} collection={collection("workspaces", { tenant })} {...bind("workspaces")} />
      <small>{workspaces.length ? t.roleInWorkspaces : t.roleInTenant}</small>
      {workspaces.length > 0 && (
        <NameChoices label={t.allowedImages} collection={collection("images", { tenant })} value={images} onValue={setImages} />
      )}
    </DialogButton>
  );
});

function RemoveMember({ tenant, blocked, member }: ActionProps & { member: TenantMember }) {
  const { subject, displayName = subject, invitationExpiresAt } = member;
  const request: Request = { method: "DELETE", path: `${membersPath(tenant)}?subject=${encodeURIComponent(subject)}` };
  return (
    <RequestButton
      label={t.removeFromTenant}
      kind="quiet"
      danger
      title={t.removeFromTenantTitle(displayName)}
      isSilent
      blocked={blocked}
      requires={createPermission(collection("role-assignments", { tenant }))}
      request={request}
      rempart={cliIn({ tenant }, "member", "remove", subject)}
    >
      <p>{invitationExpiresAt ? t.withdrawInvitationHint : t.removeFromTenantHint}</p>
    </RequestButton>
  );
}

function InvitationState({ until }: { until: string }) {
  const isOpen = Date.parse(until) > Date.now();
  return (
    <div title={dateTime(until)}>
      <Badge tone={isOpen ? "busy" : "off"}>{isOpen ? t.invitationPending : t.invitationExpired}</Badge>
    </div>
  );
}

export function People({ tenant, list }: { tenant: string; list: TenantMemberList }) {
  const { subject } = useSession();
  const blocked = !list.items.some((member) => member.owner && member.subject === subject) && t.ownersOnly;
  return (
    <Section title={t.people} action={<InviteMember {...{ tenant, blocked }} left={list.invitationsLeft} />}>
      <Table<TenantMember>
        caption={t.people}
        // The tenant's service accounts have their own section.
        rows={list.items.filter(({ subject, owner }) => owner || !subject.startsWith(`sa:${tenant}/`))}
        keyOf={({ subject }) => subject}
        columns={[
          {
            title: t.name,
            cell: ({ subject, displayName = subject, invitationExpiresAt }) => (
              <>
                {displayName}
                {invitationExpiresAt && <InvitationState until={invitationExpiresAt} />}
              </>
            ),
          },
          { title: t.subject, cell: ({ subject }) => <code>{subject}</code> },
          { title: t.roles, cell: ({ owner, roles }) => (owner ? t.owner : roles.map(roleTitle).join(", ")) },
          { title: "", cell: (member) => !member.owner && <RemoveMember {...{ tenant, blocked, member }} /> },
        ]}
      />
      <small>{t.ownersHint}</small>
    </Section>
  );
}
