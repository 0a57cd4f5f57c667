//! Generates the types of Temporal's public API from its descriptor set, and lists the RPCs for the stubs in
//! `src/unary.rs`.

use std::{collections::BTreeSet, env, error::Error, fs, path::PathBuf};

use prost::Message;
use prost_build::{Service, ServiceGenerator};
use prost_types::FileDescriptorSet;

/// Names, numbers and types of the API. `tests/upstream.rs` keeps it equal to what Temporal publishes.
const DESCRIPTORS: &str = "temporal.binpb";

/// The two services that the frontend serves; their method names become [`rpcs.rs`].
const SERVED: &[(&str, &str)] =
    &[("temporal.api.workflowservice.v1", "WorkflowService"), ("temporal.api.operatorservice.v1", "OperatorService")];

/// One HTTP API route per line: service and RPC, method, path, and `*` if the request has a body.
const HTTP_RULES: &str = "http_rules.txt";

/// Attributes of history events that are much larger than most. Unboxed, every event value would be as large as
/// the largest of them.
const LARGE_ATTRIBUTES: &[&str] = &[
    "workflow_execution_started_event_attributes",
    "workflow_execution_continued_as_new_event_attributes",
    "workflow_execution_update_rejected_event_attributes",
    "workflow_task_failed_event_attributes",
    "start_child_workflow_execution_initiated_event_attributes",
    "child_workflow_execution_failed_event_attributes",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed={DESCRIPTORS}");
    println!("cargo:rerun-if-changed={HTTP_RULES}");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let api = FileDescriptorSet::decode(fs::read(DESCRIPTORS)?.as_slice())?;
    fs::write(out.join("rpcs.rs"), rpc_table(&api))?;
    fs::write(out.join("http_rules.rs"), http_table(&api, &fs::read_to_string(HTTP_RULES)?)?)?;
    let mut generator = prost_build::Config::new();
    for attributes in LARGE_ATTRIBUTES {
        generator.boxed(format!(".temporal.api.history.v1.HistoryEvent.attributes.{attributes}"));
    }
    generator
        .service_generator(Box::new(UnaryStubs))
        .bytes(["."])
        // Ordered maps: the same message always encodes to the same bytes.
        .btree_map(["."])
        .include_file("mod.rs")
        .compile_fds(api)?;
    Ok(())
}

/// Invokes the macros of `src/unary.rs` for each service.
struct UnaryStubs;

impl ServiceGenerator for UnaryStubs {
    fn generate(&mut self, service: Service, code: &mut String) {
        let (name, full_name) = (&service.name, format!("{}.{}", service.package, service.proto_name));
        let (mut rpcs, mut messages) = (String::new(), BTreeSet::new());
        for method in &service.methods {
            let (rpc, request, response) = (&method.proto_name, &method.input_type, &method.output_type);
            assert!(!method.client_streaming && !method.server_streaming, "{rpc} is not unary");
            rpcs.push_str(&format!("\"/{full_name}/{rpc}\" {}({request}) -> {response};\n", method.name));
            messages.extend([format!("{request},"), format!("{response},")]);
        }
        let module = name.to_lowercase().replace("service", "_service");
        code.push_str(&format!(
            "crate::unary::wire! {{ {} }}
             crate::unary::client! {{ {module}_client::{name}Client {{ {rpcs} }} }}
             crate::unary::server! {{ {module}_server::{name}Server for {name} named {full_name:?} {{ {rpcs} }} }}",
            String::from_iter(messages)
        ));
    }
}

/// Generates `pub const RPCS: &[(service, method)]`, so that tests can check the documentation against the API.
fn rpc_table(all: &FileDescriptorSet) -> String {
    let mut table = String::from("/// Service and method of each RPC.\npub const RPCS: &[(&str, &str)] = &[\n");
    for (package, service_name) in SERVED {
        let services = all.file.iter().filter(|file| file.package() == *package).flat_map(|file| &file.service);
        for service in services.filter(|service| service.name() == *service_name) {
            for method in &service.method {
                table.push_str(&format!("    (\"{service_name}\", \"{}\"),\n", method.name()));
            }
        }
    }
    table.push_str("];\n");
    table
}

/// `pub const HTTP_RULES: &[HttpRule]`: each line of `rules`, with the types of its RPC.
fn http_table(all: &FileDescriptorSet, rules: &str) -> Result<String, Box<dyn Error>> {
    let mut table = String::from("/// The paths of the HTTP API.\npub const HTTP_RULES: &[HttpRule] = &[\n");
    for line in rules.lines().filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split(' ').collect();
        let [rpc, verb, path, body @ ..] = words.as_slice() else { return Err(format!("no rule: {line}").into()) };
        let files = SERVED.iter().flat_map(|(package, _)| all.file.iter().filter(|file| file.package() == *package));
        let method = files.flat_map(|file| file.service.iter().map(move |service| (file.package(), service))).find_map(
            |(package, service)| {
                let name = rpc.strip_prefix(service.name())?.strip_prefix('/')?;
                let method = service.method.iter().find(|method| method.name() == name)?;
                Some((format!("/{package}.{rpc}"), method))
            },
        );
        let (rpc, method) = method.ok_or_else(|| format!("there is no such RPC: {line}"))?;
        let (input, output) = (&method.input_type()[1..], &method.output_type()[1..]);
        table.push_str(&format!(
            "    HttpRule {{ rpc: {rpc:?}, input: {input:?}, output: {output:?}, verb: {verb:?}, path: {path:?}, body: \
             {} }},\n",
            !body.is_empty()
        ));
    }
    table.push_str("];\n");
    Ok(table)
}
