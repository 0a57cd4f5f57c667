-- The schema version, and the oldest version whose builds are compatible with it.
CREATE TABLE perdure_schema (
    version     integer     PRIMARY KEY,
    usable_from integer     NOT NULL,
    applied_at  timestamptz NOT NULL DEFAULT now()
);
INSERT INTO perdure_schema(version, usable_from) VALUES (1, 1);

-- Keys are order-preserving bytes built by perdure_persistence::key, and start with the shard. Client-chosen text is
-- stored as bytes too, because PostgreSQL's text cannot hold every string.
--
-- A run's rows are keyed by a number assigned in creation order, so runs that are active together share pages. The
-- numbers come from a sequence, so no commit waits for another shard's.
--
-- Values are not compressed: payloads are often compressed or encrypted already, and trying costs time.

CREATE TABLE shard (
    shard         bigint PRIMARY KEY,
    range_id      bigint NOT NULL,
    owner         text   NOT NULL,
    immediate_ack bigint NOT NULL DEFAULT 0,
    timer_ack     bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 20);

CREATE SEQUENCE run_number;

-- Leaves free space in each page for HOT updates, which touch no index.
CREATE TABLE execution (
    key     bytea  PRIMARY KEY,
    run     bigint NOT NULL DEFAULT nextval('run_number'),
    version bigint NOT NULL,
    record  bytea  NOT NULL
) WITH (fillfactor = 70);
ALTER TABLE execution ALTER COLUMN record SET STORAGE EXTERNAL;

CREATE TABLE current_run (
    business bytea PRIMARY KEY,
    run_id   bytea NOT NULL
);

CREATE TABLE item (
    run   bigint  NOT NULL,
    kind  integer NOT NULL,
    name  bytea   NOT NULL,
    value bytea   NOT NULL,
    PRIMARY KEY (run, kind, name)
);
ALTER TABLE item ALTER COLUMN value SET STORAGE EXTERNAL;

CREATE TABLE history (
    run      bigint NOT NULL,
    first_id bigint NOT NULL,
    last_id  bigint NOT NULL,
    events   bytea  NOT NULL,
    PRIMARY KEY (run, first_id)
);
ALTER TABLE history ALTER COLUMN events SET STORAGE EXTERNAL;

CREATE TABLE immediate (
    shard    bigint NOT NULL,
    first_id bigint NOT NULL,
    last_id  bigint NOT NULL,
    tasks    bytea  NOT NULL,
    PRIMARY KEY (shard, first_id)
);
ALTER TABLE immediate ALTER COLUMN tasks SET STORAGE EXTERNAL;

CREATE TABLE timer (
    shard   bigint NOT NULL,
    fire_at bigint NOT NULL,
    id      bigint NOT NULL,
    task    bytea  NOT NULL,
    PRIMARY KEY (shard, fire_at, id)
);

CREATE TABLE queue (
    key      bytea  PRIMARY KEY,
    queue    bigint NOT NULL DEFAULT nextval('run_number'),
    range_id bigint NOT NULL,
    record   bytea  NOT NULL
);

-- Read in fair order: by priority level (0 is served first), then by pass, which divides a level among fairness keys,
-- then by id.
CREATE TABLE queue_task (
    queue      bigint  NOT NULL,
    level      integer NOT NULL,
    pass       bigint  NOT NULL,
    id         bigint  NOT NULL,
    fair_key   bigint  NOT NULL,
    created_at bigint  NOT NULL,
    expires_at bigint  NOT NULL,
    task       bytea   NOT NULL,
    PRIMARY KEY (queue, level, pass, id)
);
ALTER TABLE queue_task ALTER COLUMN task SET STORAGE EXTERNAL;

CREATE TABLE namespace (
    id      text COLLATE "C" PRIMARY KEY,
    name    text COLLATE "C" NOT NULL UNIQUE,
    version bigint NOT NULL,
    record  bytea  NOT NULL
);

CREATE TABLE cluster_record (
    name    text COLLATE "C" PRIMARY KEY,
    version bigint NOT NULL,
    record  bytea  NOT NULL
);

