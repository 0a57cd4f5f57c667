-- Builds of version 1 stay compatible: they neither read nor write what is added here.
INSERT INTO perdure_schema(version, usable_from) VALUES (2, 1);

-- Keeps run and queue numbers unique, whatever state the sequence is in. On a large table, create the first index
-- beforehand without blocking writes:
-- CREATE UNIQUE INDEX CONCURRENTLY execution_by_run ON execution (run).
-- Numbers that are already duplicated are excluded, so that a damaged database still opens. `perdure db check` reports
-- them.
DO $$
DECLARE
    t      record;
    shared bigint[];
BEGIN
    FOR t IN SELECT * FROM (VALUES ('execution', 'run', 'execution_by_run'), ('queue', 'queue', 'queue_by_number'))
        AS v(name, number, index)
    LOOP
        CONTINUE WHEN EXISTS (SELECT FROM pg_index WHERE indexrelid = to_regclass(t.index) AND indisvalid);
        EXECUTE format('DROP INDEX IF EXISTS %I', t.index);
        EXECUTE format('SELECT array_agg(n) FROM (SELECT %I AS n FROM %I GROUP BY 1 HAVING count(*) > 1) AS s', t.number, t.name)
            INTO shared;
        EXECUTE format('CREATE UNIQUE INDEX %I ON %I (%I)', t.index, t.name, t.number)
            || CASE WHEN shared IS NULL THEN '' ELSE format(' WHERE %I <> ALL (%L::bigint[])', t.number, shared) END;
    END LOOP;
END $$;

-- Logical replication and some restores copy rows without advancing the sequence.
CREATE FUNCTION perdure_repair_run_number() RETURNS bigint LANGUAGE sql AS $$
    SELECT setval('run_number', used.highest)
    FROM (SELECT greatest((SELECT max(run) FROM execution), (SELECT max(run) FROM history), (SELECT max(run) FROM item),
        (SELECT max(queue) FROM queue), (SELECT max(queue) FROM queue_task)) AS highest) AS used, run_number
    WHERE used.highest > run_number.last_value - (NOT run_number.is_called)::integer
$$;

-- The server that issued the leases. The first node to open the database writes the single row.
CREATE TABLE database_server (
    id       integer PRIMARY KEY CHECK (id = 1),
    identity text    NOT NULL
);

-- Differs after a failover, a restart, and a restore into another database or into new tables.
CREATE FUNCTION perdure_server_identity() RETURNS text LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN concat_ws('/', extract(epoch FROM pg_postmaster_start_time()),
        (SELECT oid FROM pg_database WHERE datname = current_database()), 'shard'::regclass::oid);
END $$;

-- The precondition of every leased write.
CREATE FUNCTION perdure_server_is_known() RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN EXISTS (SELECT FROM database_server WHERE id = 1 AND identity = perdure_server_identity());
END $$;

-- Records this server's identity. If it changed, revokes every lease: its holder may have cached writes that this
-- server lost.
CREATE FUNCTION perdure_adopt_server(p_range_id_gap bigint) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
    v_identity text := perdure_server_identity();
BEGIN
    UPDATE database_server SET identity = v_identity WHERE id = 1 AND identity <> v_identity;
    IF FOUND THEN
        UPDATE shard SET range_id = range_id + p_range_id_gap;
        UPDATE queue SET range_id = range_id + p_range_id_gap;
        PERFORM perdure_repair_run_number();
        PERFORM perdure_lists_restored();
    END IF;
    INSERT INTO database_server(id, identity) VALUES (1, v_identity) ON CONFLICT DO NOTHING;
    RETURN v_identity;
END $$;

-- Grants the new privileges to the roles that `perdure db create` set up.
DO $$
DECLARE
    grantee text;
BEGIN
    FOR grantee IN SELECT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
        FROM pg_class, aclexplode(relacl) AS acl WHERE pg_class.oid = 'shard'::regclass AND acl.privilege_type = 'UPDATE'
    LOOP
        EXECUTE format('GRANT SELECT, INSERT, UPDATE, DELETE ON database_server TO %s', grantee);
        EXECUTE format('GRANT USAGE, SELECT, UPDATE ON SEQUENCE run_number TO %s', grantee);
    END LOOP;
END $$;
