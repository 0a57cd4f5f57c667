//! The member table in the database. Each node has a row, and changes to the row show that the node is alive.

use std::{collections::BTreeMap, sync::Arc};

use perdure_membership::{Member, Services};
use perdure_persistence::{ClusterStore, StoreError, StoreErrorKind, StoreResult, cluster::ClusterRecord};
use perdure_proto::records;
use prost::Message;

/// Prefix of row names. The node's address follows it.
const PREFIX: &str = "member/";

/// Reads without a change after which a row's node is considered dead, and after which the row is deleted.
const DEAD_AFTER: u32 = 3;
const GONE_AFTER: u32 = 60;

/// Maximum attempts of a starting node to write its row when writes conflict.
const ENTER_TRIES: u32 = 5;

/// Maximum rows deleted in one round.
const REMOVED_MAX: usize = 16;

/// A node's row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MemberRow {
    pub(crate) member: Arc<Member>,
    /// The lowest address among the members that the node sees, which identifies its side of a partition. Empty until
    /// it has joined.
    pub(crate) side: Arc<str>,
    /// Incremented by every write, so it serves as the node's heartbeat.
    pub(crate) version: i64,
    /// Whether the node rejects peers that use another database: see [`crate::admission`].
    pub(crate) checks_peers: bool,
}

impl MemberRow {
    /// Whether its node had joined a cluster when it wrote this.
    pub(crate) fn has_joined(&self) -> bool {
        !self.side.is_empty()
    }

    fn read(stored: ClusterRecord) -> Option<Self> {
        let address: Arc<str> = stored.name.strip_prefix(PREFIX)?.into();
        let record = match records::Member::decode(stored.record) {
            Ok(record) => record,
            Err(error) => {
                tracing::debug!(name = stored.name, %error, "a row in the member table cannot be decoded");
                return None;
            }
        };
        let member = Member {
            address,
            generation: record.generation,
            services: Services::from_bits(u8::try_from(record.services).unwrap_or(0)),
            public: record.public_address.into(),
        };
        Some(Self {
            member: Arc::new(member),
            side: record.side.into(),
            version: stored.version,
            checks_peers: record.checks_peers,
        })
    }

    fn record(member: &Member, side: &str) -> Vec<u8> {
        let record = records::Member {
            generation: member.generation,
            services: member.services.bits().into(),
            public_address: member.public.to_string(),
            side: side.to_owned(),
            checks_peers: true,
        };
        record.encode_to_vec()
    }
}

fn name(address: &str) -> String {
    format!("{PREFIX}{address}")
}

/// One read of the table.
#[derive(Debug)]
pub(crate) struct TableRead {
    /// The new version of this node's row; `None` if it was not written or the write conflicted.
    pub(crate) beat: Option<i64>,
    /// All rows, including this node's.
    pub(crate) rows: Vec<MemberRow>,
    /// The database server's identity, if the store provides one.
    pub(crate) server: Option<String>,
}

/// Writes a starting node's row, replacing any row at its address. The node gets a higher generation than that row's,
/// whatever its clock says. The table is read afterwards, so of two nodes that start together at least one sees the
/// other.
pub(crate) async fn enter(store: Arc<dyn ClusterStore>, mut me: Member) -> StoreResult<(Member, TableRead)> {
    let name = name(&me.address);
    let mut tries = 1;
    let version = loop {
        let stored = store.cluster_record(&name).await?;
        let version = stored.as_ref().map(|(version, _)| *version);
        let before =
            stored.and_then(|(version, record)| MemberRow::read(ClusterRecord { name: name.clone(), version, record }));
        if let Some(before) = before {
            me.generation = me.generation.max(before.member.generation.saturating_add(1));
        }
        match store.put_cluster_record(&name, version, MemberRow::record(&me, "").into()).await {
            Ok(version) => break version,
            // A concurrent write, by a stopping node or by one with the same address.
            Err(error) if error.kind == StoreErrorKind::Conflict && tries < ENTER_TRIES => tries += 1,
            Err(error) => return Err(error),
        }
    };
    let rows = read(&store).await?;
    Ok((me, TableRead { beat: Some(version), rows, server: store.server_identity().await? }))
}

/// What a node does with its own row in a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnRow {
    /// Rewrite it. Holds the row's current version, or `None` if there is no row.
    Beat(Option<i64>),
    /// Leave it alone, because another node has taken the address.
    Taken,
}

/// Writes this node's row, deletes the rows in `gone`, and reads all rows.
pub(crate) async fn round(
    store: Arc<dyn ClusterStore>,
    me: Arc<Member>,
    side: Arc<str>,
    own: OwnRow,
    gone: Vec<(Arc<str>, i64)>,
) -> StoreResult<TableRead> {
    let server = store.server_identity().await?;
    let beat = match own {
        OwnRow::Beat(version) => {
            let record = MemberRow::record(&me, &side).into();
            unless_changed(store.put_cluster_record(&name(&me.address), version, record).await)?
        }
        OwnRow::Taken => None,
    };
    for (address, version) in gone {
        unless_changed(store.delete_cluster_record(&name(&address), version).await)?;
    }
    Ok(TableRead { beat, rows: read(&store).await?, server })
}

