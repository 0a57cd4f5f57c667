-- The server under which the leases were given out. Its one row is written by the first node that opens the database.
CREATE TABLE IF NOT EXISTS database_server (
    id       TINYINT         NOT NULL PRIMARY KEY,
    identity VARBINARY(3072) NOT NULL
) ENGINE = InnoDB ROW_FORMAT = DYNAMIC;

-- Builds of version 1 go on working: they neither read nor write it.
INSERT INTO perdure_schema (version, usable_from) VALUES (2, 1)
