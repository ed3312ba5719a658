//! A test driver for the real `terraform` CLI.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rempart_tests::{Daemon, binary, require_program};

use crate::terraform::client::Fixture;

const REQUIREMENTS: &str = r#"
terraform {
  required_providers {
    rempart = { source = "terraform.local/rempart/rempart" }
  }
}
"#;

/// A user with `terraform`, a local provider mirror and a configuration.
pub(crate) struct TerraformCli {
    pub(crate) dir: PathBuf,
    environment: Vec<(String, String)>,
}

/// A command's exit code and output.
#[derive(Debug)]
pub(crate) struct CommandOutput {
    pub(crate) code: Option<i32>,
    pub(crate) text: String,
}

/// Returns whether `terraform` is installed, and marks the running test as skipped if it is not.
pub(crate) fn has_terraform() -> bool {
    require_program("terraform")
}

impl TerraformCli {
    /// With a configuration of `terraform/examples`.
    pub(crate) fn with_example(dir: &Path, example: &str, environment: &[(&str, &str)]) -> TerraformCli {
        let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../terraform/examples");
        let text = fs::read_to_string(examples.join(example).join("main.tf")).expect("an example");
        TerraformCli::with_configuration(dir, &text, environment)
    }

    /// Initialises a configuration of `resources` for alice, in the workspace of `stage`.
    pub(crate) fn with_resources(fixture: &Fixture, dir: &Path, resources: &str) -> TerraformCli {
        TerraformCli::for_cluster(&fixture.cluster, dir, resources)
    }

    /// Like [`TerraformCli::with_resources`], in any cluster that has that workspace.
    pub(crate) fn for_cluster(cluster: &rempart_tests::Cluster, dir: &Path, resources: &str) -> TerraformCli {
        let (server, token) = (cluster.layout.url(1), cluster.layout.token("alice").expect("a token"));
        let environment = [
            ("REMPART_SERVER", server.as_str()),
            ("REMPART_TOKEN", &token),
            ("REMPART_TENANT", "acme"),
            ("REMPART_WORKSPACE", "w"),
        ];
        let cli = TerraformCli::with_configuration(dir, &format!("{REQUIREMENTS}{resources}"), &environment);
        cli.succeeds("init");
        cli
    }

    /// The provider is installed as docs/using/terraform.md says.
    pub(crate) fn with_configuration(
        dir: &Path,
        configuration: &str,
        environment: &[(&str, &str)],
    ) -> TerraformCli {
        let mirror = dir.join("mirror");
        let plugin_dir = mirror
            .join("terraform.local/rempart/rempart")
            .join(env!("CARGO_PKG_VERSION"))
            .join("linux_amd64");
        fs::create_dir_all(&plugin_dir).expect("a directory");
        let program = binary("terraform-provider-rempart").expect("it is built");
        fs::copy(program, plugin_dir.join("terraform-provider-rempart")).expect("copied");
        let settings =
            format!("provider_installation {{\n  filesystem_mirror {{\n    path = {mirror:?}\n  }}\n}}\n");
        fs::write(dir.join("terraform.rc"), settings).expect("written");
        let work = dir.join("work");
        fs::create_dir(&work).expect("a directory");
        fs::write(work.join("main.tf"), configuration).expect("written");
        let own = |name: &str, path: PathBuf| (name.to_owned(), path.display().to_string());
        let mut all = vec![own("TF_CLI_CONFIG_FILE", dir.join("terraform.rc")), own("HOME", dir.to_owned())];
        // Keep the sockets of killed providers in the test's directory.
        all.push(own("TMPDIR", dir.to_owned()));
        all.extend(environment.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        TerraformCli { dir: work, environment: all }
    }

    /// Installs the provider as the archive that `make packages` builds, instead of unpacked.
    pub(crate) fn install_from_archive(&self) {
        let plugin_dir = self.dir.join("../mirror/terraform.local/rempart/rempart");
        fs::remove_dir_all(&plugin_dir).expect("removed");
        let program = binary("terraform-provider-rempart").expect("it is built");
        let mut pack = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/terraform-archive"));
        let packed = pack.arg(program).arg(&plugin_dir).output().expect("it runs");
        assert!(packed.status.success(), "{}", String::from_utf8_lossy(&packed.stderr));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("terraform");
        command
            .args(line.split_whitespace())
            .current_dir(&self.dir)
            .env_clear()
            .env("TF_CLI_ARGS", "-no-color");
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        // Disable the update check.
        command.env("CHECKPOINT_DISABLE", "1").env("TF_IN_AUTOMATION", "1").env("TF_INPUT", "0");
        command.envs(self.environment.iter().cloned());
        command
    }

    /// Starts a command in the background, with its output in `log`.
    pub(crate) fn spawn(&self, line: &str, log: &Path) -> Daemon {
        Daemon::spawn("terraform", self.command(line), log).expect("terraform runs")
    }

    pub(crate) fn run(&self, line: &str) -> CommandOutput {
        let output = self.command(line).output().expect("terraform runs");
        let text = [output.stdout, output.stderr].concat();
        CommandOutput { code: output.status.code(), text: String::from_utf8_lossy(&text).into_owned() }
    }

    pub(crate) fn succeeds(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, Some(0), "terraform {line}:\n{}", output.text);
        output.text
    }

    /// Runs a command that must fail with `reason` in its output, however Terraform wraps the lines.
    pub(crate) fn fails(&self, line: &str, reason: &str) {
        let output = self.run(line);
        let unwrapped = output.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.code == Some(1) && unwrapped.contains(reason), "terraform {line}:\n{}", output.text);
    }

    /// Changes the configuration.
    pub(crate) fn edit(&self, from: &str, to: &str) {
        let file = self.dir.join("main.tf");
        let text = fs::read_to_string(&file).expect("the configuration");
        assert!(text.contains(from), "{from}");
        fs::write(file, text.replace(from, to)).expect("written");
    }

    /// Asserts that the plan is empty: exit code 0, where 2 would mean changes.
    pub(crate) fn assert_empty_plan(&self) {
        self.succeeds("plan -detailed-exitcode");
    }
}
