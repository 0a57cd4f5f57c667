//! Several nodes with one in-memory store and network, in paused time.

#![allow(clippy::unwrap_used, missing_docs)]

mod nodes;

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use nodes::{Cluster, Cut, MISMATCH, address, run, secs};
use perdure_kernel::ShardId;
use perdure_member::ClusterProblem;
use perdure_persistence::{ClusterStore, StoreResult, memory::MemoryStore};

#[test]
fn nodes_find_each_other_and_share_the_shards() {
    run(async {
        let mut cluster = Cluster::new();
        for node in 0..3 {
            cluster.start(node).await.unwrap();
        }
        cluster.until(secs(1), |cluster| cluster.all_see(&[0, 1, 2])).await;
        let views: Vec<_> = (0..3).map(|node| cluster.view(node)).collect();
        let mut counts = [0; 3];
        for shard in (1..=nodes::SHARDS).map(ShardId) {
            let owner = views[0].shard_owner(shard).unwrap();
            assert!(views.iter().all(|view| view.shard_owner(shard) == Some(owner)));
            counts[(0..3).position(|node| address(node) == owner.address).unwrap()] += 1;
        }
        assert!(counts.iter().all(|count| *count <= 375), "{counts:?}");
    });
}

#[test]
fn a_node_alone_does_not_wait() {
    run(async {
        let mut cluster = Cluster::new();
        let began = tokio::time::Instant::now();
        cluster.start(0).await.unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
        assert!(cluster.all_see(&[0]));
        assert_eq!(cluster.view(0).shards_of(&address(0)).count(), nodes::SHARDS as usize);
    });
}

/// After a power failure the table is full of dead nodes.
#[test]
fn the_dead_in_the_table_are_not_waited_for_long() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        for node in 0..3 {
            cluster.kill(node);
        }
        let began = tokio::time::Instant::now();
        cluster.start(0).await.unwrap();
        assert!(began.elapsed() <= secs(2), "{:?}", began.elapsed());
        assert!(cluster.all_see(&[0]));
    });
}

#[test]
fn a_node_that_found_no_peers_joins_later() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        cluster.cut(2, Cut::Both);
        cluster.start(2).await.unwrap();
        cluster.run(secs(40)).await;
        assert!(cluster.all_see(&[0, 1]), "the new one knows that it is not alone");
        cluster.cut(2, Cut::No);
        cluster.until(secs(15), |cluster| cluster.all_see(&[0, 1, 2])).await;
    });
}

#[test]
fn lost_announcements_are_resent_soon() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        cluster.cut(2, Cut::Both);
        cluster.start(2).await.unwrap();
        cluster.cut(2, Cut::No);
        cluster.until(secs(3), |cluster| cluster.all_see(&[0, 1, 2])).await;
    });
}

#[test]
fn a_killed_node_is_out_in_two_seconds_and_its_row_goes_later() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        cluster.kill(1);
        cluster.until(secs(2), |cluster| cluster.all_see(&[0, 2])).await;
        cluster.run(secs(60)).await;
        assert_eq!(cluster.rows().await, [address(0), address(1), address(2)]);
        assert_eq!((cluster.problems(0), cluster.problems(2)), (vec![], vec![]), "a dead node's row is no problem");
        cluster.run(secs(900)).await;
        assert_eq!(cluster.rows().await, [address(0), address(2)]);
    });
}

#[test]
fn a_leaving_node_owns_nothing_and_still_gets_views() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        cluster.leave(0).await;
        cluster.until(secs(1), |cluster| cluster.all_see(&[1, 2])).await;
        assert_eq!(cluster.rows().await, [address(1), address(2)]);
        cluster.start(3).await.unwrap();
        cluster.until(secs(1), |cluster| cluster.all_see(&[1, 2, 3])).await;
        cluster.stop(0).await;
        cluster.run(secs(60)).await;
        assert!(cluster.all_see(&[1, 2, 3]));
        assert!(cluster.problems(1).is_empty(), "a hand-over is no problem");
    });
}

