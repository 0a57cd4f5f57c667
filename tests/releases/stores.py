"""Logical dumps and restores of every kind of store, made with the stores' own drivers."""

from __future__ import annotations

import base64
import contextlib
import fcntl
import json
import os
import re
import sqlite3
import subprocess
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

import psycopg
import pymysql
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster, Session

ROOT = Path(__file__).resolve().parents[2]
# The exit code of a script in tests/services whose server cannot run on this machine.
CANNOT_RUN = 3
DOCUMENTS_MAX = 1000


class Unavailable(Exception):
    """This machine cannot run the database server."""


class Store(Protocol):
    """An empty database, index or keyspace with a name of its own."""

    def datastore(self) -> dict[str, Any]:
        """Its entry under `persistence.datastores`."""

    def dump(self) -> Any:
        """Schema and contents, as a JSON value."""

    def restore(self, dump: Any) -> None: ...


@contextlib.contextmanager
def service(script: str, version: str = "") -> Iterator[int]:
    """The port of a server from tests/services, which runs until the context ends."""
    home = ROOT / "target/services" / f"{script}{version}"
    home.mkdir(parents=True, exist_ok=True)
    with (home / "users").open("a") as users:
        fcntl.flock(users, fcntl.LOCK_SH)
        command = [str(ROOT / "tests/services" / script), *filter(None, [version])]
        started = subprocess.run(command, capture_output=True, text=True, check=False)
        if started.returncode == CANNOT_RUN:
            raise Unavailable(started.stderr.strip())
        if started.returncode != 0:
            raise RuntimeError(started.stderr)
        yield int(started.stdout)


def unique_name() -> str:
    return f"release_{uuid.uuid4().hex[:12]}"


def sql_datastore(plugin: str, database: str, address: str, user: str = "") -> dict[str, Any]:
    connection = {"connectAddr": address, "connectProtocol": "tcp", "user": user}
    return {"sql": {"pluginName": plugin, "databaseName": database, **connection}}


class Sqlite:
    """The file itself: its header carries the application id and the schema version."""

    def __init__(self, folder: Path) -> None:
        self.file = folder / "perdure.db"

    def datastore(self) -> dict[str, Any]:
        return sql_datastore("sqlite", str(self.file), "localhost")

    def dump(self) -> str:
        with contextlib.closing(sqlite3.connect(self.file)) as connection:
            connection.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        return base64.b64encode(self.file.read_bytes()).decode()

    def restore(self, dump: str) -> None:
        self.file.write_bytes(base64.b64decode(dump))


class Postgres:
    """The output of `pg_dump`."""

    def __init__(self, port: int) -> None:
        self.port, self.name = port, unique_name()

    def url(self, database: str) -> str:
        return f"postgresql://postgres@127.0.0.1:{self.port}/{database}"

    def datastore(self) -> dict[str, Any]:
        return sql_datastore("postgres12", self.name, f"127.0.0.1:{self.port}", "postgres")

    def dump(self) -> list[str]:
        command = ["pg_dump", "--inserts", "--no-owner", self.url(self.name)]
        lines = subprocess.check_output(command, text=True).splitlines()
        # Lines that begin with a backslash are for psql.
        return [line for line in lines if line and not line.startswith(("--", "\\"))]

    def restore(self, dump: list[str]) -> None:
        with psycopg.connect(self.url("postgres"), autocommit=True) as connection:
            connection.execute(f"CREATE DATABASE {self.name}".encode())
        with psycopg.connect(self.url(self.name)) as connection:
            connection.execute("\n".join(dump).encode())


class Mysql:
    """`CREATE TABLE` and `INSERT` statements."""

    def __init__(self, port: int) -> None:
        self.port, self.name = port, unique_name()

    def connect(self, database: str | None) -> pymysql.Connection[pymysql.cursors.Cursor]:
        return pymysql.connect(
            host="127.0.0.1", port=self.port, user="root", database=database, autocommit=True
        )

    def datastore(self) -> dict[str, Any]:
        return sql_datastore("mysql8", self.name, f"127.0.0.1:{self.port}", "root")

    def dump(self) -> list[str]:
        statements = []
        with self.connect(self.name) as connection, connection.cursor() as cursor:

            def rows(query: str) -> list[tuple[Any, ...]]:
                cursor.execute(query)
                return list(cursor.fetchall())

            def literal(value: Any) -> str:
                return f"x'{value.hex()}'" if isinstance(value, bytes) else connection.escape(value)

            for (table,) in rows("SHOW TABLES"):
                create = rows(f"SHOW CREATE TABLE `{table}`")[0][1]
                # MariaDB 10 lacks the default collation of MySQL 8.
                statements.append(create.replace(" COLLATE=utf8mb4_0900_ai_ci", ""))
                columns = rows(f"SHOW COLUMNS FROM `{table}`")
                names = ", ".join(f"`{row[0]}`" for row in columns if "GENERATED" not in row[5])
                for row in rows(f"SELECT {names} FROM `{table}`"):
                    values = ", ".join(map(literal, row))
                    statements.append(f"INSERT INTO `{table}` ({names}) VALUES ({values})")
        return statements

    def restore(self, dump: list[str]) -> None:
        with self.connect(None) as connection, connection.cursor() as cursor:
            for statement in [f"CREATE DATABASE {self.name}", f"USE {self.name}", *dump]:
                cursor.execute(statement)


