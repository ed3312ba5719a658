// English sentences for audit entries.

/** The past tense and the infinitive of each action. Other actions are shown under their API names. */
const verbs: Record<string, readonly [done: string, tried: string]> = {
  put: ["changed", "change"],
  create: ["created", "create"],
  delete: ["deleted", "delete"],
  start: ["started", "start"],
  stop: ["stopped", "stop"],
  restart: ["restarted", "restart"],
  resize: ["resized", "resize"],
  rebuild: ["rebuilt", "rebuild"],
  restore: ["restored", "restore"],
  reinitialize: ["reinitialised", "reinitialise"],
  "upgrade-hardware": ["upgraded the virtual hardware of", "upgrade the virtual hardware of"],
  attach: ["attached", "attach"],
  detach: ["detached", "detach"],
  "attach-nic": ["attached a network interface to", "attach a network interface to"],
  "detach-nic": ["detached a network interface from", "detach a network interface from"],
  grow: ["enlarged", "enlarge"],
  label: ["changed the labels of", "change the labels of"],
  protect: ["protected", "protect"],
  unprotect: ["removed the protection of", "remove the protection of"],
  move: ["moved", "move"],
  unlock: ["unlocked", "unlock"],
  fill: ["uploaded data to", "upload data to"],
  download: ["downloaded or checked", "download"],
  "download-failed": ["could not download", "download"],
  "add-key": ["added an API key to", "add an API key to"],
  "revoke-key": ["revoked an API key of", "revoke an API key of"],
  redeem: ["connected to", "connect to"],
  "sign-in": ["signed in", "sign in"],
  cordon: ["cordoned", "cordon"],
  uncordon: ["uncordoned", "uncordon"],
  drain: ["drained", "drain"],
  cancel: ["cancelled", "cancel"],
  revoke: ["revoked", "revoke"],
  "fail-over": ["failed over", "fail over"],
};

export const activity = {
  verbs,
  did: (verb: string) => verb,
  triedTo: (verb: string) => `tried to ${verb}`,
  /** Returns what precedes the name of a resource. */
  theKind: (noun: string) => noun,
  /** Returns what precedes the name of the resource that another one is attached to or detached from. */
  holder: (action: string, noun: string) => `${action === "attach" ? "to" : "from"} ${noun}`,
  furtherSteps: (count: number) => (count === 1 ? "1 further step" : `${count} further steps`),
};