-- Writes the commits of several shards atomically. A failed precondition raises an error: PD001 for a lost lease, PD002
-- for a conflict.
--
-- Shards arrive in ascending order with one commit each, and are locked in that order before anything is read. Each
-- later statement takes a new snapshot (read committed), so it sees what the lock's previous holder wrote.
--
-- Runs are referenced by their 1-based index: first the updated runs, then the new ones. Cached plans outlive table
-- growth, so they must only do index lookups, row by row. That also marks the entries of deleted rows as dead, so the
-- next scan skips them.
CREATE FUNCTION perdure_commit(
    p_shards bigint[], p_range_ids bigint[], p_immediate_acks bigint[], p_timer_acks bigint[],
    p_keys bytea[], p_expected bigint[], p_versions bigint[], p_records bytea[],
    p_new_keys bytea[], p_new_versions bigint[], p_new_records bytea[],
    p_deleted bytea[],
    p_new_pointers bytea[], p_new_pointed bytea[],
    p_pointers bytea[], p_pointed bytea[], p_points bytea[],
    p_gone_items integer[], p_gone_kinds integer[], p_gone_names bytea[],
    p_items integer[], p_kinds integer[], p_names bytea[], p_values bytea[],
    p_histories integer[], p_first_events bigint[], p_last_events bigint[], p_events bytea[],
    p_immediates bigint[], p_first_tasks bigint[], p_last_tasks bigint[], p_tasks bytea[],
    p_timers bigint[], p_fire_ats bigint[], p_timer_ids bigint[], p_timer_tasks bytea[],
    p_lists jsonb
) RETURNS void LANGUAGE plpgsql
SET enable_seqscan TO off SET enable_bitmapscan TO off SET enable_hashjoin TO off SET enable_mergejoin TO off
AS $$
DECLARE
    held   bigint;
    runs   bigint[];
    made   bigint[];
    gone   bigint[];
    place  integer;
    points bytea;
BEGIN
    FOR i IN 1 .. cardinality(p_shards) LOOP
        SELECT range_id INTO held FROM shard WHERE shard = p_shards[i] FOR UPDATE;
        IF held IS DISTINCT FROM p_range_ids[i] THEN
            RAISE EXCEPTION 'shard % has range id %, the write named %', p_shards[i], coalesce(held, 0), p_range_ids[i]
                USING ERRCODE = 'PD001';
        END IF;
    END LOOP;

    IF cardinality(p_keys) > 0 THEN
        WITH changed AS (
            UPDATE execution AS e SET version = u.version, record = u.record
            FROM unnest(p_keys, p_expected, p_versions, p_records) WITH ORDINALITY
                AS u(key, expected, version, record, place)
            WHERE e.key = u.key AND e.version = u.expected
            RETURNING u.place, e.run
        )
        SELECT array_agg(changed.run ORDER BY changed.place) INTO runs FROM changed;
        IF cardinality(runs) IS DISTINCT FROM cardinality(p_keys) THEN
            SELECT u.place INTO place FROM unnest(p_keys, p_versions) WITH ORDINALITY AS u(key, version, place)
                WHERE NOT EXISTS (SELECT FROM execution AS e WHERE e.key = u.key AND e.version = u.version) LIMIT 1;
            SELECT version INTO held FROM execution WHERE key = p_keys[place];
            RAISE EXCEPTION 'run % has version %, the write expected %',
                encode(p_keys[place], 'escape'), coalesce(held::text, 'none'), p_expected[place]
                USING ERRCODE = 'PD002';
        END IF;
    END IF;
    IF cardinality(p_new_keys) > 0 THEN
        WITH inserted AS (
            INSERT INTO execution(key, version, record)
            SELECT u.key, u.version, u.record
            FROM unnest(p_new_keys, p_new_versions, p_new_records) WITH ORDINALITY AS u(key, version, record, place)
            ORDER BY u.place
            RETURNING run
        )
        SELECT array_agg(inserted.run ORDER BY inserted.run) INTO made FROM inserted;
        runs := runs || made;
    END IF;
    IF cardinality(p_deleted) > 0 THEN
        WITH deleted AS (DELETE FROM execution WHERE key = ANY (p_deleted) RETURNING run)
        SELECT array_agg(deleted.run) INTO gone FROM deleted;
        DELETE FROM item WHERE run = ANY (gone);
        DELETE FROM history WHERE run = ANY (gone);
    END IF;

    IF cardinality(p_new_pointers) > 0 THEN
        INSERT INTO current_run(business, run_id) SELECT * FROM unnest(p_new_pointers, p_new_pointed);
    END IF;
    FOR i IN 1 .. cardinality(p_pointers) LOOP
        SELECT run_id INTO points FROM current_run WHERE business = p_pointers[i];
        IF points IS DISTINCT FROM p_pointed[i] THEN
            RAISE EXCEPTION 'current run of % is %, the write expected %',
                encode(p_pointers[i], 'escape'), encode(points, 'escape'), encode(p_pointed[i], 'escape')
                USING ERRCODE = 'PD002';
        END IF;
        IF p_points[i] IS NULL THEN
            DELETE FROM current_run WHERE business = p_pointers[i];
        ELSE
            UPDATE current_run SET run_id = p_points[i] WHERE business = p_pointers[i];
        END IF;
    END LOOP;

    IF cardinality(p_gone_items) > 0 THEN
        DELETE FROM item USING unnest(p_gone_items, p_gone_kinds, p_gone_names) AS u(place, kind, name)
            WHERE item.run = runs[u.place] AND item.kind = u.kind AND item.name = u.name;
    END IF;
    IF cardinality(p_items) > 0 THEN
        INSERT INTO item(run, kind, name, value)
            SELECT runs[u.place], u.kind, u.name, u.value
            FROM unnest(p_items, p_kinds, p_names, p_values) AS u(place, kind, name, value)
            ON CONFLICT (run, kind, name) DO UPDATE SET value = excluded.value;
    END IF;
    IF cardinality(p_histories) > 0 THEN
        INSERT INTO history(run, first_id, last_id, events)
            SELECT runs[u.place], u.first_id, u.last_id, u.events
            FROM unnest(p_histories, p_first_events, p_last_events, p_events) AS u(place, first_id, last_id, events)
            ON CONFLICT (run, first_id) DO UPDATE SET last_id = excluded.last_id, events = excluded.events;
    END IF;

    IF cardinality(p_immediates) > 0 THEN
        INSERT INTO immediate(shard, first_id, last_id, tasks)
            SELECT * FROM unnest(p_immediates, p_first_tasks, p_last_tasks, p_tasks)
            ON CONFLICT (shard, first_id) DO UPDATE SET last_id = excluded.last_id, tasks = excluded.tasks;
    END IF;
    IF cardinality(p_timers) > 0 THEN
        INSERT INTO timer(shard, fire_at, id, task)
            SELECT * FROM unnest(p_timers, p_fire_ats, p_timer_ids, p_timer_tasks)
            ON CONFLICT (shard, fire_at, id) DO UPDATE SET task = excluded.task;
    END IF;
    FOR i IN 1 .. cardinality(p_shards) LOOP
        IF p_immediate_acks[i] IS NOT NULL THEN
            UPDATE shard SET immediate_ack = p_immediate_acks[i] WHERE shard = p_shards[i];
            DELETE FROM immediate
                WHERE shard = p_shards[i] AND first_id < p_immediate_acks[i] AND last_id < p_immediate_acks[i];
        END IF;
        IF p_timer_acks[i] IS NOT NULL THEN
            UPDATE shard SET timer_ack = p_timer_acks[i] WHERE shard = p_shards[i];
            DELETE FROM timer WHERE shard = p_shards[i] AND fire_at < p_timer_acks[i];
        END IF;
    END LOOP;

    IF p_lists IS NOT NULL THEN
        PERFORM perdure_write_lists(p_lists);
    END IF;
