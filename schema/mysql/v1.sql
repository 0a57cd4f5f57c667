-- For MySQL 5.7 and newer, and MariaDB 10.3 and newer.
--
-- These databases commit after each DDL statement, so an interrupted run leaves some of the tables. The first table
-- marks the database as Perdure's, and its row is written last. Until then every statement can be run again.
--
-- Texts are stored as bytes. They compare bytewise, including trailing spaces, whatever the collation and character set
-- of the server and database. Rows are DYNAMIC, because older formats index at most 767 bytes.

-- The schema version, and the oldest version whose builds are compatible with it.
CREATE TABLE IF NOT EXISTS perdure_schema (
    version     INT      NOT NULL PRIMARY KEY,
    usable_from INT      NOT NULL,
    applied_at  DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS shard (
    shard         BIGINT          NOT NULL PRIMARY KEY,
    range_id      BIGINT          NOT NULL,
    owner         VARBINARY(3072) NOT NULL,
    immediate_ack BIGINT          NOT NULL DEFAULT 0,
    timer_ack     BIGINT          NOT NULL DEFAULT 0
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- A run's rows use a short key derived from its identity and its shard (perdure_persistence::key), so a commit needs no
-- lookup. Runs created together have keys with a common prefix, and share pages. `identity` is the full
-- order-preserving key, which starts with the shard.
CREATE TABLE IF NOT EXISTS execution (
    run      BINARY(20)      NOT NULL PRIMARY KEY,
    identity VARBINARY(3072) NOT NULL,
    version  BIGINT          NOT NULL,
    record   LONGBLOB        NOT NULL,
    KEY execution_by_identity (identity)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS current_run (
    business VARBINARY(3072) NOT NULL PRIMARY KEY,
    run_id   VARBINARY(3072) NOT NULL
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS item (
    run   BINARY(20)      NOT NULL,
    kind  INT             NOT NULL,
    name  VARBINARY(3000) NOT NULL,
    value LONGBLOB        NOT NULL,
    PRIMARY KEY (run, kind, name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS history (
    run      BINARY(20) NOT NULL,
    first_id BIGINT     NOT NULL,
    last_id  BIGINT     NOT NULL,
    events   LONGBLOB   NOT NULL,
    PRIMARY KEY (run, first_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS immediate (
    shard    BIGINT   NOT NULL,
    first_id BIGINT   NOT NULL,
    last_id  BIGINT   NOT NULL,
    tasks    LONGBLOB NOT NULL,
    PRIMARY KEY (shard, first_id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS timer (
    shard   BIGINT   NOT NULL,
    fire_at BIGINT   NOT NULL,
    id      BIGINT   NOT NULL,
    task    LONGBLOB NOT NULL,
    PRIMARY KEY (shard, fire_at, id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- `identity` is the namespace, name and type as bytes. Tasks refer to the queue by its number.
CREATE TABLE IF NOT EXISTS queue (
    identity VARBINARY(3072) NOT NULL PRIMARY KEY,
    queue    BIGINT          NOT NULL AUTO_INCREMENT,
    range_id BIGINT          NOT NULL,
    record   LONGBLOB        NOT NULL,
    KEY queue_by_number (queue)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Read in fair order: by priority level (0 is served first), then by pass, which divides a level among fairness keys,
-- then by id.
CREATE TABLE IF NOT EXISTS queue_task (
    queue      BIGINT   NOT NULL,
    level      INT      NOT NULL,
    pass       BIGINT   NOT NULL,
    id         BIGINT   NOT NULL,
    fair_key   BIGINT   NOT NULL,
    created_at BIGINT   NOT NULL,
    expires_at BIGINT   NOT NULL,
    task       LONGBLOB NOT NULL,
    PRIMARY KEY (queue, level, pass, id)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS namespace (
    id      VARBINARY(1024) NOT NULL PRIMARY KEY,
    name    VARBINARY(2048) NOT NULL,
    version BIGINT          NOT NULL,
    record  LONGBLOB        NOT NULL,
    UNIQUE KEY namespace_by_name (name)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

CREATE TABLE IF NOT EXISTS cluster_record (
    name    VARBINARY(3072) NOT NULL PRIMARY KEY,
    version BIGINT          NOT NULL,
    record  LONGBLOB        NOT NULL
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Visibility: one row per listed run, written by the commit that changes its record.
--
-- scope: the namespace's key and the division.
-- run_order: sorts in the reverse order of run_id. Lists sort by time descending and then by run id ascending. These
-- databases ignore DESC in an index, or did in older versions, and scan the whole index backward.
-- list_time: the sort key of lists. It is the close time, or the greatest number while the run is open.
-- closed_number: the number of the transaction that closed the run, from `closing`.
CREATE TABLE IF NOT EXISTS visibility (
    run                    BINARY(16)      NOT NULL PRIMARY KEY,
    scope                  VARBINARY(300)  NOT NULL,
    archetype              BIGINT          NOT NULL,
    workflow_id            VARBINARY(1900) NOT NULL,
    run_id                 VARBINARY(1900) NOT NULL,
    run_order              VARBINARY(200)  NOT NULL,
    type_name              VARBINARY(1900) NOT NULL,
    task_queue             VARBINARY(1900) NOT NULL,
    parent_workflow_id     VARBINARY(1900),
    parent_run_id          VARBINARY(1900),
    -- The root's ids; none for a run that is its own root.
    root_workflow_id       VARBINARY(1900),
    root_run_id            VARBINARY(1900),
    start_time             BIGINT          NOT NULL,
    execution_time         BIGINT          NOT NULL,
    memo                   LONGBLOB,
    attributes             LONGBLOB,
    status                 BIGINT          NOT NULL,
    list_time              BIGINT          NOT NULL,
    history_length         BIGINT,
    history_size_bytes     BIGINT,
    execution_duration     BIGINT,
    state_transition_count BIGINT,
    closed_number          BIGINT,
    -- In list order, because a backward scan reads the row of every entry that it passes. The status and close number
    -- are included so that a list can skip runs using the index alone. MySQL 5.7 ignores DESC.
    KEY visibility_by_time (scope, list_time DESC, start_time DESC, run_order DESC, status, closed_number),
    KEY visibility_by_type (scope, type_name, list_time DESC, start_time DESC, run_order DESC, status),
    KEY visibility_by_outcome (scope, status, list_time DESC, start_time DESC, run_order DESC),
    KEY visibility_by_workflow (scope, workflow_id),
    KEY visibility_by_run (run_id),
    KEY visibility_by_queue (scope, task_queue),
    KEY visibility_by_start (scope, start_time),
    KEY visibility_by_execution (scope, execution_time),
    KEY visibility_by_parent (scope, parent_workflow_id),
    KEY visibility_by_root (scope, root_workflow_id),
    -- Finds the runs that closed after a listing began and follow its last page.
    KEY visibility_by_close (scope, closed_number, start_time),
    KEY visibility_by_duration (scope, execution_duration),
    KEY visibility_by_length (scope, history_length),
    KEY visibility_by_size (scope, history_size_bytes),
    KEY visibility_by_transitions (scope, state_transition_count)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Search attributes, any number per run. `field` is the type's letter and the name. `value` is an order-preserving
-- encoding. A single value has position 0. The keywords of a list and the words of a text have their own positions. A
-- text without words has one row without a value.
CREATE TABLE IF NOT EXISTS visibility_attribute (
    run      BINARY(16)     NOT NULL,
    field    VARBINARY(300) NOT NULL,
    position BIGINT         NOT NULL,
    scope    VARBINARY(300) NOT NULL,
    value    VARBINARY(1900),
    PRIMARY KEY (run, field, position),
    KEY visibility_attribute_by_value (scope, field, value, run)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- The numbers of recent transactions that closed runs. Transactions commit out of order, and a counter would serialize
-- commits. Instead each inserts its number here. A listing remembers the last number that its first page saw, and the
-- missing ones below it, which were in flight or rolled back. Each transaction also deletes the number a fixed distance
-- before its own, so no two touch the same row.
CREATE TABLE IF NOT EXISTS closing (
    number BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

INSERT INTO perdure_schema (version, usable_from) VALUES (1, 1)
