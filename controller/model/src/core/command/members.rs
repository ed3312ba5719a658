//! Commands that bring people into a tenant, or remove them. They hold digests, never secrets.

use rempart_api::Urn;
use rempart_api::tenancy::Quota;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// See [`super::Command::Member`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberCommand {
    /// The tenant.
    pub tenant: Urn,
    /// The change.
    pub event: MemberEvent,
}

impl MemberCommand {
    /// Returns whether this is an invitation that grants individual images.
    pub(crate) fn names_images(&self) -> bool {
        matches!(&self.event, MemberEvent::Invite { image_access: Some(access), .. } if !access.images.is_empty())
    }
}

/// A change to the members of a tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "camelCase", deny_unknown_fields)]
#[allow(missing_docs)] // The variants describe their fields.
pub enum MemberEvent {
    /// An operator creates the tenant with this uid and quota, and the account of its owner.
    Onboard { account: InvitedAccount, tenant_uid: Uuid, quota: Quota },
    /// An owner creates an account and its role assignment, unless the tenant has already created `limit` accounts.
    /// With `image_access`, a second assignment lets the account use images of the tenant.
    Invite {
        account: InvitedAccount,
        assignment_uid: Uuid,
        role: String,
        workspaces: Vec<String>,
        limit: u32,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        image_access: Option<ImageAccess>,
    },
    /// The actor holds the invitation with this digest, and takes the place of the unused account `user`.
    Join { user: Uuid, digest: String },
    /// An owner takes away all roles of a subject. The account of an operator is never deleted with them.
    Remove { subject: String, is_operator: bool },
}

/// The role and the assignment that let an invited account use images of its tenant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ImageAccess {
    /// The uid of the role, if the tenant does not have it yet.
    pub role_uid: Uuid,
    /// The uid of the role assignment.
    pub assignment_uid: Uuid,
    /// The names of the images. Entries of cluster version 6 have none, and grant all images through the role `image-user`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
}

/// A new account with an open invitation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InvitedAccount {
    /// The user name, without the prefix `user:`.
    pub name: String,
    /// The account's uid.
    pub uid: Uuid,
    /// The person's name.
    pub display_name: Option<String>,
    /// The digest of the invitation's secret.
    pub digest: String,
}

impl InvitedAccount {
    /// Returns the account's subject.
    pub fn subject(&self) -> String {
        format!("{}{}", rempart_api::user::SUBJECT_PREFIX, self.name)
    }
}
