// Who has access to a tenant or to the installation, when they last used it, and who needs a second factor.

import { useState } from "preact/hooks";
import { createPermission } from "../../api/dry-run";
import { apiPath, collection } from "../../api/path";
import { usePolled } from "../../api/poll";
import type { AccessReport, SecondFactorRule, SubjectAccess } from "../../api/resource";
import { RequestButton } from "../../components/action-buttons";
import { cliIn, command } from "../../components/commands";
import { Select } from "../../components/field";
import { ago, dateTime, formatList } from "../../components/format";
import { useSession } from "../../components/frame";
import { Table } from "../../components/listing";
import { dialog } from "../../components/opening";
import { Section } from "../../components/section";
import { Badge } from "../../components/state";
import { withCommonText } from "../../locales";
import { en, fr } from "../../locales/access";
import { USERS } from "./subjects";

const t = withCommonText({ en, fr });

interface Props {
  /** Absent for the installation. */
  tenant?: string | undefined;
  /** Returns the title of a role. */
  roleTitle?: (role: string) => string;
}

const accessPath = (tenant?: string) => apiPath(`rempart.identity/v1/${tenant ? `tenants/${tenant}/` : ""}access`);
const nameOf = ({ subject, displayName }: SubjectAccess) => (subject === "*" ? t.everyMember : (displayName ?? subject));

const ChangeRule = dialog(({ tenant, report }: Props & { report: AccessReport }) => {
  const { subject } = useSession();
  const [rule, setRule] = useState<SecondFactorRule>(report.secondFactor ?? "nobody");
  const rules: SecondFactorRule[] = tenant ? ["nobody", "everyone"] : ["nobody", "operators", "everyone"];
  const affected = report.subjects.filter((one) => one.lacksSecondFactor).map(nameOf);
  const words = ["access", "second-factor", rule];
  return (
    <RequestButton
      label={t.secondFactor}
      confirm={t.saveRule}
      blocked={!report.subjects.some((one) => one.hasFullAccess && one.subject === subject) && t.ruleForOwners}
      requires={createPermission(tenant ? collection("role-assignments", { tenant }) : USERS)}
      request={{ method: "POST", path: accessPath(tenant), body: { secondFactor: rule } }}
      rempart={tenant ? cliIn({ tenant }, ...words) : command("rempart", ...words, "--installation")}
    >
      <Select
        label={t.requiredOf}
        options={rules.map((one) => [one, t.rules[one]] as const)}
        value={rule}
        onValue={(chosen) => setRule(chosen as SecondFactorRule)}
      />
      {rule !== "nobody" && <p>{t.ruleHint}</p>}
      {rule !== "nobody" && affected.length > 0 && <p>{t.affected(formatList(affected))}</p>}
    </RequestButton>
  );
});

export function AccessReview({ tenant, roleTitle = (role) => role }: Props) {
  const { now: report } = usePolled<AccessReport>(accessPath(tenant), 10_000);
  if (!report) return null;
  const describeAccess = ({ hasFullAccess, grants }: SubjectAccess) => {
    if (hasFullAccess) return tenant ? t.isOwner : t.isOperator;
    return grants.map((name) => {
      const { roles = [], workspaces } = report.grants?.[name] ?? {};
      const titles = roles.map(roleTitle).join(", ");
      return <div key={name}>{workspaces ? t.roleIn(titles, workspaces.join(", ")) : titles}</div>;
    });
  };
  return (
    <Section title={t.accessReview} action={<ChangeRule tenant={tenant} report={report} />}>
      <p>{report.requiredByOperator ? t.requiredByOperator : t.ruleStates[report.secondFactor ?? "nobody"]}</p>
      <Table<SubjectAccess>
        caption={t.accessReview}
        rows={report.subjects}
        keyOf={({ subject }) => subject}
        columns={[
          { title: t.who, cell: (one) => <span title={one.subject}>{nameOf(one)}</span> },
          { title: t.access, cell: describeAccess },
          {
            title: t.lastUse,
            cell: ({ subject, lastUses: [last] }) => (last ? <span title={dateTime(last.at)}>{ago(last.at)}</span> : subject !== "*" && t.noUse),
          },
          {
            title: t.credential,
            cell: ({ lacksSecondFactor, lastUses: [last] }) =>
              last && <Badge tone={lacksSecondFactor ? "off" : "good"}>{t.credentials[last.credential]}</Badge>,
          },
        ]}
      />
      {report.recordedSince && <small>{t.recordedSince(dateTime(report.recordedSince))}</small>}
    </Section>
  );
}
