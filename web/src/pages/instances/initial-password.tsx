// The password that cloudbase-init sets at the first boot of a Windows guest. It is fetched only on request, and never stored.

import { useState } from "preact/hooks";
import { call } from "../../api/call";
import { writePermission } from "../../api/dry-run";
import type { InitialPassword, Instance } from "../../api/resource";
import { Button, ErrorNotice } from "../../components/button";
import { CopyButton } from "../../components/commands";
import { useTask } from "../../components/dialog";
import { t } from "../../locales/tenant";
import { consolePath } from "./console-socket";

export function ShowInitialPassword({ view }: { view: Instance }) {
  const { name, ref, tenant = "", workspace } = view.metadata;
  const [password, setPassword] = useState<string>();
  const { busy, problem, run } = useTask();
  const path = `${consolePath({ tenant, workspace }, name)}/guest/password`;
  const load = async () => setPassword((await call<InitialPassword>({ method: "GET", path })).password);
  return (
    <>
      <div class="row">
        <Button busy={busy} requires={writePermission(ref)} onClick={() => (password ? setPassword(undefined) : void run(load))}>
          {password ? t.hideInitialPassword : t.showInitialPassword}
        </Button>
        {password && (
          <span class="copyable">
            <code>{password}</code> <CopyButton text={password} />
          </span>
        )}
      </div>
      {password && <p>{t.initialPasswordHint}</p>}
      <ErrorNotice>{problem}</ErrorNotice>
    </>
  );
}