pub(crate) async fn read(store: &Arc<dyn ClusterStore>) -> StoreResult<Vec<MemberRow>> {
    let rows = store.cluster_records(PREFIX).await?;
    Ok(rows.into_iter().filter_map(MemberRow::read).collect())
}

/// Deletes the row of a leaving node. If that fails, other nodes delete it later.
pub(crate) async fn remove(store: Arc<dyn ClusterStore>, address: Arc<str>, version: i64) {
    if let Err(error) = unless_changed(store.delete_cluster_record(&name(&address), version).await) {
        tracing::info!(%error, "failed to delete this node's row from the member table");
    }
}

/// Maps a version conflict to `None`.
fn unless_changed<T>(result: StoreResult<T>) -> StoreResult<Option<T>> {
    match result {
        Ok(done) => Ok(Some(done)),
        Err(StoreError { kind: StoreErrorKind::Conflict, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The observed state of the other nodes' rows.
#[derive(Debug, Default)]
pub(crate) struct Table {
    rows: BTreeMap<Arc<str>, WatchedMember>,
}

#[derive(Debug)]
struct WatchedMember {
    row: MemberRow,
    /// Regular reads since the row last changed.
    still: u32,
    /// The row's version at the first read since gossip lost its node, or before gossip found it.
    lost_at: Option<i64>,
    /// Whether the row was seen to change, which never happens in a copy of the database.
    has_moved: bool,
}

impl WatchedMember {
    fn is_dead(&self) -> bool {
        self.still >= DEAD_AFTER
    }

    /// Returns true if the row changed while gossip did not know its node. A crash-looping node that never joins also
    /// changes its row, and does not count.
    fn is_unreachable(&self) -> bool {
        !self.is_dead() && self.row.has_joined() && self.lost_at.is_some_and(|version| version != self.row.version)
    }
}

impl Table {
    /// Applies a read of the other nodes' rows. `gossip_members` returns true for nodes that gossip knows. An early read (not
    /// `regular`) does not count against unchanged rows.
    pub(crate) fn read(&mut self, rows: Vec<MemberRow>, gossip_members: impl Fn(&str) -> bool, regular: bool) {
        let mut before = std::mem::take(&mut self.rows);
        for row in rows {
            let address = Arc::clone(&row.member.address);
            let known = before.remove(&address);
            let still = match &known {
                Some(known) if known.row.version == row.version => known.still + u32::from(regular),
                Some(_) | None => 0,
            };
            let has_moved = known.as_ref().is_some_and(|known| known.has_moved || known.row.version != row.version);
            let lost_at = match known {
                _ if gossip_members(&address) => None,
                Some(WatchedMember { lost_at: Some(version), .. }) => Some(version),
                Some(_) | None => Some(row.version),
            };
            self.rows.insert(address, WatchedMember { row, still, lost_at, has_moved });
        }
    }

    /// The gossip seeds: nodes that may be alive and are safe to contact. A node that does not check its peers must
    /// first be seen writing to this database.
    pub(crate) fn seeds(&self) -> Vec<Arc<Member>> {
        let is_seed = |watched: &&WatchedMember| !watched.is_dead() && (watched.row.checks_peers || watched.has_moved);
        self.rows.values().filter(is_seed).map(|watched| Arc::clone(&watched.row.member)).collect()
    }

    /// Returns true if the last read had a row with this member's address and generation.
    pub(crate) fn has(&self, member: &Member) -> bool {
        self.rows.get(&member.address).is_some_and(|watched| watched.row.member.generation == member.generation)
    }

    /// The addresses and versions of rows that have not changed for ten minutes.
    pub(crate) fn gone(&self) -> Vec<(Arc<str>, i64)> {
        let gone = self.rows.iter().filter(|(_, watched)| watched.still >= GONE_AFTER);
        gone.take(REMOVED_MAX).map(|(address, watched)| (Arc::clone(address), watched.row.version)).collect()
    }

    /// Nodes that are alive but that gossip does not reach.
    pub(crate) fn unreachable_rows(&self) -> impl Iterator<Item = &MemberRow> {
        self.rows.values().filter(|watched| watched.is_unreachable()).map(|watched| &watched.row)
    }

    /// The members of the side that continues during a partition: the largest side or, on a tie, the one with the
    /// lowest address. `None` if that is this node's side, whose members are `mine`.
    ///
    /// Correctness does not depend on this. It only stops the sides from repeatedly stealing each other's shards.
    pub(crate) fn larger_side(&self, mine: &[Arc<Member>]) -> Option<Vec<Arc<Member>>> {
        let mut sides = BTreeMap::<&str, Vec<Arc<Member>>>::new();
        for row in self.unreachable_rows() {
            sides.entry(&row.side).or_default().push(Arc::clone(&row.member));
        }
        let weight = |members: &[Arc<Member>]| {
            let least = members.iter().map(|member| Arc::clone(&member.address)).min();
            (members.len(), std::cmp::Reverse(least))
        };
        let largest = sides.into_values().max_by_key(|members| weight(members))?;
        (weight(&largest) > weight(mine)).then_some(largest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(address: &str, side: &str, version: i64) -> MemberRow {
        let member = Member { address: address.into(), generation: 1, services: Services::all(), public: "".into() };
        MemberRow { member: Arc::new(member), side: side.into(), version, checks_peers: true }
    }

    fn unreachable_rows(table: &Table) -> Vec<&str> {
        table.unreachable_rows().map(|row| &*row.member.address).collect()
    }

    #[test]
    fn a_node_is_alive_while_its_row_changes() {
        let mut table = Table::default();
        for reading in 0..4 {
            table.read(vec![row("a", "a", reading), row("b", "a", 1)], |_| true, true);
        }
        let seeds: Vec<_> = table.seeds().iter().map(|member| Arc::clone(&member.address)).collect();
        assert_eq!(seeds, ["a".into()], "b has not moved for three readings");
        assert!(table.gone().is_empty());
        for _ in 0..GONE_AFTER {
            table.read(vec![row("b", "a", 1)], |_| true, true);
        }
        assert_eq!(table.gone(), [("b".into(), 1)]);
    }

    #[test]
    fn a_node_without_peer_checks_is_a_seed_once_its_row_changes() {
        let mut table = Table::default();
        for (version, seeds) in [(1, 0), (1, 0), (2, 1), (2, 1)] {
            table.read(vec![MemberRow { checks_peers: false, ..row("a", "a", version) }], |_| false, false);
            assert_eq!(table.seeds().len(), seeds);
        }
    }

    #[test]
    fn early_readings_do_not_kill() {
        let mut table = Table::default();
        for _ in 0..100 {
            table.read(vec![row("a", "a", 1)], |_| true, false);
        }
        assert_eq!(table.seeds().len(), 1);
    }

    #[test]
    fn only_a_change_after_the_loss_proves_liveness() {
        let mut table = Table::default();
        table.read(vec![row("a", "a", 1)], |_| true, true);
        table.read(vec![row("a", "a", 2)], |_| false, false);
        assert_eq!(unreachable_rows(&table), [""; 0], "it may have written that before it died");
        table.read(vec![row("a", "a", 2)], |_| false, true);
        assert_eq!(unreachable_rows(&table), [""; 0]);
        table.read(vec![row("a", "a", 3)], |_| false, true);
        assert_eq!(unreachable_rows(&table), ["a"]);
        table.read(vec![row("a", "a", 4)], |_| true, true);
        assert_eq!(unreachable_rows(&table), [""; 0], "gossip has found it again");
    }

    #[test]
    fn a_node_that_never_joins_is_no_side() {
        let mut table = Table::default();
        for version in 1..4 {
            table.read(vec![row("a", "", version)], |_| false, true);
        }
        assert_eq!(table.larger_side(&[row("b", "b", 1).member]), None);
    }

    /// The winning side according to each of `sides`.
    fn winners(sides: &[&[&str]]) -> Vec<Option<Vec<Arc<str>>>> {
        let concludes = |own: &[&str]| {
            let mut table = Table::default();
            for version in 1..3 {
                let others = sides.iter().filter(|side| **side != own);
                let rows = others.flat_map(|side| side.iter().map(move |address| row(address, side[0], version)));
                table.read(rows.collect(), |_| false, true);
            }
            let mine: Vec<_> = own.iter().map(|address| row(address, own[0], 1).member).collect();
            let larger = table.larger_side(&mine)?;
            Some(larger.iter().map(|member| Arc::clone(&member.address)).collect())
        };
        sides.iter().map(|own| concludes(own)).collect()
    }

    #[test]
    fn all_sides_agree_on_the_largest() {
        let won = |members: &[&str]| Some(members.iter().map(|address| Arc::from(*address)).collect::<Vec<_>>());
        assert_eq!(winners(&[&["a", "b", "c"]]), [None]);
        assert_eq!(winners(&[&["a"], &["b", "c"]]), [won(&["b", "c"]), None]);
        assert_eq!(winners(&[&["a", "d"], &["b", "c"]]), [None, won(&["a", "d"])]);
        assert_eq!(winners(&[&["a"], &["b"], &["c"]]), [None, won(&["a"]), won(&["a"])]);
        assert_eq!(winners(&[&["a"], &["b", "c"], &["d", "e"]]), [won(&["b", "c"]), None, won(&["b", "c"])]);
    }
}
