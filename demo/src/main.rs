//! The demo: three controllers and two hosts on one computer, and a tenant that creates two instances with the CLI. With
//! `--storage ceph`, it also runs Ceph and shows a failover, which `power-off` and `power-on` repeat.
//!
//! `up` leaves everything running; `start` restarts a killed process; `down` stops exactly the processes that `up` started and
//! removes its files. Everything is under one directory, identified by a marker file. A lock on it prevents concurrent commands. `up`
//! and `down` can run in any order, even after one of them was killed.

mod command;
mod directory;
mod failover;
mod inbox;
mod inference;
mod infrastructure;
mod internet;
mod migration;
mod power;
mod processes;
mod scenario;
mod screen;
mod settings;
mod storage;

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, bail};
use clap::{Parser, Subcommand, ValueEnum};

use directory::DemoDirectory;
use infrastructure::Infrastructure;
use storage::Storage;

/// Default data directory.
const DEFAULT_DIR: &str = "/var/lib/rempart-demo";

const REEXEC_CONTEXT: &str = "re-executing as a demo process";

#[derive(Parser)]
#[command(name = "rempart-demo", about = "Run a local Rempart demo")]
struct Cli {
    /// Data directory. Keep the path short, because it contains Unix sockets.
    #[arg(long, env = "REMPART_DEMO_DIR", default_value = DEFAULT_DIR, global = true)]
    dir: PathBuf,
    #[command(subcommand)]
    command: DemoCommand,
}

#[derive(Subcommand)]
enum DemoCommand {
    /// Start the cluster and create two instances for a tenant.
    Up {
        /// Guest image of the instances.
        #[arg(long, value_enum, default_value = "tiny")]
        image: Image,
        /// Storage of the volumes.
        #[arg(long, value_enum, default_value = "local")]
        storage: Storage,
        /// Also serve a language model. Requires the image tiny, whose wget asks it a question.
        #[arg(long)]
        ai: bool,
        /// REST port of the first controller. The others use the next ports, and internal ports are 1000 lower. Free ports are chosen
        /// if this is 0 or a port is in use.
        #[arg(long, env = "REMPART_DEMO_PORT", default_value_t = 8081)]
        port: u16,
    },
    /// Restart a controller (c1 to c3) or agent (host-1, host-2) that was killed.
    Start {
        /// The controller or agent to start.
        #[arg(value_parser = infrastructure::NAMES)]
        name: String,
    },
    /// Cut the power of a host, so that its instances fail over. Requires a demo with Ceph.
    PowerOff {
        /// The host.
        #[arg(value_parser = infrastructure::HOSTS)]
        host: String,
    },
    /// Boot a host after a power cut, and wait until it has rejoined.
    PowerOn {
        /// The host.
        #[arg(value_parser = infrastructure::HOSTS)]
        host: String,
    },
    /// Forward the controllers' internal ports into the hosts' network namespaces, and the object gateway's out of its own.
    /// Started by `up`.
    #[command(hide = true)]
    Forward {
        ports: Vec<u16>,
        #[arg(long)]
        gateway: Vec<u16>,
    },
    /// Forward the certificate authority's port into the external network. Started by `up`.
    #[command(hide = true)]
    ForwardAuthority,
    /// Open a shell or run a command on the external network, where public addresses are reachable.
    Shell {
        /// Command to run instead of a shell.
        #[arg(trailing_var_arg = true)]
        command: Vec<String>,
    },
    /// Stop the demo and remove its files.
    Down,
}

/// A guest image that `images/build` can build.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Image {
    /// Boots in seconds and prints its configuration.
    Tiny,
    /// Debian with cloud-init.
    Debian,
}

