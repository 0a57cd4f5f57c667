-- Visibility: one row per listed run, written by the commit that changes its record. Texts are stored as bytes, so they
-- compare as in Perdure whatever the database's collation, and may contain a zero byte.
--
-- run: a key derived from the run's full identity, so a writer needs no lookup or counter.
-- scope: the namespace's key and the division.
-- list_time: the sort key of lists. It is the close time, or the greatest number while the run is open.
-- closed_number: the transaction that closed the run. Closes of different shards commit out of order, and a counter
-- would serialize commits. A database snapshot says exactly which transactions it sees, so a listing keeps the snapshot
-- of its first page. See perdure_lists_restored.
CREATE TABLE visibility (
    run                    bytea PRIMARY KEY,
    scope                  bytea NOT NULL,
    archetype              bigint NOT NULL,
    workflow_id            bytea NOT NULL,
    run_id                 bytea NOT NULL,
    type_name              bytea NOT NULL,
    task_queue             bytea NOT NULL,
    parent_workflow_id     bytea,
    parent_run_id          bytea,
    -- The root's ids; none for a run that is its own root.
    root_workflow_id       bytea,
    root_run_id            bytea,
    start_time             bigint NOT NULL,
    execution_time         bigint NOT NULL,
    memo                   bytea,
    attributes             bytea,
    status                 bigint NOT NULL,
    list_time              bigint NOT NULL,
    history_length         bigint,
    history_size_bytes     bigint,
    execution_duration     bigint,
    state_transition_count bigint,
    closed_number          bigint
);

-- Every index adds cost to each start and close. The indexes in list order contain the whole sort key, because
-- PostgreSQL before 13 has no incremental sort.
CREATE INDEX visibility_by_time ON visibility (scope, list_time DESC, start_time DESC, run_id);
CREATE INDEX visibility_by_type ON visibility (scope, type_name, list_time DESC, start_time DESC, run_id, status);
-- A small index for the most common counts.
CREATE INDEX visibility_by_status ON visibility (scope, status);
CREATE INDEX visibility_by_workflow ON visibility (scope, workflow_id);
CREATE INDEX visibility_by_run ON visibility (run_id);
CREATE INDEX visibility_by_queue ON visibility (scope, task_queue);
CREATE INDEX visibility_by_start ON visibility (scope, start_time);
CREATE INDEX visibility_by_execution ON visibility (scope, execution_time);
CREATE INDEX visibility_by_parent ON visibility (scope, parent_workflow_id) WHERE parent_workflow_id IS NOT NULL;
CREATE INDEX visibility_by_root ON visibility (scope, root_workflow_id) WHERE root_workflow_id IS NOT NULL;
-- Finds the runs that closed after a listing began and follow its last page.
CREATE INDEX visibility_by_close ON visibility (scope, closed_number, start_time) WHERE closed_number IS NOT NULL;
-- The rare statuses: anything but running, completed and continued-as-new.
CREATE INDEX visibility_by_outcome ON visibility (scope, status, list_time DESC, start_time DESC, run_id)
    WHERE status NOT IN (1, 2, 6);
CREATE INDEX visibility_by_duration ON visibility (scope, execution_duration) WHERE execution_duration IS NOT NULL;
CREATE INDEX visibility_by_length ON visibility (scope, history_length) WHERE history_length IS NOT NULL;
CREATE INDEX visibility_by_size ON visibility (scope, history_size_bytes) WHERE history_size_bytes IS NOT NULL;
CREATE INDEX visibility_by_transitions ON visibility (scope, state_transition_count)
    WHERE state_transition_count IS NOT NULL;

-- Search attributes, any number per run. `field` is the type's letter and the name. `value` is an order-preserving
-- encoding. A single value has position 0. The keywords of a list and the words of a text have their own positions. A
-- text without words has one row without a value.
CREATE TABLE visibility_attribute (
    run      bytea  NOT NULL,
    field    bytea  NOT NULL,
    position bigint NOT NULL,
    scope    bytea  NOT NULL,
    value    bytea,
    PRIMARY KEY (run, field, position)
);
CREATE INDEX visibility_attribute_by_value ON visibility_attribute (scope, field, value, run);

