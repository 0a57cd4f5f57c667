//! Checks that `temporal.binpb` and `http_rules.txt` match the .proto files that Temporal publishes in
//! `temporalio-protos`.

#![allow(clippy::unwrap_used, missing_docs)]

use std::{env, fs, path::PathBuf};

use cargo_metadata::MetadataCommand;
use prost::Message;
use protox::Compiler;

const DESCRIPTORS: &str = "temporal.binpb";

/// The files that define what a server serves or stores. Their imports are included.
const ROOTS: &[&str] = &[
    "temporal/api/workflowservice/v1/service.proto",
    "temporal/api/operatorservice/v1/service.proto",
    "temporal/api/testservice/v1/service.proto",
    "temporal/api/errordetails/v1/message.proto",
    "temporal/api/sdk/v1/workflow_metadata.proto",
    "temporal/api/nexusservices/workerservice/v1/request_response.proto",
    "google/rpc/status.proto",
];

const RULES: &str = "http_rules.txt";

/// Set this environment variable to regenerate the files.
const RENEW: &str = "PERDURE_RENEW";

/// Descriptors, with the one option that matters here: `prost-types` leaves out options that it does not know.
#[derive(Clone, PartialEq, Message)]
struct Files {
    #[prost(message, repeated, tag = "1")]
    file: Vec<File>,
}

#[derive(Clone, PartialEq, Message)]
struct File {
    #[prost(message, repeated, tag = "6")]
    service: Vec<Service>,
}

#[derive(Clone, PartialEq, Message)]
struct Service {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, repeated, tag = "2")]
    method: Vec<Method>,
}

#[derive(Clone, PartialEq, Message)]
struct Method {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "4")]
    options: Option<Options>,
}

#[derive(Clone, PartialEq, Message)]
struct Options {
    #[prost(message, optional, tag = "72295728")]
    http: Option<Rule>,
}

#[derive(Clone, PartialEq, Message)]
struct Rule {
    #[prost(string, tag = "2")]
    get: String,
    #[prost(string, tag = "3")]
    put: String,
    #[prost(string, tag = "4")]
    post: String,
    #[prost(string, tag = "5")]
    delete: String,
    #[prost(string, tag = "6")]
    patch: String,
    #[prost(string, tag = "7")]
    body: String,
    #[prost(message, repeated, tag = "11")]
    additional_bindings: Vec<Rule>,
}

/// The published files, parsed.
fn upstream(roots: &[&str]) -> Compiler {
    let metadata = MetadataCommand::new().exec().unwrap();
    let package = metadata.packages.iter().find(|package| package.name.as_str() == "temporalio-protos").unwrap();
    let protos = PathBuf::from(package.manifest_path.parent().unwrap()).join("protos");
    let mut compiler = Compiler::new([protos.join("api_upstream"), protos.join("testsrv_upstream"), protos]).unwrap();
    compiler.open_files(roots).unwrap();
    compiler
}

fn assert_current(file: &str, wanted: &[u8]) {
    if env::var(RENEW).is_ok() {
        fs::write(file, wanted).unwrap();
    }
    assert!(
        fs::read(file).unwrap() == wanted,
        "{file} is out of date: {RENEW}=1 cargo test -p perdure-api rewrites it"
    );
}

/// The services' HTTP rules, in the format of `http_rules.txt`.
fn published() -> String {
    let compiler = upstream(&ROOTS[..2]);
    let files = Files::decode(compiler.encode_file_descriptor_set().as_slice()).unwrap().file;
    let mut lines = String::new();
    for service in files.iter().flat_map(|file| &file.service) {
        for method in &service.method {
            let first = method.options.as_ref().and_then(|options| options.http.as_ref());
            for rule in first.into_iter().flat_map(|rule| [rule].into_iter().chain(&rule.additional_bindings)) {
                let verbs = [
                    ("GET", &rule.get),
                    ("PUT", &rule.put),
                    ("POST", &rule.post),
                    ("DELETE", &rule.delete),
                    ("PATCH", &rule.patch),
                ];
                let (verb, path) = verbs.into_iter().find(|(_, path)| !path.is_empty()).unwrap();
                // A single field as the body is not supported, because no RPC uses it.
                let body = match rule.body.as_str() {
                    "" => "",
                    "*" => " *",
                    body => panic!("{}: body {body:?}", method.name),
                };
                lines.push_str(&format!("{}/{} {verb} {path}{body}\n", service.name, method.name));
            }
        }
    }
    lines
}

#[test]
fn paths_are_those_of_the_api() {
    let kept = fs::read_to_string(RULES).unwrap();
    let head: String = kept.lines().take_while(|line| line.starts_with('#')).map(|line| format!("{line}\n")).collect();
    assert_current(RULES, (head + &published()).as_bytes());
}

#[test]
fn descriptors_are_those_of_the_api() {
    assert_current(DESCRIPTORS, &upstream(ROOTS).include_imports(true).file_descriptor_set().encode_to_vec());
}
