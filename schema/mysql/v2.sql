-- The server that issued the leases. The first node to open the database writes the single row.
CREATE TABLE IF NOT EXISTS database_server (
    id       TINYINT         NOT NULL PRIMARY KEY,
    identity VARBINARY(3072) NOT NULL
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Builds of version 1 stay compatible: they neither read nor write this table.
INSERT INTO perdure_schema (version, usable_from) VALUES (2, 1)
