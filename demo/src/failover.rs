//! Shows a failover: a guest writes a file, its host loses power, and the guest returns on the other host with that file.

use std::io::Read as _;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, ensure};
use rempart_api::client::Client;
use rempart_api::fleet::{Placement, PlacementQuery};
use rempart_api::{Kind, Urn};
use rempart_lab::{ExternalNetwork, try_until_some};

use crate::Image;
use crate::infrastructure::{HOSTS, Infrastructure};
use crate::power;
use crate::screen::{Screen, print_line};

/// The content of the guest's file.
const NOTE: &str = "written before the power cut";

/// Long enough for an emulated Debian guest to boot.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Cuts the power of `guest`'s host, follows the failover, and boots the host again. Returns the guest's new host.
///
/// # Errors
/// If the guest does not return at its `public` address with its file, or the host does not rejoin.
pub(crate) async fn show(
    infrastructure: &Infrastructure,
    screen: &Screen,
    image: Image,
    guest: &str,
    public: &str,
) -> anyhow::Result<&'static str> {
    let (dir, operator) = (&infrastructure.layout.dir, infrastructure.operator()?);
    let host = placement(&operator, guest).await?.host;
    let [failed, survivor] = if host.as_deref() == Some(HOSTS[0]) { HOSTS } else { [HOSTS[1], HOSTS[0]] };
    let key = dir.join("alice").display().to_string();
    let login = ["ssh", guest, "--via-controllers", "-i", &key, "--"];
    // The root file system of `tiny` is in memory, so it has to mount its boot partition.
    let (mount, file) = match image {
        Image::Tiny => ("mkdir /disk && mount LABEL=TINY /disk && ", "/disk/note"),
        Image::Debian => ("", "note"),
    };

    print_line(&format!("\nAlice writes a file to {guest}'s disk. Then its host, {failed}, loses power."));
    screen.run(&[&login[..], &[&format!("{mount}echo {NOTE} >{file} && sync")]].concat())?;
    screen.run(&["--context", "operator", "fleet", "instances"])?;
    print_line(&format!("\n$ rempart-demo power-off {failed}"));
    let cut_at = Instant::now();
    power::off(infrastructure, failed)?;
    let done = |event: &str| {
        screen.done(&format!("{event}, {:.1} s after the power cut", cut_at.elapsed().as_secs_f64()));
    };

    print_line(&format!(
        "\nNo one intervenes. After 15 s of silence, {survivor} probes {failed}, and fences it."
    ));
    wait(&format!("{failed} to be fenced"), async || {
        let status = operator.get(&Urn::global(Kind::Host, failed)).await?.status.unwrap_or_default();
        ensure!(status["failover"]["state"] == "fenced", "{}", status["failover"]);
        Ok(())
    })
    .await?;
    done(&format!("{failed} is on Ceph's blocklist"));
    wait(&format!("{guest} to start on {survivor}"), async || {
        let Placement { host, power, .. } = placement(&operator, guest).await?;
        ensure!(host.as_deref() == Some(survivor) && power.as_deref() == Some("on"), "{host:?}, {power:?}");
        Ok(())
    })
    .await?;
    done(&format!("{guest} is started on {survivor}"));
    let ssh_server = SocketAddr::new(public.parse()?, 22);
    wait(&format!("{guest} to answer at {ssh_server}"), async || read_greeting(dir, ssh_server)).await?;
    done(&format!("{guest} has booted, and answers at its public address {public}"));

    screen.run(&[&login[..], &[&format!("{mount}grep written {file}")]].concat())?;
    screen.run(&["--context", "operator", "host", "show", failed])?;
    screen.run(&["--context", "operator", "fleet", "instances"])?;

    print_line(&format!(
        "\n{failed} boots again. It removes its stale copy of {guest}, and leaves the blocklist."
    ));
    print_line(&format!("\n$ rempart-demo power-on {failed}"));
    power::on(infrastructure, failed).await?;
    screen.run(&["--context", "operator", "hosts"])?;
    Ok(survivor)
}

async fn wait(description: &str, check: impl AsyncFn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let poll = || async { check().await.map_err(|error| format!("{error:#}")) };
    try_until_some(description, TIMEOUT, poll).await.map_err(|message| anyhow!(message))
}

async fn placement(operator: &Client, guest: &str) -> anyhow::Result<Placement> {
    let suffix = format!("/instances/{guest}");
    let placements = operator.placements(&PlacementQuery::default()).await?;
    let found = placements.items.into_iter().find(|item| item.reference.ends_with(&suffix));
    found.with_context(|| format!("the instance {guest} does not exist"))
}

/// Connects to an SSH server from the external network, and waits for its first bytes.
fn read_greeting(dir: &Path, server: SocketAddr) -> anyhow::Result<()> {
    let mut connection = ExternalNetwork::attach(dir).connect_to(server)?;
    connection.set_read_timeout(Some(Duration::from_secs(10)))?;
    Ok(connection.read_exact(&mut [0; 4])?)
}
