//! Closed runs are archived, and are not deleted before that.

use std::{fs, path::Path, sync::Arc};

use perdure_archive::{ArchivedRun, Archives, HistoryPlace, RecordQuery};
use perdure_config::static_config::StaticConfig;
use perdure_kernel::{ErrorKind, NamespaceArchive, settings::ArchiveSettings};

use crate::kit::*;

const DAY: u64 = 24 * 3600;

fn archives() -> Arc<Archives> {
    let archive = "{state: enabled, enableRead: true, provider: {filestore: {fileMode: \"0640\", dirMode: \"0750\"}}}";
    let (config, _) = StaticConfig::read(&[&format!("archival: {{history: {archive}, visibility: {archive}}}")]);
    let settings = Arc::new(ArchiveSettings::default);
    Arc::new(Archives::new(&config.archival, &config.namespace_defaults, settings, Arc::new(|_| None)))
}

/// A world whose namespace is archived in a folder.
fn world(folder: &Path) -> (World, String) {
    let uri = format!("file://{}/archive", folder.display());
    let mut world = World::new();
    world.archives = archives();
    world.namespaces.change(|namespace| {
        let archive = NamespaceArchive { uri: uri.clone(), enabled: true };
        (namespace.history_archive, namespace.visibility_archive) = (archive.clone(), archive);
    });
    (world, uri)
}

#[test]
fn an_unavailable_archive_delays_deletion_and_loses_nothing() {
    run(async {
        for crashes in [false, true] {
            let folder = tempfile::tempdir().unwrap();
            let (mut world, uri) = world(folder.path());
            // A file in place of the folder makes every write fail.
            fs::write(folder.path().join("archive"), "").unwrap();
            let mut node = world.boot().await;
            let run_id = world.begin(&node, "order", vec![complete_workflow()]).await;
            pass(secs(3 * DAY)).await;
            assert!(node.ask("order", describe("order")).await.is_ok());
            if crashes {
                node = world.crash(node).await;
            }
            fs::remove_file(folder.path().join("archive")).unwrap();
            pass(secs(3600)).await;
            assert_eq!(node.ask("order", describe("order")).await.unwrap_err().kind, ErrorKind::NotFound);

            let namespace_id = node.namespace_id.to_string();
            let run = ArchivedRun { namespace_id: namespace_id.clone(), workflow_id: "order".into(), run_id };
            let page = world.archives.history(&uri, "name", &run, HistoryPlace::default(), 100).await.unwrap();
            assert_eq!(page.events.iter().map(|event| event.event_id).collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
            let asked =
                RecordQuery { namespace: "name", namespace_id: &namespace_id, query: "", size: 10, after: None };
            let [record] = &*world.archives.records(&uri, &asked).await.unwrap().records else { panic!() };
            assert_eq!((&record.run_id, record.history_length, &record.history_archival_uri), (&run.run_id, 5, &uri));
        }
    });
}

#[test]
fn a_run_is_archived_soon_and_kept_as_long_as_others() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let (mut world, _) = world(folder.path());
        let node = world.boot().await;
        world.begin(&node, "order", vec![complete_workflow()]).await;
        pass(secs(600)).await;
        assert_eq!(
            fs::read_dir(folder.path().join("archive")).unwrap().count(),
            2,
            "a history, and a folder of records"
        );
        assert!(node.ask("order", describe("order")).await.is_ok());
        pass(secs(DAY)).await;
        assert_eq!(node.ask("order", describe("order")).await.unwrap_err().kind, ErrorKind::NotFound);
    });
}
