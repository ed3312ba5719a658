// The list and the detail page of a kind, derived from its declaration in the API.

import { managedReason } from "../../api/managed";
import { collectionOfKind } from "../../api/path";
import type { MenuKind, Resource } from "../../api/resource";
import { DeleteAction, DetailFrame, detailPage, type DetailProps } from "../../components/detail-frame";
import { Fact } from "../../components/fact";
import { ListFrame } from "../../components/list-frame";
import type { Page } from "../../components/router";
import { language } from "../../locales";
import { kindEntry, kindTitle } from "../../locales/kinds";
import { t } from "../../locales/tenant";
import { OVERRIDES } from "../overrides";
import { CreateFromYaml } from "../resources";
import { declaredColumns } from "./columns";

export async function loadDeclaredPages(kind: MenuKind): Promise<{ list: Page; detail: Page }> {
  const { create, cells: loadCells, panels, manual } = OVERRIDES[kind] ?? {};
  const [text, Create, cells, Panels] = await Promise.all([kindEntry(kind)?.text?.(), create?.(), loadCells?.(), panels?.()]);
  const list: Page = ({ params: { tenant = "", workspace } }) => {
    const scope = { tenant, workspace };
    const { headings, intro, empty = t.noResourcesYet } = text?.[language] ?? {};
    const withGuide = manual && (
      <>
        <p>{empty}</p>
        <a href={`/manual/${manual}.html`}>{t.documentation}</a>
      </>
    );
    return (
      <ListFrame kind={kind} scope={scope} intro={intro} columns={declaredColumns(kind, headings, cells)} empty={withGuide || empty}>
        {Create ? <Create scope={scope} /> : <CreateFromYaml inside={collectionOfKind(kind, scope)} kind={kindTitle(kind)} />}
      </ListFrame>
    );
  };
  function Content({ view, scope }: DetailProps<Resource<unknown>>) {
    const { headings, deleteHint = t.deleteResourceHint } = text?.[language] ?? {};
    return (
      <DetailFrame view={view} actions={<DeleteAction view={view} hint={deleteHint} />} readOnlyReason={managedReason(view)}>
        <dl class="facts">
          {declaredColumns(kind, headings, cells).map(({ title, cell, isFact }) => isFact && <Fact term={title}>{cell(view)}</Fact>)}
        </dl>
        {Panels && <Panels view={view} scope={scope} />}
      </DetailFrame>
    );
  }
  return { list, detail: detailPage(kind, Content, (name) => t.resourceNotFound(name)) };
}
