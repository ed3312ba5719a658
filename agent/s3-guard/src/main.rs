//! The program `rempart-s3-guard`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

/// A small request spends a tenth of its time in the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Serves S3 in front of a Ceph Object Gateway, and refuses the calls that it would get wrong.
///
/// rempart-agent ceph gateway writes its settings and starts it.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// Settings file, in JSON
    #[arg(value_name = "FILE")]
    settings: PathBuf,
}

fn main() -> ExitCode {
    match rempart_s3_guard::run(&Arguments::parse().settings) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("rempart-s3-guard: {error}");
            ExitCode::FAILURE
        }
    }
}