-- Writes the visibility changes of commits. `removed`: runs whose rows are deleted. `cleared`: runs whose search
-- attributes are deleted. `rows`: the new rows, with their search attributes if `valued` says that those are rewritten.
CREATE FUNCTION perdure_write_lists(p_lists jsonb) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    IF p_lists ? 'removed' THEN
        DELETE FROM visibility
            WHERE run = ANY (ARRAY(SELECT r.run::bytea FROM jsonb_array_elements_text(p_lists -> 'removed') AS r(run)));
    END IF;
    IF p_lists ? 'cleared' THEN
        DELETE FROM visibility_attribute
            WHERE run = ANY (ARRAY(SELECT r.run::bytea FROM jsonb_array_elements_text(p_lists -> 'cleared') AS r(run)));
    END IF;
    IF p_lists ? 'rows' THEN
        INSERT INTO visibility AS v (run, scope, archetype, workflow_id, run_id, type_name, task_queue,
            parent_workflow_id, parent_run_id, root_workflow_id, root_run_id, start_time, execution_time, memo,
            attributes, status, list_time, history_length, history_size_bytes, execution_duration,
            state_transition_count, closed_number)
        SELECT r.run, r.scope, r.archetype, r.workflow_id, r.run_id, r.type_name, r.task_queue,
            r.parent_workflow_id, r.parent_run_id, r.root_workflow_id, r.root_run_id, r.start_time, r.execution_time,
            r.memo, r.attributes, r.status, r.list_time, r.history_length, r.history_size_bytes,
            r.execution_duration, r.state_transition_count,
            CASE WHEN r.list_time < 9223372036854775807 THEN txid_current() END
        FROM jsonb_to_recordset(p_lists -> 'rows') AS r(run bytea, scope bytea, archetype bigint, workflow_id bytea,
            run_id bytea, type_name bytea, task_queue bytea, parent_workflow_id bytea, parent_run_id bytea,
            root_workflow_id bytea, root_run_id bytea, start_time bigint, execution_time bigint, memo bytea,
            attributes bytea, status bigint, list_time bigint, history_length bigint, history_size_bytes bigint,
            execution_duration bigint, state_transition_count bigint)
        ON CONFLICT (run) DO UPDATE SET scope = excluded.scope, type_name = excluded.type_name,
            task_queue = excluded.task_queue, parent_workflow_id = excluded.parent_workflow_id,
            parent_run_id = excluded.parent_run_id, root_workflow_id = excluded.root_workflow_id,
            root_run_id = excluded.root_run_id, start_time = excluded.start_time,
            execution_time = excluded.execution_time, memo = excluded.memo, attributes = excluded.attributes,
            status = excluded.status, list_time = excluded.list_time, history_length = excluded.history_length,
            history_size_bytes = excluded.history_size_bytes, execution_duration = excluded.execution_duration,
            state_transition_count = excluded.state_transition_count,
            closed_number = coalesce(v.closed_number, excluded.closed_number);
    END IF;
    IF p_lists ? 'valued' THEN
        INSERT INTO visibility_attribute (run, field, position, scope, value)
        SELECT r.run, a.field, a.position, r.scope, a.value
        FROM jsonb_to_recordset(p_lists -> 'rows') AS r(run bytea, scope bytea, values jsonb),
            jsonb_to_recordset(r.values) AS a(field bytea, position bigint, value bytea);
    END IF;
END
$$;

-- Transaction ids restart on another database server, so rows restored from a dump may refer to future transactions.
-- This marks them as closed before every new listing. Each node calls it at startup.
CREATE FUNCTION perdure_lists_restored() RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    v_scope   bytea := '';
    v_changed bigint;
    v_all     bigint := 0;
BEGIN
    -- One index lookup per scope, however many rows it has.
    LOOP
        SELECT scope INTO v_scope FROM visibility WHERE scope > v_scope AND closed_number IS NOT NULL
            ORDER BY scope LIMIT 1;
        EXIT WHEN NOT FOUND;
        -- Uses this statement's snapshot: every row that it sees was written by an earlier transaction on this server.
        UPDATE visibility SET closed_number = 0
            WHERE scope = v_scope AND closed_number >= txid_snapshot_xmax(txid_current_snapshot());
        GET DIAGNOSTICS v_changed = ROW_COUNT;
        v_all := v_all + v_changed;
    END LOOP;
    RETURN v_all;
END
$$;
