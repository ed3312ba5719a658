// The life of every dialog. Each opening mounts its component anew, with the props that it had when its button was pressed.
//
// A form therefore starts from fresh values, and a concurrent change cannot turn its action into another. A component that holds a
// form's state must be wrapped in `dialog`: state outside the outermost wrapper never reaches the open dialog.

import { createContext, type ComponentChildren, type FunctionComponent } from "preact";
import { useContext, useState } from "preact/hooks";
import { Dormant } from "../api/poll";
import type { Resource } from "../api/resource";

export interface Opening {
  /** The resource as it was at the opening, if the dialog is about one. */
  view?: Resource<unknown, unknown> | undefined;
  onClose: (done: boolean) => void;
}

/** Tells a dialog's component whether it renders the button or the open dialog. */
export const DialogRole = createContext<{ open: () => void } | Opening | undefined>(undefined);

/** Shows the dialog of its children at once, without its button. */
export function Opened({ children, ...opening }: Opening & { children: ComponentChildren }) {
  const [first] = useState(() => children);
  return <DialogRole.Provider value={opening}>{first}</DialogRole.Provider>;
}

/** Wraps a component that renders one dialog button. If it has the prop `view`, concurrent changes to that resource are shown. */
export function dialog<Component extends (props: never) => ComponentChildren>(component: Component): Component {
  type Props = Pick<Opening, "view">;
  const Content = component as unknown as FunctionComponent<Props>;
  function Wrapper(props: Props) {
    const isNested = useContext(DialogRole) !== undefined;
    const [opened, setOpened] = useState<Props>();
    if (isNested) return <Content {...props} />;
    return (
      <>
        <DialogRole.Provider value={{ open: () => setOpened(props) }}>
          <Dormant.Provider value>
            <Content {...props} />
          </Dormant.Provider>
        </DialogRole.Provider>
        {opened && (
          <Opened view={opened.view} onClose={() => setOpened(undefined)}>
            <Content {...opened} />
          </Opened>
        )}
      </>
    );
  }
  return Wrapper as unknown as Component;
}