END $$;

-- Locks a queue and returns its number. Raises PD001 if the range id does not match.
CREATE FUNCTION perdure_held_queue(p_key bytea, p_range_id bigint) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
    held record;
BEGIN
    SELECT queue, range_id INTO held FROM queue WHERE key = p_key FOR UPDATE;
    IF held.range_id IS DISTINCT FROM p_range_id THEN
        RAISE EXCEPTION 'the queue has range id %, the write named %', coalesce(held.range_id, 0), p_range_id
            USING ERRCODE = 'PD001';
    END IF;
    RETURN held.queue;
END $$;

CREATE FUNCTION perdure_append_tasks(
    p_key bytea, p_range_id bigint, p_levels integer[], p_passes bigint[], p_ids bigint[],
    p_fair_keys bigint[], p_created_ats bigint[], p_expires_ats bigint[], p_tasks bytea[]
) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    held bigint := perdure_held_queue(p_key, p_range_id);
BEGIN
    INSERT INTO queue_task(queue, level, pass, id, fair_key, created_at, expires_at, task)
        SELECT held, * FROM unnest(p_levels, p_passes, p_ids, p_fair_keys, p_created_ats, p_expires_ats, p_tasks)
        ON CONFLICT (queue, level, pass, id) DO UPDATE SET fair_key = excluded.fair_key,
            created_at = excluded.created_at, expires_at = excluded.expires_at, task = excluded.task;
END $$;

-- For each given level, deletes the tasks up to and including the given position.
CREATE FUNCTION perdure_ack_tasks(
    p_key bytea, p_range_id bigint, p_levels integer[], p_passes bigint[], p_ids bigint[]
) RETURNS void LANGUAGE plpgsql SET enable_bitmapscan TO off AS $$
DECLARE
    held bigint := perdure_held_queue(p_key, p_range_id);
BEGIN
    FOR i IN 1 .. cardinality(p_levels) LOOP
        DELETE FROM queue_task WHERE queue = held AND level = p_levels[i] AND (pass, id) <= (p_passes[i], p_ids[i]);
    END LOOP;
END $$;

CREATE FUNCTION perdure_delete_queue(p_key bytea) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
    gone bigint;
BEGIN
    DELETE FROM queue WHERE key = p_key RETURNING queue INTO gone;
    DELETE FROM queue_task WHERE queue = gone;
END $$;

-- A custom plan is never better here, and planning costs more than execution. Versions before 12 work that out
-- themselves.
DO $$
BEGIN
    IF current_setting('server_version_num')::integer >= 120000 THEN
        ALTER FUNCTION perdure_commit SET plan_cache_mode TO force_generic_plan;
        ALTER FUNCTION perdure_append_tasks SET plan_cache_mode TO force_generic_plan;
        ALTER FUNCTION perdure_ack_tasks SET plan_cache_mode TO force_generic_plan;
    END IF;
END $$;
