//! The members of a tenant, and the invitations with which its owners add people.
//!
//! A member is a subject that owns the tenant, has a role in it, or is one of its service accounts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Timestamp;
use crate::session::SignInLink;

/// Path of a tenant's members. Administrators list them with GET. Owners invite with POST, and remove with `DELETE ?subject=`.
pub const MEMBERS: &str = "/providers/rempart.identity/v1/tenants/{tenant}/members";
/// Path that describes an invitation to the holder of its link.
pub const INVITATIONS: &str = "/session/invitations";
/// Path at which a caller who already has an identity accepts a tenant's invitation.
pub const MEMBERSHIPS: &str = "/session/memberships";

/// Annotation of a role assignment with one subject: the display name under which the tenant knows that member.
pub const DISPLAY_NAME: &str = "rempart.member.display-name";

/// The role with which the invitations of 0.5.0 let members use all of the tenant's images.
pub const IMAGE_USER: &str = "image-user";

/// A member of a tenant.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantMember {
    /// The subject, as role assignments name it.
    pub subject: String,
    /// The person's name, if an invitation or an operator has given it to the tenant.
    pub display_name: Option<String>,
    /// Whether the member owns the tenant.
    pub owner: bool,
    /// The roles that are assigned to the subject, in any scope.
    pub roles: Vec<String>,
    /// Expiry of the tenant's invitation, as long as it has not been accepted.
    pub invitation_expires_at: Option<Timestamp>,
}

/// The response to a GET of [`MEMBERS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TenantMemberList {
    /// The members, by subject.
    pub items: Vec<TenantMember>,
    /// The number of people that the tenant can still invite.
    pub invitations_left: u32,
}

/// Request body of a POST to [`MEMBERS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InviteMember {
    /// The person's name; 1..128 characters.
    pub display_name: String,
    /// An existing role.
    pub role: String,
    /// The existing workspaces in which the role applies. Without any, it applies to the whole tenant.
    #[serde(default)]
    pub workspaces: Vec<String>,
    /// The tenant's images that a person who is limited to workspaces may use; at most 256. Shared images are always usable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<String>,
    /// Whether to refuse an invitation that would grant any of the tenant's images.
    #[serde(default)]
    pub no_images: bool,
}

/// The response to a POST to [`MEMBERS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberInvitation {
    /// The subject of the new account.
    pub subject: String,
    /// The link to send to the person.
    #[serde(flatten)]
    pub link: SignInLink,
}

/// The two parts of an invitation link, `#invitation=USER:SECRET`. Request body of [`INVITATIONS`] and [`MEMBERSHIPS`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InvitationSecret {
    /// Name of the account.
    pub user: String,
    /// The secret.
    pub secret: String,
}

/// The response of [`INVITATIONS`] and [`MEMBERSHIPS`].
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InvitationInfo {
    /// The name of the invited person.
    pub display_name: Option<String>,
    /// The tenant that invites; absent for an operator's invitation, which can only create a passkey.
    pub tenant: Option<String>,
}
