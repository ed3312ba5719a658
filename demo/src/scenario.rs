//! The demo's script: an operator sets up a cloud with two hosts, a tenant creates two instances, and one of them migrates. With
//! Ceph, it fails over instead.
//!
//! Every step uses the CLI, as a user would. After a failure everything is left in place for inspection.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail};
use rempart_lab::{POOL, built_image, try_until_some};
use serde_json::Value;

use crate::Image;
use crate::command;
use crate::failover;
use crate::inference;
use crate::infrastructure::{self, Infrastructure};
use crate::migration;
use crate::screen::{Screen, print_line};
use crate::storage::{self, Storage};

/// Sets a password, which is the only way to log in on Debian's console.
const DEBIAN_USER_DATA: &str = "#cloud-config\npassword: demo\nchpasswd: { expire: false }\n";
const TINY_USER_DATA: &str = "#cloud-config\nmessage: bonjour de Rempart\n";

/// The guests. They are not in an anti-affinity group, which would forbid the migration.
const GUESTS: [&str; 2] = ["web-1", "web-2"];

/// Builds the demo's guest image.
///
/// # Errors
/// If the build fails.
pub(crate) fn prepare(image: Image, storage: Storage) -> anyhow::Result<()> {
    let ceph = if storage == Storage::Ceph { " Ceph," } else { "" };
    print_line(&format!("Rempart demo: three controllers, two hosts,{ceph} one tenant, two instances.\n"));
    if image == Image::Debian {
        print_line("  Preparing the guest image 'debian'. The first build takes about two minutes.\n");
    }
    built_image(image.name()).map(|_| ())
}

/// Brings everything up and shows a tenant getting two virtual machines.
///
/// # Errors
/// When a step fails.
pub(crate) async fn play(
    dir: &Path,
    image: Image,
    storage: Storage,
    with_model: bool,
    first_port: u16,
) -> anyhow::Result<()> {
    let file = built_image(image.name())?;
    let screen = Screen::new(&dir.join("cli.toml"))?;
    let infrastructure = infrastructure::bring_up(dir, storage, first_port, &screen).await?;
    write_inputs(dir, image)?;
    add_contexts(dir, &infrastructure, &screen)?;

    print_line(
        "\nThe operator lists the hosts, creates a tenant for alice, and adds public addresses, a backup target and an image.",
    );
    screen.run(&["--context", "operator", "hosts"])?;
    let path = |name: &str| dir.join(name).display().to_string();
    screen.run(&["--context", "operator", "apply", "-f", &path("acme.yaml")])?;
    let file = file.display().to_string();
    let boot = if image == Image::Debian { "uefi" } else { "bios" };
    screen.run(&[
        "--context",
        "operator",
        "image",
        "upload",
        &file,
        "--name",
        image.name(),
        "--boot",
        boot,
    ])?;
    screen.done("the image is stored on a majority of the controllers");
    if storage == Storage::Ceph {
        storage::offer(dir, &screen)?;
    }

    print_line("\nAlice creates two instances. Each goes to the host with the most free memory.");
    let (key, user_data) = (path("alice.pub"), path("user-data"));
    let created_at = Instant::now();
    for guest in GUESTS {
        let mut command = vec!["run", guest, "--image", image.name(), "--create-workspace"];
        command.extend(["--ssh-key", &key, "--user-data", &user_data]);
        if guest == GUESTS[0] {
            command.push("--public-ip");
        }
        if image == Image::Debian {
            // Larger than the image: its root file system grows to the volume's size.
            command.extend(["--size-gb", "4"]);
        }
        screen.run(&command)?;
    }
    screen.run(&["list", "vms"])?;
    screen.run(&["--context", "operator", "hosts"])?;
    let milestones: [(&str, &str); 2] = match image {
        Image::Tiny => [("tiny: ", "web-1 has printed its first line"), ("tiny: ready", "web-1 is ready")],
        Image::Debian => {
            print_line("          (where guests are emulated, Debian takes a minute or two)");
            [
                ("login:", "web-1 shows its login prompt"),
                ("finished at", "web-1 is set up: cloud-init has finished"),
            ]
        }
    };
    for (needle, meaning) in milestones {
        let line = wait_for_console_line(&screen, image, needle).await?;
        let seconds = created_at.elapsed().as_secs_f64();
        screen.done(&format!("{meaning}, {seconds:.1} s after alice created it: {}", line.trim()));
    }
    show_console(&screen, image)?;
    let public = show_network(dir, &screen, image)?;
    if with_model {
        inference::show(dir, &screen, GUESTS[1])?;
    }
    let host = match storage {
        Storage::Local => {
            let login = if image == Image::Debian { "debian" } else { "root" };
            migration::show(dir, &screen, GUESTS[0], &format!("{login}@{public}"))?;
            None
        }
        Storage::Ceph => Some(failover::show(&infrastructure, &screen, image, GUESTS[0], &public).await?),
    };
    crate::internet::save_root_certificate(dir).await?;
    next_steps(dir, &infrastructure, image, host);
    show_web_console(&screen)
}