impl Image {
    fn name(self) -> &'static str {
        match self {
            Image::Tiny => "tiny",
            Image::Debian => "debian",
        }
    }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    match dispatch(&cli) {
        Ok(()) => ExitCode::SUCCESS,
        // These errors come from the local environment, so a backtrace would not help.
        Err(error) => {
            eprintln!("\nrempart-demo: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn dispatch(cli: &Cli) -> anyhow::Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!(
            "the demo must run as root, because its hosts are libvirt daemons in their own mount namespaces. Run: sudo {}",
            command::up()
        );
    }
    match &cli.command {
        DemoCommand::Up { image, storage, ai, port } => up(&cli.dir, *image, *storage, *ai, *port),
        DemoCommand::Start { name } => {
            let directory = enter(&cli.dir)?;
            if power::is_off(directory.path(), name) {
                bail!("{name} is powered off; boot it: rempart-demo power-on {name}");
            }
            runtime()?.block_on(infrastructure::restart(directory.path(), name))
        }
        DemoCommand::PowerOff { host } => {
            let directory = enter(&cli.dir)?;
            power::off(&Infrastructure::read(directory.path())?, host)
        }
        DemoCommand::PowerOn { host } => {
            let directory = enter(&cli.dir)?;
            runtime()?.block_on(power::on(&Infrastructure::read(directory.path())?, host))
        }
        DemoCommand::Forward { ports, gateway } => storage::forward(&cli.dir, ports, gateway),
        DemoCommand::ForwardAuthority => internet::forward(&cli.dir),
        DemoCommand::Shell { command } => {
            let namespace_path = cli.dir.join("outside");
            if !namespace_path.exists() {
                bail!(no_demo(&cli.dir));
            }
            let shell = [std::env::var("SHELL").unwrap_or_else(|_| "bash".to_owned())];
            let argv = if command.is_empty() { &shell[..] } else { command };
            let namespace = format!("--net={}", namespace_path.display());
            Err(Command::new("nsenter").arg(namespace).args(argv).exec())
                .context("entering the external network's namespace")
        }
        DemoCommand::Down => {
            let Some(directory) = DemoDirectory::find(&cli.dir)? else {
                screen::print_line(&format!("No demo found in {}; nothing to remove.", cli.dir.display()));
                return Ok(());
            };
            let in_use = directory.is_in_use();
            processes::down(directory.path())?;
            directory.remove()?;
            screen::print_line(match in_use {
                true => "Removed the demo's processes, guests and files.",
                false => "No demo found; nothing to remove.",
            });
            Ok(())
        }
    }
}

/// Locks an existing demo, and re-executes this command as one of its processes.
fn enter(dir: &Path) -> anyhow::Result<DemoDirectory> {
    let directory = DemoDirectory::find(dir)?.filter(DemoDirectory::is_in_use);
    let directory = directory.with_context(|| no_demo(dir))?;
    if !processes::is_marked(directory.path()) {
        return Err(processes::reexec_marked(directory.path())).context(REEXEC_CONTEXT);
    }
    Ok(directory)
}

fn no_demo(dir: &Path) -> String {
    format!("no demo found in {}; start one: {}", dir.display(), command::up())
}

fn up(dir: &Path, image: Image, storage: Storage, with_model: bool, port: u16) -> anyhow::Result<()> {
    if with_model && image != Image::Tiny {
        bail!("the language model is shown only with the image tiny; omit the image");
    }
    let directory = DemoDirectory::claim(dir)?;
    if !processes::is_marked(directory.path()) {
        if directory.is_in_use() {
            screen::print_line(match (Storage::of(directory.path()), storage) {
                (Storage::Local, Storage::Ceph) => {
                    "A demo already exists, with local storage instead of Ceph; removing it first."
                }
                (Storage::Ceph, Storage::Local) => {
                    "A demo already exists, with Ceph instead of local storage; removing it first."
                }
                _ => "A demo already exists; removing it first.",
            });
            processes::down(directory.path())?;
        }
        directory.write_marker().with_context(|| format!("writing to {}", directory.path().display()))?;
        let passed_on = settings::save(directory.path())?;
        if !passed_on.is_empty() {
            screen::print_line(&format!(
                "The controllers and agents get these settings: {}.",
                passed_on.join(", ")
            ));
        }
        // Not yet marked: a build of an image that this command's end does not stop may go on, for the next to use.
        scenario::prepare(image, storage)?;
        if with_model {
            inference::prepare()?;
        }
        return Err(processes::reexec_marked(directory.path())).context(REEXEC_CONTEXT);
    }
    if !directory.is_in_use() {
        bail!("the demo was removed while it was starting; try again");
    }
    let outcome = runtime()?.block_on(scenario::play(directory.path(), image, storage, with_model, port));
    outcome.with_context(|| {
        format!(
            "the demo failed to start. Its processes are left running for inspection; see {}/*.log. `{}` starts over, `{}` \
             removes it. Cause",
            directory.path().display(),
            command::up_with(storage),
            command::down()
        )
    })
}

fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}
