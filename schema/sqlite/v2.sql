-- Visibility: one row per listed run, keyed by the run's number. `scope` is the namespace's key and the division.
-- `list_time` is the sort key of lists: the close time, or the greatest number while the run is open.
CREATE TABLE visibility (
    run                    INTEGER PRIMARY KEY,
    scope                  BLOB,
    archetype              INTEGER,
    workflow_id            TEXT,
    run_id                 TEXT,
    type_name              TEXT,
    task_queue             TEXT,
    parent_workflow_id     TEXT,
    parent_run_id          TEXT,
    -- The root's ids; none for a run that is its own root.
    root_workflow_id       TEXT,
    root_run_id            TEXT,
    start_time             INTEGER,
    execution_time         INTEGER,
    memo                   BLOB,
    attributes             BLOB,
    status                 INTEGER,
    list_time              INTEGER,
    history_length         INTEGER,
    history_size_bytes     INTEGER,
    execution_duration     INTEGER,
    state_transition_count INTEGER
);

-- Every index adds cost to each start, and most to each close. The indexes in list order cover the most common filters,
-- so a page or a count reads no row that it does not return.
CREATE INDEX visibility_by_time ON visibility (scope, list_time DESC, start_time DESC, status);
CREATE INDEX visibility_by_type ON visibility (scope, type_name, list_time DESC, start_time DESC, status);
CREATE INDEX visibility_by_workflow ON visibility (scope, workflow_id);
CREATE INDEX visibility_by_run ON visibility (run_id);
CREATE INDEX visibility_by_queue ON visibility (scope, task_queue);
CREATE INDEX visibility_by_parent ON visibility (scope, parent_workflow_id) WHERE parent_workflow_id IS NOT NULL;
CREATE INDEX visibility_by_root ON visibility (scope, root_workflow_id) WHERE root_workflow_id IS NOT NULL;
-- The rare statuses: anything but running, completed and continued-as-new.
CREATE INDEX visibility_by_outcome ON visibility (scope, status, list_time DESC, start_time DESC)
    WHERE status NOT IN (1, 2, 6);

-- Search attributes, any number per run. `field` is the type's letter and the name. A single value has position 0. The
-- keywords of a list and the words of a text have their own positions. A text without words has one row without a
-- value.
CREATE TABLE visibility_attribute (
    run      INTEGER NOT NULL,
    field    TEXT    NOT NULL,
    position INTEGER NOT NULL,
    scope    BLOB,
    value,
    PRIMARY KEY (run, field, position)
) WITHOUT ROWID;
CREATE INDEX visibility_attribute_by_value ON visibility_attribute (scope, field, value, run);