/// Prints sign-in links for the web console.
fn show_web_console(screen: &Screen) -> anyhow::Result<()> {
    print_line(
        "\nWeb console sign-in links, each valid once and for five minutes (`rempart web` creates new ones):\n",
    );
    for (context, label) in [("alice", "as alice"), ("operator", "as operator")] {
        let link: Value =
            serde_json::from_str(&screen.capture(&["--context", context, "web", "-o", "json"])?)?;
        print_line(&format!("  {label}: {}", link["url"].as_str().context("the response has no link")?));
    }
    Ok(())
}

/// Writes the input files of alice and the operator, and an environment file for the shell.
fn write_inputs(dir: &Path, image: Image) -> anyhow::Result<()> {
    let backups = dir.join("backups");
    fs::create_dir_all(&backups)?;
    let backups = Value::from(backups.display().to_string());
    let tenant = format!(
        "metadata: {{ kind: tenant, name: acme }}\nspec: {{ owners: [alice] }}\n---\n\
         metadata: {{ kind: workspace, tenant: public, name: images }}\nspec: {{}}\n---\n\
         metadata: {{ kind: backup-target, name: demo }}\nspec: {{ place: {backups}, sameDisk: true }}\n---\n\
         metadata: {{ kind: address-pool, name: demo }}\nspec: {{ blocks: {POOL:?} }}\n"
    );
    fs::write(dir.join("acme.yaml"), tenant)?;
    let key = dir.join("alice");
    let mut keygen = Command::new("ssh-keygen");
    keygen.args(["-q", "-t", "ed25519", "-N", "", "-C", "alice"]).arg("-f").arg(key);
    if !keygen.status().context("running ssh-keygen (package openssh-client)")?.success() {
        bail!("ssh-keygen failed");
    }
    fs::write(dir.join("user-data"), if image == Image::Debian { DEBIAN_USER_DATA } else { TINY_USER_DATA })?;
    let cli = rempart_lab::binary("rempart")?;
    let bin = fs::canonicalize(cli.parent().context("the path of the CLI has no parent directory")?)?;
    let lines = [
        "# Source this file to use the CLI with the demo's contexts. Your own contexts are not changed."
            .to_owned(),
        format!(
            "export REMPART_CONFIG={} REMPART_DEMO_DIR={}",
            dir.join("cli.toml").display(),
            dir.display()
        ),
        format!("export DEMO_INBOX={}", crate::inbox::url(dir)?),
        format!("case \":$PATH:\" in *:{0}:*) ;; *) export PATH=\"{0}:$PATH\" ;; esac", bin.display()),
    ];
    fs::write(dir.join("env"), lines.join("\n") + "\n")?;
    Ok(())
}

fn add_contexts(dir: &Path, infrastructure: &Infrastructure, screen: &Screen) -> anyhow::Result<()> {
    infrastructure::token(dir, &infrastructure.layout, "alice")?;
    // `alice-by-c2` comes before `alice`, because the last context added becomes the current one.
    for (name, id, subject, tenant, workspace) in [
        ("operator", 1, "operator", "public", "images"),
        ("alice-by-c2", 2, "alice", "acme", "demo"),
        ("alice", 1, "alice", "acme", "demo"),
    ] {
        let (url, token) =
            (infrastructure.layout.url(id), dir.join(format!("{subject}.token")).display().to_string());
        let mut command = vec!["context", "add", name, "--server", &url, "--token-file", &token];
        // Alice's tenant does not exist yet, so the context cannot be checked.
        command.extend(["--tenant", tenant, "--workspace", workspace, "--no-check"]);
        screen.capture(&command)?;
    }
    Ok(())
}

/// Waits until the first guest prints a console line containing `words`, and returns the line.
async fn wait_for_console_line(screen: &Screen, image: Image, needle: &str) -> anyhow::Result<String> {
    let line =
        try_until_some("the expected output on web-1's serial console", Duration::from_secs(600), || async {
            let log =
                screen.capture(&["console", GUESTS[0], "--log"]).map_err(|error| format!("{error:#}"))?;
            let found = visible(image, &log).find(|line| line.contains(needle)).map(str::to_owned);
            found.ok_or_else(|| log.lines().last().unwrap_or_default().to_owned())
        });
    line.await.map_err(|message| anyhow!("{needle:?}: {message}"))
}

/// Returns the human-readable console lines; the firmware and boot loader write escape sequences.
fn visible(image: Image, log: &str) -> impl Iterator<Item = &str> {
    log.lines().map(str::trim_end).filter(move |line| match image {
        Image::Tiny => line.starts_with("tiny: "),
        Image::Debian => !line.contains('\u{1b}') && !line.trim().is_empty(),
    })
}

fn show_console(screen: &Screen, image: Image) -> anyhow::Result<()> {
    let log = screen.capture(&["console", GUESTS[0], "--log"])?;
    let lines: Vec<&str> = visible(image, &log).collect();
    let skipped = lines.len().saturating_sub(25);
    print_line(&format!(
        "\n$ rempart console {} --log{}",
        GUESTS[0],
        if skipped > 0 { " | tail -25" } else { "" }
    ));
    for line in &lines[skipped..] {
        print_line(line);
    }
    Ok(())
}

