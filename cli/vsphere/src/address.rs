//! The address of a server, as a user writes it: `vsphere://USER@HOST[:PORT]`.

use std::fmt;
use std::str::FromStr;

use reqwest::Url;

/// The beginning of an address.
pub const SCHEME: &str = "vsphere://";

/// A server, and the account with which it is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerAddress {
    /// The user name, such as `administrator@vsphere.local` or `root`.
    pub user: String,
    pub(crate) url: Url,
}

impl FromStr for ServerAddress {
    type Err = &'static str;

    /// The error never repeats the text, which may contain a password.
    fn from_str(text: &str) -> Result<ServerAddress, &'static str> {
        let parts = text.strip_prefix(SCHEME).and_then(|rest| rest.rsplit_once('@'));
        let (user, host) =
            parts.filter(|(user, _)| !user.is_empty()).ok_or("the address has no user name")?;
        if user.contains(':') {
            return Err(
                "the address must not contain a password, because other users of this machine could read it",
            );
        }
        let url =
            Url::parse(&format!("https://{host}")).map_err(|_| "the address has no valid host and port")?;
        if !["/", "/sdk", "/ui", "/ui/"].contains(&url.path()) || url.query().is_some() {
            return Err("the address must end after its host and port; choose guests with --guest");
        }
        Ok(ServerAddress {
            user: percent_encoding::percent_decode_str(user).decode_utf8_lossy().into_owned(),
            url,
        })
    }
}

impl fmt::Display for ServerAddress {
    /// Shows the host and the port.
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str(self.url.authority())
    }
}

#[test]
fn user_names_need_no_escapes_and_passwords_are_refused() {
    for (text, user, host) in [
        ("administrator@vsphere.local@vc.example/", "administrator@vsphere.local", "vc.example"),
        ("a%40b@[::1]:8443/sdk", "a@b", "[::1]:8443"),
        ("CORP\\ada@esx1", "CORP\\ada", "esx1"),
    ] {
        let address: ServerAddress = format!("{SCHEME}{text}").parse().unwrap();
        assert_eq!((&*address.user, &*address.to_string()), (user, host));
    }
    for (text, word) in
        [("vc", "user name"), ("root:p@ss@vc", "password"), ("root@", "host"), ("root@vc/dc/web", "--guest")]
    {
        assert!(format!("{SCHEME}{text}").parse::<ServerAddress>().unwrap_err().contains(word), "{text}");
    }
}
