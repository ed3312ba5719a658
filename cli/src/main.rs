//! `rempart`: the command-line client of the REST API, for tenants and operators, in a terminal or a script.
//!
//! Standard output has results only; progress and errors go to standard error. Every failure is one paragraph and one of the exit
//! codes that docs/using/cli.md guarantees. The CLI uses only the public API, so `curl` can do anything that it can.

mod args;
mod commands;
mod plumbing;

use std::process::ExitCode;

use rempart_api::action::InstanceAction;

use args::{Args, Command, List, suggestions};
use commands::{
    apply, audit, cd, change, cluster, console, context, create, dependence, endpoint, export, failover,
    fleet, hardware, host, image, import, launch, mcp, migration, model, net, password, power, protection,
    public_ip, rebuild, rescue, resize, resources, security_group, sovereignty, ssh, ssh_key, status, top,
    usage, volume, watch, web,
};
use plumbing::config::Config;
use plumbing::failure::{Exit, Failure, Result};
use plumbing::listing::ListOptions;
use plumbing::scope_options::ScopeOptions;
use plumbing::screen::{Format, Screen};
use plumbing::session::{Session, Settings};
use plumbing::{config, output};

fn main() -> ExitCode {
    let mut screen = Screen::new();
    let args = match Args::try_parse_from(std::env::args_os()) {
        Ok(args) => args,
        Err(error) => {
            let line: Vec<String> =
                std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
            screen.set_scope(ScopeOptions::from_command_line(&line, Args::command));
            return match suggestions::for_parse_error(&error, &line)
                .or_else(|| suggestions::abridged(&error, &line))
            {
                Some(failure) => finish(&screen, Err(failure)),
                None => error.exit(),
            };
        }
    };
    screen.format = args.global.output;
    screen.set_scope(ScopeOptions::of(&args.global.overrides(), Args::command));
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return finish(&screen, Err(Failure::failed(format!("cannot start: {error}")))),
    };
    let result = runtime.block_on(async {
        tokio::select! {
            result = Box::pin(run(&args, &screen)) => result,
            // An export handles Ctrl-C itself, to clean up first.
            _ = tokio::signal::ctrl_c(), if !matches!(args.command, Command::Export(_)) => {
                let left = screen.interrupted();
                Err(Failure::new(Exit::Interrupted, left.unwrap_or_else(|| "Interrupted.".to_owned())))
            }
        }
    });
    // A pending read of standard input cannot be cancelled, so do not wait for it.
    runtime.shutdown_background();
    finish(
        &screen,
        result.map_err(|failure| Failure {
            text: plumbing::wording::for_command(&failure.text, &args.syntax),
            ..failure
        }),
    )
}

fn finish(screen: &Screen, result: Result<()>) -> ExitCode {
    screen.clear();
    let Err(failure) = result else { return ExitCode::SUCCESS };
    if !failure.text.is_empty() {
        // Start a new line after the terminal's "^C".
        let word = if failure.exit == Exit::Interrupted { "\n" } else { "error: " };
        screen.note(&format!("{word}{}", rempart_api::abridge::echoes(&failure.text)));
    }
    ExitCode::from(failure.exit as u8)
}