class Cassandra:
    """`CREATE TABLE` and `INSERT JSON` statements."""

    def __init__(self, port: int) -> None:
        self.port, self.name = port, unique_name()

    @contextlib.contextmanager
    def connect(self) -> Iterator[Session]:
        login = PlainTextAuthProvider("cassandra", "cassandra")
        options = {"auth_provider": login, "protocol_version": 4, "schema_metadata_enabled": False}
        with Cluster(["127.0.0.1"], self.port, connect_timeout=60, **options) as cluster:
            session = cluster.connect()
            session.default_timeout = 60
            yield session

    def datastore(self) -> dict[str, Any]:
        login = {"user": "cassandra", "password": "cassandra"}
        return {
            "cassandra": {"hosts": "127.0.0.1", "port": self.port, "keyspace": self.name, **login}
        }

    def dump(self) -> list[str]:
        statements = []
        with self.connect() as session:
            session.set_keyspace(self.name)
            for table in list(session.execute(f"DESCRIBE KEYSPACE {self.name}")):
                if table.type != "table":
                    continue
                create = table.create_statement.replace(f"{self.name}.", "")
                # Table options differ between versions of Cassandra, and are no part of the format.
                statements.append(re.split(r"\n    AND | WITH (?!CLUSTERING)", create)[0])
                for (row,) in session.execute(f"SELECT JSON * FROM {table.name}"):
                    columns = {k: v for k, v in json.loads(row).items() if v is not None}
                    text = json.dumps(columns).replace("'", "''")
                    # The node's clock is in the past, and its writes have to win over these.
                    statements.append(
                        f"INSERT INTO {table.name} JSON '{text}' DEFAULT UNSET USING TIMESTAMP 1"
                    )
        return statements

    def restore(self, dump: list[str]) -> None:
        replication = "{'class': 'SimpleStrategy', 'replication_factor': 1}"
        with self.connect() as session:
            session.execute(f"CREATE KEYSPACE {self.name} WITH replication = {replication}")
            session.set_keyspace(self.name)
            for statement in dump:
                session.execute(statement)


class SearchIndex:
    """Settings, mappings, and documents with their external versions."""

    def __init__(self, port: int) -> None:
        self.host, self.name = f"127.0.0.1:{port}", unique_name()

    def request(self, method: str, path: str, *lines: Any) -> Any:
        body = "".join(f"{json.dumps(line)}\n" for line in lines).encode() or None
        url, headers = f"http://{self.host}/{self.name}{path}", {"Content-Type": "application/json"}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(urllib.request.Request(url, body, headers, method=method)) as response:
            return json.load(response)

    def datastore(self) -> dict[str, Any]:
        url = {"scheme": "http", "host": self.host}
        return {"elasticsearch": {"url": url, "indices": {"visibility": self.name}}}

    def dump(self) -> dict[str, Any]:
        index = self.request("GET", "")[self.name]
        settings = index["settings"]["index"]
        for assigned in ("creation_date", "provided_name", "replication", "uuid", "version"):
            settings.pop(assigned, None)
        self.request("POST", "/_refresh")
        found = self.request("POST", "/_search", {"size": DOCUMENTS_MAX, "version": True})
        return {
            "index": {"settings": settings, "mappings": index["mappings"]},
            "documents": [
                {key: hit[key] for key in ("_id", "_version", "_source")}
                for hit in found["hits"]["hits"]
            ],
        }

    def restore(self, dump: dict[str, Any]) -> None:
        self.request("PUT", "", dump["index"])
        lines = []
        for hit in dump["documents"]:
            action = {"_id": hit["_id"], "version": hit["_version"], "version_type": "external"}
            lines += [{"index": action}, hit["_source"]]
        result = self.request("POST", "/_bulk?refresh=true", *lines)
        assert not result["errors"], result


# The main store, then the visibility store if it is another one.
SETUPS = ("sqlite", "postgres", "mysql", "cassandra+postgres", "cassandra+opensearch")


@contextlib.contextmanager
def stores(setup: str, folder: Path) -> Iterator[list[Store]]:
    """Empty stores for one of SETUPS. PERDURE_POSTGRES and its likes choose server versions."""
    with contextlib.ExitStack() as running:

        def port(script: str, version: str = "") -> int:
            return running.enter_context(service(script, version))

        def store(kind: str) -> Store:
            match kind:
                case "sqlite":
                    return Sqlite(folder)
                case "postgres":
                    return Postgres(port("postgres", os.environ.get("PERDURE_POSTGRES") or "18"))
                case "mysql":
                    version = os.environ.get("PERDURE_MYSQL")
                    return Mysql(port("mysql", version) if version else port("mariadb"))
                case "cassandra":
                    return Cassandra(port("cassandra", os.environ.get("PERDURE_CASSANDRA", "")))
                case "opensearch":
                    return SearchIndex(port("opensearch"))
            raise ValueError(f"unknown store: {kind}")

        yield [store(kind) for kind in setup.split("+")]
