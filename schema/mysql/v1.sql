-- For MySQL 5.7 and newer, and MariaDB 10.3 and newer.
--
-- These databases commit after each statement that makes a table, so whoever is cut off leaves a part of them. The
-- first table marks the database as ours, its row comes last, and until that is there everything may be run again.
--
-- Texts are bytes: they compare byte by byte, spaces at their end included, whatever collation and character set server
-- and database have. Rows are DYNAMIC, since older formats index 767 bytes at most.

-- The version of the schema, and the oldest version whose builds can still work with it.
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

-- Rows of a run hang on a short key that is made of its identity and its shard (perdure_persistence_sql::key): who
-- writes them knows it, so a commit looks nothing up. Keys of runs that were born together begin alike, and share pages.
-- `identity`: the whole key, which sorts as its parts do and starts with the shard.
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

-- `identity`: namespace, name and type as bytes. Tasks hang on the number.
CREATE TABLE IF NOT EXISTS queue (
    identity VARBINARY(3072) NOT NULL PRIMARY KEY,
    queue    BIGINT          NOT NULL AUTO_INCREMENT,
    range_id BIGINT          NOT NULL,
    record   LONGBLOB        NOT NULL,
    KEY queue_by_number (queue)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Read in fair order: by priority level (0 is served first), then by pass, the number that shares a level out
-- between fairness keys, then by id.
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

-- Visibility: a row for each run that lists show, written by the commit that changes what it shows.
--
-- scope: the namespace's key and the division.
-- run_order: sorts the other way round than run_id. Lists sort by time from the newest and then by run id from the least;
-- these databases ignore DESC in an index, or did so long ago, and read one backward as a whole.
-- list_time: what lists sort by: the close time, or the greatest number while the run is open.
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
    -- In the order of lists, since a scan backwards reads the row of each entry that it passes: with the status and the
    -- number of the close here, a list passes over runs by their entries. MySQL 5.7 takes no notice of DESC.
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
    -- What has closed since a listing began is looked through for what stands behind its last page.
    KEY visibility_by_close (scope, closed_number, start_time),
    KEY visibility_by_duration (scope, execution_duration),
    KEY visibility_by_length (scope, history_length),
    KEY visibility_by_size (scope, history_size_bytes),
    KEY visibility_by_transitions (scope, state_transition_count)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Search attributes, any number of them. `field` is the type's letter and the name, `value` bytes that sort as values of
-- that type do. A single value stands at position 0, keywords of a list and words of a text at theirs; a text without
-- words has one row without a value.
CREATE TABLE IF NOT EXISTS visibility_attribute (
    run      BINARY(16)     NOT NULL,
    field    VARBINARY(300) NOT NULL,
    position BIGINT         NOT NULL,
    scope    VARBINARY(300) NOT NULL,
    value    VARBINARY(1900),
    PRIMARY KEY (run, field, position),
    KEY visibility_attribute_by_value (scope, field, value, run)
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Numbers of the latest transactions that closed runs. They commit in another order than they began, and no counter
-- could number them without making commits wait for each other. So each puts its number here, and a listing keeps the
-- last number that its first page saw, and those below it that were missing: they were under way, or came to nothing.
-- Each also removes the one that stands a fixed number before it: two never touch the same row.
CREATE TABLE IF NOT EXISTS closing (
    number BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

INSERT INTO perdure_schema (version, usable_from) VALUES (1, 1)