async fn run(args: &Args, screen: &Screen) -> Result<()> {
    let env = |name: &str| std::env::var(name).ok();
    match &args.command {
        Command::Completion { shell } => {
            if !screen.shows_tables() {
                return Err(Failure::usage("a completion script does not support JSON or YAML output")
                    .next("Omit -o"));
            }
            let mut script = Vec::new();
            clap_complete::generate(*shell, &mut Args::command(), "rempart", &mut script);
            return screen.print(&String::from_utf8_lossy(&script));
        }
        Command::Version => {
            let version = env!("CARGO_PKG_VERSION");
            return match screen.format {
                Format::Table => screen.print(&format!("rempart {version}")),
                _ => output::value(screen, &serde_json::json!({ "version": version })),
            };
        }
        Command::Context(command) => {
            return context::run(command, &args.global.overrides(), &config::path(env)?, screen).await;
        }
        Command::Dependence(command_args) => return dependence::run(command_args, screen).await,
        _ => {}
    }
    // Open the session lazily, so that errors in arguments and files are reported before missing configuration.
    let open = || {
        let config = Config::load(&config::path(env)?)?;
        Session::open(Settings::resolve(&args.global.overrides(), &config, env)?, screen)
    };
    match &args.command {
        Command::List(List { kind, args: list }) if list.watch => {
            watch::run(&open()?, kind.0, list.selector.as_deref()).await
        }
        Command::List(List { kind, args: list }) => {
            resources::list(&open()?, kind.0, list.selector.as_deref(), &list.listing).await
        }
        Command::Get(get) => resources::get(&open()?, get).await,
        Command::Explain(explain) => resources::explain(&open()?, explain).await,
        Command::Delete(delete) => {
            delete.check(args.global.overrides().tenant.as_deref())?;
            resources::delete(&open()?, delete).await
        }
        Command::Create(command) => {
            command.check()?;
            create::run(&open()?, command).await
        }
        Command::Edit(edit) => change::edit(&open()?, edit).await,
        Command::Label(label) => change::label(&open()?, label).await,
        Command::Protect(command) | Command::Unprotect(command) => {
            command.check()?;
            protection::set(&open()?, command, matches!(args.command, Command::Protect(_))).await
        }
        Command::SetFailover(command) => failover::set(&open()?, command).await,
        Command::Rescue(command) => rescue::enter(&open()?, command).await,
        Command::Unrescue(command) => rescue::leave(&open()?, command).await,
        Command::SetHardware(command) => hardware::set(&open()?, command).await,
        Command::Password(command) => password::show(&open()?, command).await,
        Command::Cd(command) => cd::run(&open()?, command).await,
        Command::Grow(grow) => change::grow(&open()?, grow).await,
        Command::Resize(resize) => resize::run(&open()?, resize).await,
        Command::Reinitialize(command_args) => rebuild::reinitialize(&open()?, command_args).await,
        Command::Rebuild(rebuild) => {
            let files =
                launch::GuestFiles::of(screen, &rebuild.ssh_keys, rebuild.user_data.as_deref()).await?;
            rebuild::run(&open()?, rebuild, files).await
        }
        Command::Logs(logs) => console::logs(&open()?, logs).await,
        Command::Top(arguments) => top::run(&open()?, arguments).await,
        Command::Login(login) => {
            commands::login::login(login, &args.global.overrides(), &config::path(env)?, screen).await
        }
        Command::Logout => {
            commands::login::logout(&args.global.overrides(), &config::path(env)?, screen).await
        }
        Command::Session(command) => commands::sessions::run(&open()?, command).await,
        Command::Member(command) => {
            commands::member::run(&open()?, command, args.global.overrides().workspace).await
        }
        Command::Access(command) => commands::access::run(&open()?, command).await,
        Command::Usage => usage::run(&open()?).await,
        Command::Sovereignty(command_args) => sovereignty::run(&open()?, command_args).await,
        Command::Apply(apply) => {
            let documents = apply::read(apply).await?;
            apply::run(&open()?, apply, &documents).await
        }
        Command::Run(run) => {
            let files = launch::GuestFiles::read(screen, run).await?;
            launch::run(&open()?, run, files).await
        }
        Command::Start(power) => power::run(&open()?, &InstanceAction::Start, power).await,
        Command::Stop(power) => power::run(&open()?, &InstanceAction::Stop, power).await,
        Command::Restart(power) => power::run(&open()?, &InstanceAction::Restart, power).await,
        Command::UpgradeHardware(upgrade) => power::upgrade_hardware(&open()?, upgrade).await,
        Command::Remove(remove) => power::remove(&open()?, remove).await,
        Command::Console(console) => {
            console.check(screen.format)?;
            console::run(&open()?, console).await
        }
        Command::Ssh(ssh) => {
            ssh.check(screen.format)?;
            ssh::run(&open()?, ssh, &config::state_directory(env)?).await
        }
        Command::Net(command) => net::run(&open()?, command).await,
        Command::PublicIp(command) => public_ip::run(&open()?, command).await,
        Command::SecurityGroup(command) => security_group::run(&open()?, command).await,
        Command::SshKey(ssh_key::Command::Add(add)) => {
            let file = add.read(screen, env("HOME")).await?;
            ssh_key::add(&open()?, add, file).await
        }
        Command::Model(model::Command::Serve(serve)) => endpoint::serve(&open()?, serve).await,
        Command::Own(verb) => verb.run(&open()?).await,
        Command::Routes(command) => commands::routes::run(&open()?, command).await,
        Command::Model(model::Command::Suggest) => model::suggestions::print(screen),
        Command::Model(model::Command::Pull(pull)) => model::pull(&open()?, pull).await,
        Command::Model(model::Command::Upload(upload)) => model::upload(&open()?, upload).await,
        Command::Volume(command) => volume::run(&open()?, command).await,
        Command::Image(image::Command::Upload(upload)) => {
            let disk = image::open(screen, upload, commands::import::appliance_notes)?;
            image::run(&open()?, upload, &disk).await
        }
        Command::Image(image::Command::Pull(pull)) => image::pull::run(&open()?, pull).await,
        Command::Image(image::Command::Catalogue) => image::pull::print_catalogue(&open()?).await,
        Command::Mcp(command_args) => {
            // One process serves one assistant, for as long as it runs.
            let screen: &'static Screen = Box::leak(Box::new(Screen::new()));
            let config = Config::load(&config::path(env)?)?;
            mcp::run(
                Session::open(Settings::resolve(&args.global.overrides(), &config, env)?, screen)?,
                *command_args,
            )
            .await
        }
        Command::Export(export) => {
            export::run(&open()?, export, args.global.overrides().workspace.as_deref()).await
        }
        Command::Import(import) => {
            import::run(&open()?, import, args.global.overrides().workspace.as_deref()).await
        }
        Command::Prices => commands::statement::list_prices(&open()?).await,
        Command::Statement(command) => commands::statement::run(&open()?, command).await,
        Command::Audit(audit) => audit::run(&open()?, audit).await,
        Command::Web(web) => web::run(&open()?, web).await,
        Command::Status => status::run(&open()?).await,
        Command::Hosts => {
            resources::list(&open()?, rempart_api::Kind::Host, None, &ListOptions::default()).await
        }
        Command::Host(command) => host::run(&open()?, command).await,
        Command::Migrate(migrate) => migration::migrate(&open()?, migrate).await,
        Command::Migration(command) => migration::run(&open()?, command).await,
        Command::Cluster(command) => cluster::run(&open()?, command).await,
        Command::Fleet(command) => fleet::run(&open()?, command).await,
        Command::Context(_) | Command::Dependence(_) | Command::Completion { .. } | Command::Version => {
            Ok(())
        }
    }
}
