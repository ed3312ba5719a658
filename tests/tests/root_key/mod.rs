//! Tests the wrapping of the root key with real controllers, swtpm, SoftHSM and Vault.

pub(crate) mod transit;

use std::fs;
use std::process::Command;

use rempart_tests::{Cluster, Daemon, WAIT_TIMEOUT, binary, run, stdout_of, until, until_some};

/// Shell scripts in the directory of a cluster, in which `key N ...` runs `root-key` on controller N.
pub(crate) struct Shell {
    dir: std::path::PathBuf,
    environment: Vec<(&'static str, String)>,
}

impl Shell {
    pub(crate) fn of(cluster: &Cluster) -> Shell {
        let mut environment = vec![("TPM2TOOLS_TCTI", "none".to_owned())];
        environment.extend(cluster.environment.clone());
        let token = cluster.layout.token("operator").expect("a token");
        let shell = Shell { dir: cluster.layout.dir.clone(), environment };
        let server = cluster.layout.url(1);
        shell.run(&format!("echo {token} | rempart context add operator --server {server} --token-file -"));
        shell
    }

    fn command(&self, script: &str) -> Command {
        let key = r#"key() { n=$1; shift; rempart-controller root-key --cluster-dir k$n "$@"; }"#;
        let programs = binary("rempart").expect("it is built").with_file_name("");
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("{key}\n{script}")]).current_dir(&self.dir).env("HOME", &self.dir);
        command.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").expect("a path")));
        command.env_remove("XDG_CONFIG_HOME").envs(self.environment.clone());
        command
    }

    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        stdout_of(&mut self.command(script)).trim().to_owned()
    }

    #[track_caller]
    fn refuses(&self, script: &str, why: &str) {
        let output = self.run(&format!("! {script} 2>&1"));
        assert!(output.contains(why), "{script}: {output}");
    }

    pub(crate) async fn wait_for(&self, script: &str) {
        until_some(script, WAIT_TIMEOUT, || async {
            run(&mut self.command(script)).map_err(|error| error.to_string())
        })
        .await;
    }

    fn spawn(&self, name: &str, script: &str) -> Daemon {
        Daemon::spawn(name, self.command(script), &self.dir.join(format!("{name}.log"))).expect("it starts")
    }
}

/// Restarts a controller, and waits until it says why it has no root key.
async fn restart_locked(cluster: &mut Cluster, id: usize, why: &str) {
    cluster.kill(id);
    let seen = fs::read(cluster.layout.log(id)).expect("its log").len();
    cluster.start_controller(id).expect("it starts");
    let is_waiting = |line: &str| line.contains("waiting for the root key") && line.contains(why);
    until(why, WAIT_TIMEOUT, || {
        fs::read_to_string(cluster.layout.log(id)).expect("its log")[seen..].lines().any(is_waiting)
    })
    .await;
}

/// Makes the TPM's tools run one at a time and free their objects, which the kernel's resource manager does for a real TPM.
const TAKE_TURNS: &str = r#"mkdir bin
    printf '#!/bin/sh\nexec 9>%s/tpm.lock; flock 9\n/usr/bin/${0##*/} "$@"; s=$?; /usr/bin/tpm2_flushcontext -t; exit $s\n' $PWD >bin/tool
    chmod +x bin/tool; for name in createprimary create load unseal flushcontext clear; do ln -s tool bin/tpm2_$name; done"#;

