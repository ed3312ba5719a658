// Shows the secrets that the server returns only once: recovery codes and invitation links.
//
// Their dialog is rendered outside the application's tree, so no navigation, polling or change of session can remove it. Only its
// button closes it.

import { render, type ComponentChildren } from "preact";
import { Button } from "../../components/button";
import { CopyButton } from "../../components/commands";
import { download } from "../../components/download";
import { t } from "../../locales/account";

/** Shows `content`, and resolves once the user has pressed the button `confirm`. */
function showOnce(title: string, confirm: string, content: ComponentChildren): Promise<void> {
  const dialog = document.body.appendChild(document.createElement("dialog"));
  const prevent = (event: Event) => event.preventDefault();
  dialog.setAttribute("aria-label", title);
  dialog.oncancel = prevent;
  // Browsers close a dialog at the second Escape, even if it is cancelled.
  dialog.onclose = () => dialog.showModal();
  addEventListener("beforeunload", prevent);
  return new Promise((resolve) => {
    const close = () => {
      removeEventListener("beforeunload", prevent);
      render(null, dialog);
      dialog.remove();
      document.getElementById("main")?.focus({ preventScroll: true });
      resolve();
    };
    render(
      <section>
        {/* The heading takes the focus, so that a repeated Enter from the previous form presses no button. */}
        <h2 tabIndex={-1}>{title}</h2>
        {content}
        <div class="row end">
          <Button kind="main" onClick={close}>
            {confirm}
          </Button>
        </div>
      </section>,
      dialog,
    );
    dialog.showModal();
    dialog.querySelector("h2")?.focus();
  });
}

export function showRecoveryCodes(user: string, codes: readonly string[] = []): Promise<void> {
  const file = [t.labelled(t.recoveryCodes, location.origin), t.labelled(t.userName, user), "", ...codes, ""].join("\n");
  return showOnce(
    t.saveCodes,
    t.codesSaved,
    <>
      <p>{t.saveCodesHint}</p>
      <p>
        {t.keepUserName} <b>{user}</b>
      </p>
      <pre tabIndex={0}>{codes.join("\n")}</pre>
      <div class="row">
        <CopyButton text={file} />
        <Button kind="quiet" onClick={() => download(`${location.hostname}-${user}-recovery-codes.txt`, file, "text/plain")}>
          {t.downloadCodes}
        </Button>
      </div>
    </>,
  );
}

export function showInvitationLink(person: string, url: string): void {
  void showOnce(
    t.invitationLink,
    t.linkCopied,
    <>
      <p>{t.sendLink(person)}</p>
      <p class="notice">
        <code>{url}</code> <CopyButton text={url} />
      </p>
    </>,
  );
}
