-- Statements are idempotent, because a node may die between two of them. The version is recorded after the last one.
--
-- All authoritative state: one partition per shard, one per task queue, one for namespaces and one for cluster records.
-- Every write is a lightweight transaction, so writes are ordered by consensus and not by clocks. Keys are
-- order-preserving bytes built by perdure_persistence_cassandra. `note` can be read without the value.
CREATE TABLE IF NOT EXISTS state (
    place   blob,
    key     blob,
    version bigint,
    note    blob,
    value   blob,
    PRIMARY KEY (place, key)
) WITH compaction = {'class': 'LeveledCompactionStrategy'};

-- Events, written ahead of the transaction that references them. An event does not count if no row of its run in
-- `state` references its epoch, or if it follows the last event recorded there.
CREATE TABLE IF NOT EXISTS history (
    run      blob,
    epoch    bigint,
    first_id bigint,
    last_id  bigint,
    events   blob,
    PRIMARY KEY (run, epoch, first_id)
);