/// SoftHSM reads the key as a line of text, so random bytes would sometimes cut it short.
pub(crate) const SOFTHSM: &str = r#"mkdir tokens; echo "directories.tokendir = $PWD/tokens" >softhsm.conf
    softhsm2-util --init-token --free --label cloud --pin 4321 --so-pin 8765
    printf %032d 7 >aes; softhsm2-util --import aes --aes --token cloud --label root --id 01 --pin 4321
    printf '[pkcs11]\nmodule = "/usr/lib/softhsm/libsofthsm2.so"\ntoken = "cloud"\nkey = "root"\npin = "4321"\n' >hsm.toml"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn root_key_leaves_the_disk_and_the_kit_always_opens_it() {
    let dir = tempfile::tempdir().unwrap();
    let home = dir.path().join("c");
    let tpm = format!("swtpm:path={}/tpm.sock", home.display());
    let softhsm = format!("{}/softhsm.conf", home.display());
    let programs = binary("rempart").unwrap().with_file_name("");
    let path = format!("{}/bin:{}:{}", home.display(), programs.display(), std::env::var("PATH").unwrap());
    let environment = [("TPM2TOOLS_TCTI", tpm.as_str()), ("SOFTHSM2_CONF", &softhsm), ("PATH", &path)];
    let mut cluster = Cluster::start_with(&home, 1, &environment).await.unwrap();
    let shell = Shell::of(&cluster);
    let _tpm = shell.spawn(
        "swtpm",
        "exec swtpm socket --tpm2 --tpmstate dir=. --server type=unixio,path=tpm.sock \
         --ctrl type=unixio,path=tpm.sock.ctrl --flags not-need-init,startup-clear",
    );
    shell.run(TAKE_TURNS);
    shell.wait_for("tpm2_getrandom --hex 1").await;
    let root = shell.run("cp k1/controller.key own.key; cat k1/root.key");
    let is_on_disk = format!("grep -rqF -e '{root}' k1 c1 || cmp -s own.key k1/controller.key");

    // A cluster with a key in clear text, as after an upgrade, uses the TPM once an operator has the kit.
    shell.run("key 1 status | grep 'in clear text'");
    shell.refuses("key 1 wrap", "pass it with --kit");
    shell.wait_for("rempart cluster recovery-kit --to kit").await;
    shell.wait_for("rempart sovereignty | tr -s ' \\n' ' ' | grep 'sealed by the server.s TPM'").await;
    shell.run(&format!("! {{ {is_on_disk}; }}"));
    assert_eq!(shell.run("key 1 export"), root);
    cluster.kill(1);
    cluster.start_controller(1).unwrap();
    cluster.ready(1).await.unwrap();

    // The TPM is cleared under the running controller.
    shell.run("tpm2_clear; touch k1/root.wrapped");
    shell.wait_for("rempart status | grep 'could not start again'").await;
    shell.refuses("key 1 status", "cleared or replaced");
    shell.run("rempart-controller token --cluster-dir k1 --subject operator");
    restart_locked(&mut cluster, 1, "cleared or replaced").await;
    shell.run("rempart-controller backup-key --to other; sed \"s/AGE-SECRET[^\\\"]*/$(tail -n1 other)/\" kit >other-kit");
    shell.refuses("key 1 unlock --kit other-kit", "another cluster");
    shell.run("cat kit | key 1 unlock --kit /dev/stdin");
    cluster.ready(1).await.unwrap();
    shell.refuses("TPM2TOOLS_TCTI=none key 1 wrap --kit kit", "--no-tpm");

    // An HSM takes over, and a faulty description of it changes nothing.
    shell.run(SOFTHSM);
    for (edit, why) in
        [("4321/0000", "rejected the PIN"), ("cloud/other", "no token"), ("root/other", "0 secret keys")]
    {
        shell
            .refuses(&format!("sed s/{edit}/ hsm.toml | key 1 wrap --kit kit --key-service /dev/stdin"), why);
    }
    shell.run("key 1 wrap --kit kit --key-service hsm.toml | grep 'pkcs11:token=cloud.*TPM seals'; mv tokens away; mkdir tokens");
    // A copy of the key that is put back in an emergency does not make a later command drop the service.
    shell.run(&format!("(umask 077; echo '{root}' >k1/root.key)"));
    shell.refuses("key 1 wrap --kit kit", "no token has the label cloud");
    shell.run("rm k1/root.key");
    restart_locked(&mut cluster, 1, "no token has the label cloud").await;
    shell.run("mv -T away tokens; touch k1/root.wrapped");
    cluster.ready(1).await.unwrap();
    shell.run(&format!("! {{ {is_on_disk}; }}"));

    // The way back gives the files of the last release, and the controller leaves them so.
    shell.run("key 1 wrap --no-key-service --no-tpm; cmp own.key k1/controller.key");
    shell.wait_for("rempart sovereignty | tr -s ' \\n' ' ' | grep 'in clear text in root.key'").await;
    assert_eq!(shell.run("cat k1/root.key"), root);
}
