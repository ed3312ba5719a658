// Audits the page with axe-core, and then each kind of dialog that its buttons open. It confirms no dialog, and returns its findings.

const [withDialogs] = arguments;
const found = [];
const pause = () => new Promise((done) => setTimeout(done, 100));

async function checkAccessibility(part) {
  const { violations } = await axe.run(part, { resultTypes: ["violations"] });
  found.push(...violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`));
}

function checkWidths() {
  if (document.documentElement.scrollWidth > innerWidth) found.push("it is wider than the window");
  for (const button of document.querySelectorAll(".facts button:not(dialog *)")) {
    const excess = button.getBoundingClientRect().right - button.closest(".facts > *").getBoundingClientRect().right;
    if (excess > 1) found.push(`${button.textContent} is wider than its column`);
  }
}

const send = window.fetch;
let pending = 0;

/** Counts the requests in progress, and reports any that changes something. */
async function observedFetch(path, options = {}) {
  if ((options.method ?? "GET") !== "GET" && !/dry-?run/i.test(path)) found.push(`an unconfirmed dialog has sent ${options.method} ${path}`);
  pending++;
  try {
    const response = await send(path, options);
    await response.clone().arrayBuffer();
    return response;
  } finally {
    pending--;
  }
}

/** Waits until the page has drawn the answers to its requests. Effects run after a frame, which is late on a busy server. */
async function settle() {
  for (let quiet = 0; quiet < 2; quiet = pending || document.querySelector("dialog:not([open], .palette)") ? 0 : quiet + 1) {
    await new Promise(requestAnimationFrame);
    await pause();
  }
}

async function open(opener) {
  opener.click();
  await settle();
  return document.querySelector("dialog[open]");
}

async function cancel(dialog) {
  dialog.querySelector("form > .end button").click();
  await settle();
}

const fieldsOf = (dialog) => [...dialog.querySelectorAll(":is(input, select, textarea):enabled:not([type=file], [type=time])")];
const isTick = ({ type }) => type === "checkbox" || type === "radio";

/** Returns the values of a form, without the time that some default names contain. */
const valuesOf = (dialog) => JSON.stringify(fieldsOf(dialog).map((field) => (isTick(field) ? field.checked : field.value))).replace(/(-\d\d){4}/, "");

/** Changes every field, from the last to the first, because a choice hides only later fields. Returns whether the form has reacted. */
async function changeAllFields(dialog) {
  const before = dialog.textContent;
  let hasReacted = false;
  for (const field of fieldsOf(dialog).reverse()) {
    if (isTick(field)) field.click();
    else if (field.options) field.selectedIndex = (field.selectedIndex + 1) % field.options.length;
    else field.value = field.type === "number" ? "77" : "changed=yes";
    if (!isTick(field)) field.dispatchEvent(new Event(field.options ? "change" : "input", { bubbles: true }));
    await new Promise((done) => setTimeout(done));
    hasReacted ||= dialog.textContent !== before;
  }
  await settle();
  return hasReacted;
}

/** Checks that a dialog takes input, forgets it when it is cancelled, and writes nothing. */
async function checkDialog(opener) {
  const dialog = await open(opener);
  if (!dialog) return;
  await checkAccessibility(dialog);
  const initial = valuesOf(dialog);
  const mustReact = dialog.querySelector(".field :is(input:not([type=file]), textarea)") && dialog.querySelector(".commands");
  if (!(await changeAllFields(dialog)) && mustReact) found.push(`${opener.textContent} ignores its fields; wrap its component in dialog()`);
  const isChanged = valuesOf(dialog) !== initial;
  await cancel(dialog);
  if (!isChanged) return;
  const again = await open(opener);
  if (valuesOf(again) !== initial) found.push(`${opener.textContent} reopens with ${valuesOf(again)} instead of ${initial}`);
  await cancel(again);
}

return (async () => {
  await checkAccessibility(document);
  checkWidths();
  const openers = [...document.querySelectorAll("main [aria-haspopup=dialog]:not([aria-disabled=true])")];
  window.fetch = observedFetch;
  for (const opener of withDialogs ? new Map(openers.map((one) => [one.textContent, one])).values() : []) await checkDialog(opener);
  window.fetch = send;
  return found;
})();
