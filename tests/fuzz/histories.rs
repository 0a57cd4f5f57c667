//! Fuzzes untrusted histories: archives, and files opened in the console.

use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
    time::Duration,
};

use perdure_archive::{ArchiveErrorKind, ArchivedRun, Archives, HistoryPlace};
use perdure_config::{DynamicConfig, static_config::StaticConfig};
use perdure_json::Leniency;
use perdure_kernel::settings::ArchiveSettings;
use perdure_persistence::memory::MemoryStore;
use perdure_proto::api::history::History;
use perdure_server::{Node, NodeOptions, listen::listen};
use perdure_tests::fuzz::{Fuzz, escaped};
use prost::Message;
use tokio::runtime::Runtime;

use crate::json::{Json, WORDS};

fn json() -> Json<History> {
    Json::of("temporal.api.history.v1.History", Leniency::default())
}

/// Runs `steps` JSON histories of each sort: mutated text, which rarely parses, and mutated events, which are passed
/// with their decoded history.
fn each_history(steps: u64, mut try_one: impl FnMut(&[u8], Option<&History>) -> String) {
    let (json, corpus) = (json(), include_str!("corpus/histories.txt"));
    let texts = Fuzz { name: "histories", corpus, words: WORDS, message_at: None, steps };
    texts.run(|input| try_one(input, None));
    let messages = texts.inputs().into_iter().map(|text| escaped(&json.read(&text).unwrap().encode_to_vec()));
    let corpus = &format!("{}{}", include_str!("corpus/events.txt"), messages.collect::<Vec<_>>().join("\n"));
    Fuzz { name: "events", corpus, words: &["json/plain", "<b>"], message_at: Some(0), steps }.run(|input| {
        History::decode(input).map_or_else(|_| String::new(), |history| try_one(&json.write(&history), Some(&history)))
    });
}

/// Anything a server could have written is readable; anything else is at worst reported as corrupt.
#[test]
fn archived_histories() {
    let (runtime, folder) = (Runtime::new().unwrap(), tempfile::tempdir().unwrap());
    let (config, _) = StaticConfig::read(&["archival: {history: {state: enabled, provider: {filestore: {}}}}"]);
    let settings = Arc::new(ArchiveSettings::default);
    let archives = Archives::new(&config.archival, &config.namespace_defaults, settings, Arc::new(|_| None));
    let uri = format!("file://{}", folder.path().display());
    let run = ArchivedRun { namespace_id: "n".into(), workflow_id: "w".into(), run_id: "r".into() };
    runtime.block_on(archives.history_writer(&uri, "n", &run).unwrap().finish()).unwrap();
    let file = fs::read_dir(folder.path()).unwrap().next().unwrap().unwrap().path();
    each_history(2000, |batch, written| {
        // Two batches, so that there is a next page.
        fs::write(&file, [b"[", batch, b",", batch, b"]"].concat()).unwrap();
        let from = HistoryPlace { event_id: i64::MIN, ..HistoryPlace::default() };
        match runtime.block_on(archives.history(&uri, "n", &run, from, 1)) {
            Ok(page) => {
                assert!(written.is_none_or(|history| history.events.len() == page.events.len()));
                format!("{:?}", page.events.last().map(|event| event.event_type()))
            }
            Err(error) => {
                assert!(error.kind == ArchiveErrorKind::Damaged && written.is_none(), "{error}");
                error.text.rsplit(".history").next().unwrap().to_owned()
            }
        }
    });
}

/// Opens a file in the console, which must render a page for any content. Returns the error shown.
fn opened(console: SocketAddr, query: &str, file: &[u8]) -> Option<String> {
    let (port, length) = (console.port(), file.len());
    let head = format!(
        "POST /open?{query} HTTP/1.0\r\nhost: {console}\r\ncookie: perdure-form-{port}=1\r\nperdure-form: 1\r\n\
         content-length: {length}\r\n\r\n"
    );
    let (mut connection, mut page) = (TcpStream::connect(console).unwrap(), String::new());
    connection.write_all(&[head.as_bytes(), file].concat()).unwrap();
    connection.read_to_string(&mut page).unwrap();
    assert!(page.starts_with("HTTP/1.0 200") && page.ends_with("</html>"), "?{query}: {page}");
    assert!(!page.contains("<b>"), "?{query}: {page}");
    page.split_once("role=\"alert\">").map(|(_, rest)| rest.split('<').next().unwrap().replace("&quot;", "\""))
}

#[test]
fn history_files() {
    let runtime = Runtime::new().unwrap();
    let anywhere = || listen("tests", "--port", ([127, 0, 0, 1], 0).into()).unwrap();
    let options = NodeOptions {
        store: Arc::new(MemoryStore::new()),
        visibility: None,
        listener: anywhere(),
        config: DynamicConfig::default(),
        namespaces: Vec::new(),
        search_attributes: Vec::new(),
        shards: 1,
        threads: 1,
        archetypes: Default::default(),
        seed: 1,
    };
    let node = runtime.block_on(Node::start(options)).unwrap();
    let console = node.serve_console(anywhere()).unwrap();
    each_history(500, |file, written| {
        let last = written.and_then(|history| history.events.last());
        let id = last.map_or(3, |event| event.event_id);
        let queries = [String::new(), format!("event={id}"), format!("from={}", id.cast_unsigned())];
        let wrong = queries.map(|query| opened(console, &query, file).unwrap_or_default());
        format!("{:?} {}", last.map(|event| event.event_type()), wrong.concat())
    });
    assert!(runtime.block_on(node.stop(Duration::from_secs(10))).complete);
}
