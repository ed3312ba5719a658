// The columns that many tables share. They are functions, because their titles depend on the current language.

import type { Resource } from "../api/resource";
import { t } from "../locales";
import { ago } from "./format";
import type { Column } from "./listing";
import { PageLink } from "./page-link";
import { DeleteButton, ResourceLink } from "./resource";
import { State } from "./state";

type AnyColumn = Column<Resource<unknown, unknown>>;

/** Shows the name as a link to the YAML editor. */
export const nameColumn = (): AnyColumn => ({ title: t.name, cell: (view) => <ResourceLink view={view} /> });

/** Shows the name as a link to the resource's page. */
export const pageColumn = (): AnyColumn => ({ title: t.name, cell: ({ metadata }) => <PageLink to={metadata.ref} /> });

export const stateColumn = (): Column<Resource<unknown>> => ({ title: t.state, cell: (view) => <State view={view} /> });

export const createdColumn = (): AnyColumn => ({ title: t.created, cell: ({ metadata }) => ago(metadata.createdAt), wide: true });

/** Holds the buttons of a row. Only screen readers get its heading. */
export const actionsColumn = <R,>(cell: Column<R>["cell"]): Column<R> => ({ title: "", cell });

/** Offers deletion as a row's only action. `hint` describes the consequences. */
export const deleteColumn = (hint: string): AnyColumn => actionsColumn((view) => <DeleteButton view={view} hint={hint} />);
