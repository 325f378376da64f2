//! Compiles the protobuf files of the KurrentDB protocol.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    let services = ["features", "gossip", "groups", "projections", "sessions", "streams"];
    let descriptors = protox::compile(services.map(|name| format!("{name}.proto")), ["proto"])?;
    let builder = tonic_prost_build::configure().bytes(".").btree_map(".");
    Ok(builder.include_file("protocol.rs").compile_fds(descriptors)?)
}
