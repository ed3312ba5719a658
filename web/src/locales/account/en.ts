// English text of passkeys and user accounts.

export const account = {
  signInWithPasskey: "Sign in with a passkey",
  lostPasskey: "Lost your passkey?",
  passkeysUnavailable:
    "Passkeys are not available, because this installation has no host name with a trusted certificate. An operator can set one up.",
  passkeysElsewhere: "Passkeys work only at this address:",
  passkeysUnsupported: "This browser does not support passkeys.",
  passkeyNotGiven:
    "The browser did not provide a passkey. Try again if you cancelled. Passkeys also fail if the browser does not trust this site’s certificate.",
  passkeyExists: "This device already has a passkey for your account. Use another device.",
  welcomeUser: (user: string) => `Welcome, ${user}`,
  invitationIntro:
    "Create a passkey to finish setting up your account. You then sign in with your fingerprint, face, screen lock or security key, without a password.",
  recoverAccount: "Recover your account",
  recoveryIntro:
    "Enter one of your recovery codes to create a new passkey. If you have none left, ask your operator to reset the account.",
  userName: "User name",
  recoveryCode: "Recovery code",
  passkeyName: "Name of the passkey",
  passkeyNameHint: "Helps you to recognise it later, such as “Laptop”.",
  createPasskey: "Create a passkey",
  backToSignIn: "Back to sign-in",
  saveCodes: "Save your recovery codes",
  saveCodesHint:
    "Each code lets you create one new passkey if you lose yours. They are shown only now. Keep them apart from your devices.",
  downloadCodes: "Download",
  codesSaved: "I have saved them",
  passkeys: "Passkeys",
  addPasskey: "Add a passkey",
  addPasskeyHint: "Confirm with a passkey that you already have, then create the new one.",
  removePasskey: "Remove",
  removePasskeyTitle: (name: string) => `Remove the passkey ${name}?`,
  removePasskeyHint: "It will no longer work, and your other sessions will end.",
  lastPasskey: "Add another passkey first.",
  recoveryCodes: "Recovery codes",
  codesLeft: (count: number) => `You have ${count} unused ${count === 1 ? "code" : "codes"}.`,
  replaceCodes: "Create new codes",
  replaceCodesHint: "Your current codes will stop working.",
  wasReset: (operator: string, date: string) =>
    `The operator ${operator} reset this account on ${date}. If you did not ask for that, check the activity of your tenants.`,
  wasRecovered: (date: string) =>
    `A recovery code was used on ${date}. Remove any passkey that is lost or not yours. If it was not you, also create new codes.`,
  noOwnAccount: "You signed in with a token or an identity provider, so there are no passkeys to manage.",
  usersIntro: "Users sign in with passkeys. To give one access, name their subject as the owner or a member of a tenant.",
  noUsers: "No users yet. Invite someone, and send them the link.",
  inviteUser: "Invite a user",
  invite: "Invite",
  newLink: "New link",
  newLinkHint: "The previous link will stop working.",
  subject: "Subject",
  fullName: "Full name",
  resetAccount: "Reset",
  resetHint:
    "All passkeys and recovery codes will be removed. First verify who asks for this. The user and their tenants will see that you reset the account.",
  sendLink: (user: string) => `Send this link only to ${user}. It is shown only now, and is valid once, for seven days.`,
  userStates: { active: "active", invited: "invited", closed: "no valid invitation" },
  deleteUserHint: "The user’s sessions will end. Their tenants and roles are kept.",
};