#[test]
fn a_partitioned_node_yields_and_reports_it() {
    run(async {
        let cluster = Cluster::started(3).await;
        cluster.cut(0, Cut::Both);
        cluster.until(secs(2), |cluster| cluster.sees(1, &[1, 2]) && cluster.sees(2, &[1, 2])).await;
        // The node has the lowest address, but the other side has two live nodes.
        cluster.until(secs(25), |cluster| cluster.sees(0, &[1, 2])).await;
        cluster.run(secs(60)).await;
        assert!(cluster.all_see(&[1, 2]), "and it stays so");
        let alone =
            ClusterProblem::Alone { address: address(0), others: vec![address(1), address(2)], answered: false };
        assert_eq!(cluster.problems(0), [alone]);
        assert_eq!(cluster.problems(1), [ClusterProblem::Apart { address: address(0) }]);

        cluster.cut(0, Cut::No);
        cluster.until(secs(15), |cluster| cluster.all_see(&[0, 1, 2])).await;
        cluster.run(secs(15)).await;
        assert!((0..3).all(|node| cluster.problems(node).is_empty()));
    });
}

#[test]
fn an_unreachable_node_is_reported_on_both_sides() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        cluster.cut(2, Cut::In);
        cluster.start(2).await.unwrap();
        cluster.run(secs(60)).await;
        assert!(cluster.all_see(&[0, 1]));
        let alone = ClusterProblem::Alone { address: address(2), others: vec![address(0), address(1)], answered: true };
        assert_eq!(cluster.problems(2), [alone]);
        let (apart, out) =
            (ClusterProblem::Apart { address: address(2) }, ClusterProblem::OutOfReach { address: address(2) });
        assert_eq!(cluster.problems(0), [apart, out]);
    });
}

#[test]
fn a_restart_gets_back_what_it_owned_though_its_clock_was_set_back() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        let before = cluster.view(0);
        cluster.kill(1);
        cluster.run(secs(1)).await;
        cluster.start_with_clock(1, -3_600).await.unwrap();
        cluster.until(secs(2), |cluster| cluster.all_see(&[0, 1, 2])).await;
        let after = cluster.view(0);
        assert!(before.shards_of(&address(1)).eq(after.shards_of(&address(1))));
        assert!(after.member(&address(1)).unwrap().generation > before.member(&address(1)).unwrap().generation);
    });
}

#[test]
fn clock_skew_is_reported_by_all_nodes() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        cluster.start_with_clock(2, 5).await.unwrap();
        cluster.run(secs(60)).await;
        let ahead = ClusterProblem::Clock { address: address(2), off: secs(5), behind: false };
        assert_eq!((cluster.problems(0), cluster.problems(1)), (vec![ahead.clone()], vec![ahead]));
        let behind = |node| ClusterProblem::Clock { address: address(node), off: secs(5), behind: true };
        assert_eq!(cluster.problems(2), [behind(0), behind(1)]);
    });
}

#[test]
fn while_the_database_is_away_members_stay() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        cluster.database(false);
        assert!(cluster.start(3).await.is_err(), "who starts is told");
        cluster.run(secs(600)).await;
        assert!((0..3).all(|node| cluster.sees(node, &[0, 1, 2])));
        assert!(matches!(cluster.problems(0)[..], [ClusterProblem::Database { .. }]));
        cluster.database(true);
        cluster.run(secs(30)).await;
        assert!((0..3).all(|node| cluster.problems(node).is_empty()));
        cluster.join(3).await.unwrap();
        cluster.until(secs(1), |cluster| cluster.all_see(&[0, 1, 2, 3])).await;
    });
}

#[test]
fn an_idle_cluster_asks_the_database_twice_in_ten_seconds() {
    run(async {
        let cluster = Cluster::started(3).await;
        cluster.run(secs(60)).await;
        let before = cluster.calls();
        cluster.run(secs(600)).await;
        let each = (cluster.calls() - before) / 3;
        assert!((100..=122).contains(&each), "{each} calls by each node in ten minutes");
    });
}

#[test]
fn an_actor_that_panicked_joins_again() {
    run(async {
        let cluster = Cluster::started(3).await;
        let before = cluster.view(0).member(&address(1)).unwrap().generation;
        cluster.panic(1);
        cluster.run(secs(20)).await;
        assert!(cluster.all_see(&[0, 1, 2]));
        assert!(cluster.view(0).member(&address(1)).unwrap().generation > before);
    });
}

