-- The row `schema` holds the schema version, and the oldest version whose builds are compatible with it. The row
-- `change` is the schema lock and names its holder. Only lightweight transactions write these rows.
--
-- $id is replaced by an id derived from the keyspace name, so nodes that create this table concurrently create the same
-- one. A node holds the row `change` while it creates any other table.
CREATE TABLE IF NOT EXISTS perdure_schema (
    name        text PRIMARY KEY,
    version     int,
    usable_from int,
    holder      text
) WITH ID = '$id';
