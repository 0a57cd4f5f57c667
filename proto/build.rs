//! Generates our own messages and stubs. No `protoc`: protox parses the files, against the descriptor set of Temporal's
//! API.

use std::{collections::HashSet, env, error::Error, fs, path::PathBuf};

use prost::Message;
use prost_types::FileDescriptorSet;
use protox::file::{ChainFileResolver, DescriptorSetFileResolver, IncludeFileResolver};

const OWN_PROTOS: &[&str] = &[
    "perdure/actor/v1/actor.proto",
    "perdure/admin/v1/admin.proto",
    "perdure/archive/v1/archive.proto",
    "perdure/peer/v1/activity.proto",
    "perdure/peer/v1/actor.proto",
    "perdure/peer/v1/batch.proto",
    "perdure/peer/v1/calls.proto",
    "perdure/peer/v1/peer.proto",
    "perdure/peer/v1/schedule.proto",
    "perdure/persistence/v1/records.proto",
    "perdure/token/v1/tokens.proto",
];

const API_DESCRIPTORS: &str = "api/temporal.binpb";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    println!("cargo:rerun-if-changed={API_DESCRIPTORS}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let api = FileDescriptorSet::decode(fs::read(API_DESCRIPTORS)?.as_slice())?;

    let mut resolver = ChainFileResolver::new();
    resolver.add(IncludeFileResolver::new(PathBuf::from("proto")));
    resolver.add(DescriptorSetFileResolver::new(api.clone()));
    let mut compiler = protox::Compiler::with_file_resolver(resolver);
    compiler.include_imports(true);
    for file in OWN_PROTOS {
        compiler.open_file(file)?;
    }
    let own = compiler.file_descriptor_set();
    let known: HashSet<String> = api.file.iter().map(|file| file.name().to_owned()).collect();
    let mut all = api;
    all.file.extend(own.file.into_iter().filter(|file| !known.contains(file.name())));

    fs::write(out.join("descriptors.bin"), all.encode_to_vec())?;
    // The API's code is in `perdure-api`. Its messages are needed here only to resolve names.
    for file in all.file.iter_mut().filter(|file| known.contains(file.name())) {
        file.service.clear();
    }
    tonic_prost_build::configure()
        .extern_path(".temporal.api", "::perdure_api::temporal::api")
        .extern_path(".google.api", "::perdure_api::google::api")
        .extern_path(".google.rpc", "::perdure_api::google::rpc")
        // Few runs use this field, so box it to keep the others small.
        .boxed(".perdure.persistence.v1.Workflow.time_skipping")
        .bytes(".")
        // Ordered maps: the same message always encodes to the same bytes.
        .btree_map(".")
        .include_file("mod.rs")
        .compile_fds(all)?;
    Ok(())
}