#[test]
fn two_nodes_at_one_address_are_told_apart() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        let first = cluster.take(1);
        cluster.start(1).await.unwrap();
        cluster.run(secs(60)).await;
        assert!(cluster.sees(0, &[0, 1]));
        assert_eq!(first.problems(), [ClusterProblem::AddressTaken { address: address(1) }]);
        let view = first.views().current();
        assert!(view.member(view.me()).is_none(), "the older one owns nothing");
    });
}

/// A third-party store written before clusters existed.
struct OneNode(MemoryStore);

#[async_trait]
impl ClusterStore for OneNode {
    async fn cluster_record(&self, name: &str) -> StoreResult<Option<(i64, Bytes)>> {
        self.0.cluster_record(name).await
    }

    async fn put_cluster_record(&self, name: &str, expected: Option<i64>, record: Bytes) -> StoreResult<i64> {
        self.0.put_cluster_record(name, expected, record).await
    }

    fn backend(&self) -> &'static str {
        "other"
    }

    async fn close(&self) {}
}

#[test]
fn a_store_for_one_node_refuses_a_cluster() {
    run(async {
        let mut cluster = Cluster::on(Arc::new(OneNode(MemoryStore::new())));
        let refusal = cluster.start(0).await.unwrap_err();
        assert!(refusal.message.contains("single-node"), "{refusal}");
    });
}

/// A restore drill: at a new address, and at that of a member that has just died.
#[test]
fn a_node_on_a_copy_of_the_database_stays_out() {
    for drill in [3, 2] {
        run(async {
            let mut cluster = Cluster::started(3).await;
            cluster.kill(2);
            cluster.start_on_a_copy(drill).await;
            for _ in 0..60 {
                assert_eq!(cluster.view(drill).members().len(), 1);
                tokio::time::sleep(secs(1)).await;
            }
            assert!(cluster.sees(0, &[0, 1]) && cluster.sees(1, &[0, 1]));
            assert!(cluster.problems(0).contains(&ClusterProblem::OtherDatabase { address: address(drill) }));
        });
    }
}

/// The new nodes outnumber the live node, have lower addresses, and are restarted repeatedly.
#[test]
fn newcomers_with_other_tls_settings_are_rejected_and_take_nothing() {
    run(async {
        let mut cluster = Cluster::new();
        cluster.start(5).await.unwrap();
        cluster.run(secs(60)).await;
        for _ in 0..5 {
            for node in [0, 1] {
                cluster.give_other_tls(node);
                cluster.launch(node, 0);
            }
            let (first, second) = tokio::join!(cluster.join(0), cluster.join(1));
            for (node, joined) in [(0, first), (1, second)] {
                let problem = ClusterProblem::Tls { address: address(5), reason: MISMATCH.to_owned() };
                assert_eq!(joined.unwrap_err().message, problem.to_string());
                assert_eq!(cluster.view(node).shards_of(&address(node)).count(), 0);
                cluster.kill(node);
            }
            assert!(cluster.sees(5, &[5]));
        }
    });
}

#[test]
fn a_drill_needs_not_the_tls_settings_of_the_live_cluster() {
    run(async {
        let mut cluster = Cluster::started(2).await;
        cluster.run(secs(60)).await;
        cluster.give_other_tls(2);
        cluster.start_on_a_copy(2).await;
        assert!(cluster.sees(2, &[2]));
    });
}

#[test]
fn a_member_whose_tls_fails_is_named_and_keeps_nobody_out() {
    run(async {
        let mut cluster = Cluster::started(3).await;
        cluster.give_other_tls(2);
        cluster.run(secs(60)).await;
        let tls = |node| ClusterProblem::Tls { address: address(node), reason: MISMATCH.to_owned() };
        assert_eq!((cluster.problems(0), cluster.problems(2)), (vec![tls(2)], vec![tls(0), tls(1)]));
        let began = tokio::time::Instant::now();
        cluster.start(3).await.unwrap();
        assert_eq!(began.elapsed(), Duration::ZERO);
    });
}