/// Shows traffic between the two guests across hosts, and from the external network to the guest with a public address. Returns
/// that address.
fn show_network(dir: &Path, screen: &Screen, image: Image) -> anyhow::Result<String> {
    let status = |kind: &str| -> anyhow::Result<Value> {
        let view: Value = serde_json::from_str(&screen.capture(&["get", kind, GUESTS[0], "-o", "json"])?)?;
        Ok(view["status"].clone())
    };
    let (nic, public) = (status("nic")?, status("public-ip")?);
    let private = nic["addresses"][0].as_str().context("web-1 has no address")?;
    let public = public["ipAddress"].as_str().context("web-1 has no public address")?;
    let key = dir.join("alice").display().to_string();
    print_line("\nThe instances share a network but run on different hosts.");
    let login = ["ssh", GUESTS[1], "-i", &key, "--"];
    let question: &[&str] = match image {
        Image::Tiny => &["tiny-fetch", private],
        Image::Debian => &["ping", "-c", "1", private],
    };
    screen.run(&[&login, question].concat())?;
    print_line(
        "\nFrom the external network, web-1 is reachable at its public address as far as its security group allows.",
    );
    screen.run_outside(dir, &["ssh-keyscan", "-T", "20", "-t", "ed25519", public], true)?;
    screen.run_outside(dir, &["curl", "-sS", "-m", "3", &format!("http://{public}/")], false)?;
    print_line("This timeout is expected: the firewall (web-1's security group) blocks port 80 on purpose.");
    Ok(public.to_owned())
}

/// Prints commands to try. `failover_host` is the host whose power cut would cause a failover, if the demo has Ceph.
fn next_steps(dir: &Path, infrastructure: &Infrastructure, image: Image, failover_host: Option<&str>) {
    let enter = match image {
        Image::Tiny => "open the serial console; Ctrl-] exits",
        Image::Debian => "log in as debian, password demo; Ctrl-] exits",
    };
    // The command needs the directory if it is not the default.
    let env_prefix = if dir == Path::new(crate::DEFAULT_DIR) {
        String::new()
    } else {
        format!("REMPART_DEMO_DIR={} ", dir.display())
    };
    let (name, size) = (image.name(), if image == Image::Debian { " --size-gb 4" } else { "" });
    let (dir, libvirt) = (dir.display(), &infrastructure.libvirt_uris[0]);
    let mut steps = vec![
        (format!(". {dir}/env"), "put rempart on the PATH, as alice"),
        (format!("rempart ssh web-1 --via-controllers -i {dir}/alice"), "log in"),
        ("rempart console web-1".to_owned(), enter),
        ("rempart stop web-1".to_owned(), "shut it down gracefully"),
        ("rempart start web-1".to_owned(), ""),
        (format!("rempart run web-3 --image {name}{size} --data-volume data:1"), ""),
        ("rempart explain vm web-3".to_owned(), "explain its state"),
        ("rempart remove web-3 --yes".to_owned(), ""),
        ("rempart backup create first --instance web-2".to_owned(), ""),
        ("rempart channel create ops --email ops@demo.test".to_owned(), "send a notification"),
        ("curl -s --noproxy '*' $DEMO_INBOX".to_owned(), "read the demo's mailbox"),
        (
            "rempart --context operator user invite carol --new-tenant carol".to_owned(),
            "open the link to create a passkey",
        ),
        ("rempart --context operator host drain host-2".to_owned(), "migrate its guests live"),
        ("rempart --context operator host uncordon host-2".to_owned(), "return it to service"),
        (format!("kill -9 $(cat {dir}/c1.pid)"), "kill a controller, then use another:"),
        ("rempart --context alice-by-c2 list vms".to_owned(), ""),
        ("rempart-demo start c1".to_owned(), "it rejoins and catches up"),
        (format!("virsh -c '{libvirt}' list"), "inspect the libvirt domains"),
        (format!("{env_prefix}{}", command::down()), "stop and remove the demo"),
    ];
    if let Some(host) = failover_host {
        let power_cut = [
            (format!("rempart-demo power-off {host}"), "cut the power of web-1's host"),
            (format!("rempart --context operator host show {host}"), "repeat until it is fenced"),
            ("rempart --context operator fleet instances".to_owned(), "they run on the other host"),
            (format!("rempart-demo power-on {host}"), "boot it; it rejoins"),
        ];
        let object_storage = [
            ("rempart s3 create assets".to_owned(), "create an S3 account"),
            ("rempart s3 create-bucket assets photos".to_owned(), ""),
            (
                "rempart s3 settings assets --for aws".to_owned(),
                "usable in guests, and in rempart-demo shell",
            ),
        ];
        steps.splice(1..1, object_storage);
        steps.splice(1..1, power_cut);
    }
    print_line("\nThe demo keeps running. Try these next, in this shell or another:\n");
    for (command, meaning) in steps {
        let comment = if meaning.is_empty() { String::new() } else { format!("  # {meaning}") };
        print_line(format!("  {command:<48}{comment}").trim_end());
    }
}
