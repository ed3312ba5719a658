//! Compiles the `.proto` file with protox, so that no protoc is needed on the machine.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = "protocol/csi.proto";
    println!("cargo:rerun-if-changed={file}");
    tonic_prost_build::configure().compile_fds(protox::compile([file], ["."])?)?;
    Ok(())
}
