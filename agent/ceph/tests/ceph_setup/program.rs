//! `rempart-agent ceph` for the test's servers, which have no agent. The host's name is the server's hostname.

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;

use clap::Parser;
use rempart_ceph::CephCommand;

#[derive(Parser)]
enum Arguments {
    #[command(subcommand)]
    Ceph(CephCommand),
}

fn main() -> ExitCode {
    let Arguments::Ceph(command) = Arguments::parse();
    let host = std::fs::read_to_string("/etc/hostname").expect("a hostname");
    match rempart_ceph::run(command, Path::new("/var/lib/rempart/agent"), host.trim()) {
        Ok(text) => writeln!(std::io::stdout(), "{text}").map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
        Err(error) => {
            eprintln!("rempart-agent: {error}");
            ExitCode::FAILURE
        }
    }
}
