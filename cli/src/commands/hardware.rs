//! `set-hardware`: changes the hardware profile or the watchdog of an instance.

use rempart_api::Kind;
use rempart_api::action::InstanceAction;
use rempart_api::compute::PowerState;
use rempart_api::hardware::{HardwareProfile, PROFILE, WATCHDOG};
use serde_json::{Value, json};

use crate::commands::change::modify_if_different;
use crate::commands::power::request_action;
use crate::plumbing::failure::Result;
use crate::plumbing::kinds::full_name;
use crate::plumbing::session::Session;
use crate::plumbing::wait::{self, Goal, WaitOptions};
use crate::plumbing::{argument, workflow};

/// Arguments of `set-hardware`.
#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true), after_help = "\
Examples:
  rempart set-hardware app-1 --profile virtio --restart
  rempart set-hardware app-1 --watchdog on

Install the drivers for the new devices first. If the guest does not boot, switch back. A running guest gets
the devices at its next start. A Windows instance switches between windows and windows-virtio, and has no
driver for the watchdog.")]
pub(crate) struct SetHardware {
    /// Name of the instance
    #[arg(value_parser = argument::target)]
    name: String,
    /// Hardware profile; compatible and windows have a SATA boot disk and e1000e NICs
    #[arg(long, group = "change", value_parser = argument::hardware_profile())]
    profile: Option<HardwareProfile>,
    /// Add or remove the watchdog, which resets a guest that hangs
    #[arg(long, group = "change", value_name = "STATE", value_parser = ["on", "off"])]
    watchdog: Option<String>,
    /// Restart the instance now, or start it if it is off
    #[arg(long)]
    restart: bool,
    #[command(flatten)]
    wait_options: WaitOptions,
}

pub(crate) async fn set(session: &Session<'_>, args: &SetHardware) -> Result<()> {
    let (urn, profile) = (session.urn(Kind::Instance, &args.name)?, args.profile.map(HardwareProfile::name));
    let change = |body: &mut Value| {
        for (key, value) in [(PROFILE, profile), (WATCHDOG, args.watchdog.as_deref())] {
            if let Some(value) = value {
                body["extensions"][key] = json!(value);
            }
        }
        Ok(())
    };
    modify_if_different(session, &urn, change).await?;
    if args.restart {
        request_action(session, &urn, &InstanceAction::Restart).await?;
    }
    if !args.wait_options.no_wait {
        let goal = if args.restart { Goal::Power(PowerState::On) } else { Goal::Active };
        wait::until(session, &urn, goal, args.wait_options).await?;
    }
    let when = if args.restart { "" } else { " The change takes effect at its next start." };
    let watchdog =
        args.watchdog.as_ref().map(|state| if state == "on" { "a watchdog" } else { "no watchdog" });
    let profile = profile.map(|name| format!("the hardware profile {name}"));
    let hardware: Vec<&str> = profile.as_deref().into_iter().chain(watchdog).collect();
    session.screen.note(&format!("{} has {}.{when}", full_name(&urn), hardware.join(" and ")));
    workflow::print_instance(session, &urn).await
}
