//! `rempart host set-bmc` and `rempart host power-off`. The leading controller talks to the BMC; these commands wait for its result.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use rempart_api::Kind;
use serde_json::{Value, json};

use super::status_of;
use crate::commands::change::modify_if_different;
use crate::plumbing::failure::{Failure, Result};
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::terminal::{Consent, confirm, prompt_secret};
use crate::plumbing::untrusted::sanitise;
use crate::plumbing::wait::WaitOptions;
use crate::plumbing::{argument, input, output, wait};

const FIELDS: [&str; 4] = ["bmcUrl", "bmcUsername", "bmcPassword", "bmcCertificateSha256"];

/// Arguments of `host set-bmc`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples: rempart host set-bmc host-1 --url https://10.0.9.1 --username rempart
          rempart host set-bmc host-1 --fingerprint 5f1c...

Omitted settings are kept. With --url, it asks for the password unless --password-file is given. The controllers
then check the BMC; if its certificate is not pinned yet, the error shows the fingerprint.")]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
pub(crate) struct SetBmc {
    /// Name of the host
    #[arg(value_parser = argument::target)]
    name: String,
    /// HTTPS URL of the BMC's Redfish service
    #[arg(long, group = "change")]
    url: Option<String>,
    /// User name at the BMC
    #[arg(long, group = "change")]
    username: Option<String>,
    /// File whose first line is the password
    #[arg(long, value_name = "FILE", group = "change")]
    password_file: Option<PathBuf>,
    /// SHA-256 fingerprint of the BMC's certificate
    #[arg(long, value_name = "SHA256", group = "change")]
    fingerprint: Option<String>,
    /// Remove the BMC
    #[arg(long, group = "change", conflicts_with_all = ["url", "username", "password_file", "fingerprint"])]
    remove: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

/// Arguments of `host power-off`.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Example: rempart host power-off host-1

Returns once the BMC reports that the host is off. Instances with failover enabled then restart on other hosts;
rempart host recover moves the rest. The host stays off until you power it on.")]
pub(crate) struct PowerOff {
    /// Name of the host
    #[arg(value_parser = argument::target)]
    name: String,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(super) async fn set(session: &Session<'_>, args: &SetBmc) -> Result<()> {
    let urn = session.urn(Kind::Host, &args.name)?;
    let host = full_name(&urn);
    let password = match (&args.password_file, &args.url) {
        (Some(file), _) => Some(read_password(file)?),
        (None, Some(_)) => prompt_secret(session.screen, "Password at the BMC: ").await?,
        (None, None) => None,
    };
    let password = password.map(|line| line.trim_end_matches(['\r', '\n']).to_owned());
    let values = [&args.url, &args.username, &password, &args.fingerprint];
    let change = |body: &mut Value| {
        let Some(spec) = body["spec"].as_object_mut() else { return Ok(()) };
        spec.retain(|field, _| !args.remove || !FIELDS.contains(&field.as_str()));
        spec.extend(
            FIELDS
                .iter()
                .zip(values)
                .filter_map(|(field, value)| Some(((*field).to_owned(), json!(value.as_ref()?)))),
        );
        Ok(())
    };
    let mut view = modify_if_different(session, &urn, change).await?.1;
    if args.remove {
        session.screen.note(&format!("{host} has no BMC now."));
    } else if args.wait_options.no_wait || !status_of(&view)?.reachable {
        session.screen.note(&format!("The BMC of {host} is set, and not checked yet."));
    } else {
        view = wait::poll(session, &host, args.wait_options.timeout, async || {
            let view = session.get(&urn).await?;
            let bmc = status_of(&view)?.bmc.unwrap_or_default();
            match (bmc.trouble, bmc.verified_at) {
                (Some(why), _) => Err(Failure::failed(format!(
                    "the BMC of {host} is set, but unusable: {}",
                    sanitise(&why)
                ))
                .next(format!("Correct the BMC or its settings, and enter the password again: rempart host set-bmc {} --help", urn.name()))),
                (None, Some(_)) => Ok(ControlFlow::Break(view)),
                (None, None) => Ok(ControlFlow::Continue("checking its BMC".to_owned())),
            }
        })
        .await?;
        session.screen.note(&format!("The BMC of {host} is verified."));
    }
    output::for_scripts(session.screen, &view)
}

fn read_password(file: &Path) -> Result<String> {
    let bytes = std::fs::read(file)
        .map_err(|error| Failure::failed(format!("cannot read {}: {error}", file.display())))?;
    let text = input::decode(&bytes).ok_or_else(|| input::not_text_failure(file))?;
    let line = text.lines().next().filter(|line| !line.is_empty());
    let missing = || {
        Failure::failed(format!("the first line of {} is empty; write the password there", file.display()))
    };
    line.map(str::to_owned).ok_or_else(missing)
}

pub(super) async fn power_off(session: &Session<'_>, args: &PowerOff) -> Result<()> {
    let urn = session.urn(Kind::Host, &args.name)?;
    let (host, name) = (full_name(&urn), urn.name());
    let question = format!("{host}: Cut its power? Any guests that still run on it stop at once.");
    confirm(session.screen, args.consent.yes, &question).await?;
    session
        .client
        .act(&urn, "power-off")
        .await
        .map_err(|error| session.failure("power off", &urn, &error))?;
    if args.wait_options.no_wait {
        session.screen.note(&format!("{host} is being powered off."));
        return output::for_scripts(session.screen, &session.get(&urn).await?);
    }
    let view = wait::poll(session, &host, args.wait_options.timeout, async || {
        let view = session.get(&urn).await?;
        let status = status_of(&view)?;
        match (status.failover.filter(|_| !status.reachable), status.bmc.and_then(|bmc| bmc.trouble)) {
            (None, _) => Err(Failure::failed(format!("{host} connected again, which ended the power-off"))),
            (Some(failover), _) if failover.confirmed_by.is_some() => Ok(ControlFlow::Break(view)),
            (_, Some(why)) => Err(Failure::failed(format!("{host} is not off yet: {}", sanitise(&why)))
                .next(format!("The controllers keep trying, unless the BMC refuses the account. Or power it off yourself, then run: rempart host fence {name}"))),
            (_, None) => Ok(ControlFlow::Continue("waiting for its BMC".to_owned())),
        }
    })
    .await?;
    session.screen.note(&format!(
        "{host} is off and fenced. Instances with failover enabled restart on other hosts; to move the rest, use rempart host recover."
    ));
    output::for_scripts(session.screen, &view)
}
