//! The guests of a vCenter or ESXi server as a source: connects to it, and chooses the guests (`docs/design/import-and-export.md`).

mod disk;
mod listing;

use std::collections::BTreeMap;
use std::sync::Arc;

use rempart_api::{Kind, Urn};
use rempart_foreign_vm::{Definition, DefinitionFormat, Guest};
use rempart_vsphere::{Error, SCHEME, Server, ServerAddress, ServerGuest};

use super::blockers::{check, unmapped_networks};
use super::files::FileSet;
use super::source::Source;
use super::{Context, import_guests};
use crate::commands::import::{Import, SOURCE_ANNOTATION, print_line};
use crate::plumbing::failure::{Exit, Failure, Result};
use crate::plumbing::session::Session;
use crate::plumbing::terminal::prompt_secret;
use crate::plumbing::untrusted::sanitise;
pub(super) use disk::RemoteDisk;
use listing::GuestRow;

const PASSWORD_VARIABLE: &str = "VSPHERE_PASSWORD";

/// A session with a server, and its guests by their ids.
pub(super) struct Inventory {
    server: Arc<Server>,
    guests: BTreeMap<String, ServerGuest>,
}

/// Returns the address of the server, if the source of an import is one.
pub(super) fn address(import: &Import) -> Result<Option<ServerAddress>> {
    let Some(text) = import.from.to_str().filter(|text| text.starts_with(SCHEME)) else { return Ok(None) };
    let next =
        format!("Write it as {SCHEME}USER@HOST, and type the password when asked or set {PASSWORD_VARIABLE}");
    text.parse().map(Some).map_err(|why| Failure::usage(why).next(next))
}

fn failure(address: &ServerAddress, error: &Error) -> Failure {
    let text = sanitise(&format!("cannot read {address}: {error}"));
    match error {
        Error::Untrusted(thumbprint) => Failure::new(Exit::Unreachable, text)
            .next(format!("If the server's own console shows the same one, add --thumbprint {thumbprint}")),
        Error::Unreachable(_) => {
            Failure::new(Exit::Unreachable, text).next("Check that this machine reaches it by HTTPS")
        }
        Error::Fault { .. } => Failure::new(Exit::Refused, text).next("Check the account in vSphere"),
        Error::Unexpected(_) => {
            Failure::failed(text).next("Check that this is the address of a vCenter or ESXi server")
        }
    }
}

/// Lists or imports the guests of a server. Returns the resources of an import.
pub(super) async fn run(
    session: &Session<'_>,
    import: &Import,
    address: ServerAddress,
) -> Result<Option<Vec<(Urn, bool)>>> {
    let failed = |error| failure(&address, &error);
    let server = Server::connect(address.clone(), import.guests.thumbprint.clone()).await;
    let server = server.map_err(|error| match (&error, &import.guests.thumbprint) {
        (Error::Untrusted(actual), Some(_)) => {
            let why = format!(
                "the certificate of {address} does not match --thumbprint; its SHA-256 thumbprint is {actual}"
            );
            Failure::new(Exit::Unreachable, sanitise(&why))
                .next("Use that one only if the server's own console shows it too")
        }
        _ => failed(error),
    })?;
    let password = match std::env::var(PASSWORD_VARIABLE) {
        Ok(password) => Some(password),
        Err(_) => {
            prompt_secret(session.screen, &sanitise(&format!("Password of {} on {address}: ", address.user)))
                .await?
        }
    };
    let password = password.ok_or_else(|| {
        Failure::usage(format!("{address} needs a password")).next(format!("Set {PASSWORD_VARIABLE}"))
    })?;
    let server = Arc::new(server.log_in(password).await.map_err(failed)?);
    let result = async {
        let found = server.guests().await.map_err(failed)?;
        let guests: Vec<Guest> = found.iter().map(|one| one.guest.clone()).collect();
        let source = Source {
            manifest: Default::default(),
            path: address.to_string().into(),
            definition: Definition { format: DefinitionFormat::Vsphere, guests, options: Vec::new() },
            mark: String::new(),
            files: FileSet::Archive(Arc::default(), String::new()),
            backup: None,
            server: Some(Inventory {
                server: server.clone(),
                guests: found.into_iter().map(|one| (one.guest.id.clone(), one)).collect(),
            }),
        };
        list_or_import(session, import, &source).await
    };
    let result = result.await;
    server.log_out().await;
    result
}

async fn list_or_import(
    session: &Session<'_>,
    import: &Import,
    source: &Source,
) -> Result<Option<Vec<(Urn, bool)>>> {
    let (options, Some(inventory)) = (&import.guests, &source.server) else { return Ok(None) };
    let context = Context::fetch(session, source, options).await?;
    options.check_mappings(source)?;
    let (mut guests, instances) = (options.choose(source)?, session.list(Kind::Instance, None).await?);
    // An earlier import may have chosen another name, or the guest may have been renamed since.
    let marked: BTreeMap<_, _> = instances
        .iter()
        .filter_map(|view| Some((view.annotations.as_ref()?.get(SOURCE_ANNOTATION)?, view)))
        .collect();
    for (name, guest) in &mut guests {
        marked.get(&source.mark_of(guest)).into_iter().for_each(|view| name.clone_from(&view.metadata.name));
    }
    let rows = listing::rows(&context, inventory, &guests, &instances).await?;
    if !options.all && !options.names_guests() {
        return listing::print(session.screen, &rows).map(|()| None);
    }
    if options.all {
        let mut ready = Vec::new();
        for (row, guest) in rows.iter().zip(guests) {
            let status = match &row.blockers[..] {
                _ if row.is_imported() => "has already been imported".to_owned(),
                [] => {
                    ready.push(guest);
                    continue;
                }
                all => format!("is skipped: {}", all.join("; ")),
            };
            print_line(session, &sanitise(&format!("{:?} {status}", row.guest)))?;
        }
        if ready.is_empty() && !rows.iter().any(GuestRow::is_imported) {
            return Err(Failure::new(Exit::Refused, "no guest can be imported")
                .next("Remove what blocks them, and repeat the command"));
        }
        guests = ready;
    }
    // These come first, because a guest without a definition has no devices that the options could name.
    check(&guests, |guest| Vec::from_iter(inventory.state_blocker(guest)))?;
    let guests = options.adjust_all(source, guests)?;
    check(&guests, |guest| unmapped_networks(session, options, guest))?;
    import_guests(&context, import, guests).await.map(Some)
}

impl Inventory {
    /// Returns the blocker of a guest that no option can remove.
    fn state_blocker(&self, guest: &Guest) -> Option<String> {
        let found = self.guests.get(&guest.id)?;
        match found.state {
            "running" => Some("it is running; shut it down".to_owned()),
            "suspended" => Some("it is suspended; resume it, and shut it down".to_owned()),
            "unreachable" => Some("its host or its files are unreachable".to_owned()),
            _ => found.problem.clone(),
        }
    }
}
