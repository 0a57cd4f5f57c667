#!/usr/bin/env python3
"""Workflows of one activity on Perdure and on Temporal's own server, each on the same database server.

    bench/databases.py --temporal target/temporal --mysql 127.0.0.1:3306 --mysql-pid PID
    bench/databases.py --temporal target/temporal --mysql ... --mysql-pid PID --cassandra 127.0.0.1:9042 --cassandra-pid PID

Prints a Markdown table: workflows a second, and the CPU time of server and database together for each. Both servers
get one configuration, `bench/limits.yaml` included, and databases of their own, which are removed afterwards. With
Cassandra lists are in MySQL, for both. Only servers that are started here are stopped. bench/README.md tells how to get
Temporal's programs.
"""

import argparse
import contextlib
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
# How long a server may take from its start to its first workflow.
PATIENCE = 120
AIMS = {"MySQL": 20, "Cassandra": 10}

CONFIGURATION = """
log: {{stdout: true, level: warn, format: json}}
persistence:
  defaultStore: main
  visibilityStore: lists
  numHistoryShards: {shards}
  datastores:
    main: {main}
    lists: {lists}
global: {{membership: {{maxJoinDuration: 30s, broadcastAddress: 127.0.0.1}}}}
dynamicConfigClient: {{filepath: {limits}, pollInterval: 60s}}
services:
  frontend: {{rpc: {{bindOnIP: 127.0.0.1, grpcPort: {ports[0]}, httpPort: {ports[1]}, membershipPort: {ports[2]}}}}}
  history: {{rpc: {{bindOnIP: 127.0.0.1, grpcPort: {ports[3]}, membershipPort: {ports[4]}}}}}
  matching: {{rpc: {{bindOnIP: 127.0.0.1, grpcPort: {ports[5]}, membershipPort: {ports[6]}}}}}
  worker: {{rpc: {{bindOnIP: 127.0.0.1, grpcPort: {ports[7]}, membershipPort: {ports[8]}}}}}
clusterMetadata:
  currentClusterName: active
  masterClusterName: active
  failoverVersionIncrement: 10
  clusterInformation: {{active: {{enabled: true, initialFailoverVersion: 1, rpcName: frontend, rpcAddress: "127.0.0.1:{ports[0]}"}}}}
"""


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--temporal", type=Path, required=True, help="folder with Temporal's server, sql and cassandra")
    parser.add_argument("--perdure", type=Path, default=os.environ.get("PERDURE_BIN", ROOT / "target/quick/perdure"))
    parser.add_argument("--loadgen", type=Path, default=ROOT / "target/quick/loadgen")
    parser.add_argument("--mysql", metavar="HOST:PORT", required=True, help="lets root in without a password")
    parser.add_argument("--mysql-pid", type=int, required=True)
    parser.add_argument("--cassandra", metavar="HOST:PORT", help="lets everybody in")
    parser.add_argument("--cassandra-pid", type=int)
    parser.add_argument("--only", default="", help='what contains this, as "Perdure on MySQL" does')
    parser.add_argument("--shards", type=int, default=8, help="history shards of both servers")
    parser.add_argument("--levels", default="16,64,512", help="workflows at a time; the best level counts")
    parser.add_argument("--seconds", type=float, default=10)
    options = parser.parse_args()
    # Servers run in a folder of their own.
    for name in ("temporal", "perdure", "loadgen"):
        setattr(options, name, getattr(options, name).resolve())
    return options


def free_ports(count):
    """Ports below 32768: Temporal's table of members on MySQL has no room for others."""
    sockets = []
    for port in range(20_000, 32_768):
        with contextlib.suppress(OSError):
            sockets.append(socket.create_server(("127.0.0.1", port)))
        if len(sockets) == count:
            break
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


class Stores:
    """Databases of one server, made and removed with Temporal's tools."""

    def __init__(self, options, folder, name, temporal):
        self.options, self.log, self.temporal = options, folder / f"{name}-schema.log", temporal
        self.main, self.lists = f"{name}_main_{os.getpid()}", f"{name}_lists_{os.getpid()}"

    def tool(self, program, address, *arguments):
        host, port = address.rsplit(":", 1)
        with open(self.log, "ab") as log:
            command = [self.options.temporal / program, "--ep", host, "-p", port, *arguments]
            if subprocess.run(command, stdout=log, stderr=log).returncode != 0:
                sys.exit(f"{program} {' '.join(arguments)} failed:\n{self.log.read_text()[-2000:]}")

    def sql(self, database, *arguments):
        self.tool("sql", self.options.mysql, "--plugin", "mysql8", "-u", "root", "--pw", "", "--db", database, *arguments)

    def cassandra(self, *arguments):
        self.tool("cassandra", self.options.cassandra, *arguments)

    def datastore(self, database):
        named = f"databaseName: {database}, connectAddr: '{self.options.mysql}', connectProtocol: tcp, user: root"
        return f"{{sql: {{pluginName: mysql8, {named}, maxConns: 20, maxIdleConns: 20}}}}"

    def make(self, on_cassandra):
        """Makes what a server needs, and gives the two datastores. Perdure makes its tables, and databases, itself."""
        main = self.datastore(self.main)
        if on_cassandra:
            self.cassandra("create-keyspace", "-k", self.main, "--rf", "1")
            host, port = self.options.cassandra.rsplit(":", 1)
            main = f"{{cassandra: {{hosts: '{host}', port: {port}, keyspace: {self.main}}}}}"
        if self.temporal:
            parts = [("temporal", self.main), ("visibility", self.lists)]
            if on_cassandra:
                self.cassandra("-k", self.main, "setup-schema", "-v", "0.0")
                self.cassandra("-k", self.main, "update-schema", "--schema-name", "cassandra/temporal")
                parts = parts[1:]
            for part, database in parts:
                self.sql(database, "create-database")
                self.sql(database, "setup-schema", "-v", "0.0")
                self.sql(database, "update-schema", "--schema-name", f"mysql/v8/{part}")
        return main, self.datastore(self.lists)

    def remove(self, on_cassandra):
        if on_cassandra:
            self.cassandra("drop-keyspace", "-k", self.main, "-f")
        else:
            self.sql(self.main, "drop-database", "-f")
        self.sql(self.lists, "drop-database", "-f")


def cpu_of(pids):
    """Seconds of CPU time that each process has used."""
    ticks = os.sysconf("SC_CLK_TCK")
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return [(int(of[11]) + int(of[12])) / ticks for of in fields]


def load(options, port, *arguments):
    command = [options.loadgen, "--address", f"127.0.0.1:{port}", "--json", *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True)


def make_namespace(port):
    body = json.dumps({"namespace": "default", "workflowExecutionRetentionPeriod": "86400s"}).encode()
    request = urllib.request.Request(f"http://127.0.0.1:{port}/api/v1/namespaces", data=body)
    try:
        urllib.request.urlopen(request, timeout=10).close()
    except urllib.error.HTTPError as error:
        if error.code != 409:  # It is there.
            raise


def measure(options, folder, database, temporal):
    """The best level of one server on one database."""
    on_cassandra, name = database == "Cassandra", "temporal" if temporal else "perdure"
    pids = [options.mysql_pid] + ([options.cassandra_pid] if on_cassandra else [])
    stores, ports = Stores(options, folder, name, temporal), free_ports(9)
    main, lists = stores.make(on_cassandra)
    configuration, log = folder / f"{name}-{database}.yaml", folder / f"{name}-{database}.log"
    limits = ROOT / "bench/limits.yaml"
    configuration.write_text(
        CONFIGURATION.format(shards=options.shards, main=main, lists=lists, limits=limits, ports=ports)
    )
    if temporal:
        command = [options.temporal / "server", "--config-file", configuration, "--allow-no-auth", "start"]
    else:
        command = [options.perdure, "start", "--config-file", configuration, "--namespace", "default", "--allow-no-auth"]
    with open(log, "wb") as out:
        server = subprocess.Popen(command, stdout=out, stderr=out, cwd=folder)
    try:
        end = time.monotonic() + PATIENCE
        while True:
            try:
                if temporal:
                    make_namespace(ports[1])
                # A new namespace is known everywhere after some seconds.
                first = load(options, ports[0], "--count", 1, "--concurrency", 1)
                if first.returncode == 0:
                    break
            except OSError:
                pass
            if server.poll() is not None or time.monotonic() > end:
                sys.exit(f"{name} does not serve on {database}:\n{log.read_text()[-3000:]}")
            time.sleep(0.5)
        reports = []
        for level in options.levels.split(","):
            watched = [argument for pid in [server.pid, *pids] for argument in ("--server-pid", pid)]
            # With fewer polls than workflows the worker would set the pace, not the server.
            arguments = ["--concurrency", level, "--pollers", level, "--seconds", options.seconds]
            arguments += ["--warmup-seconds", 3, *watched]
            before = cpu_of([server.pid, *pids])
            run = load(options, ports[0], *arguments)
            if run.returncode != 0:
                sys.exit(f"{name} on {database}, {level} at a time: {run.stdout[-2000:]}{run.stderr[-2000:]}")
            reports.append(json.loads(run.stdout))
            used = [after - before for after, before in zip(cpu_of([server.pid, *pids]), before)]
            reports[-1]["share"] = used[0] / sum(used)
            rate, cpu = reports[-1]["operations_per_second"], reports[-1]["server_cpu_us_per_operation"]
            print(
                f"{name} on {database}, {level} at a time: {rate:.1f}/s, {cpu / 1000:.2f} ms, "
                f"{reports[-1]['share']:.0%} of it in the server",
                file=sys.stderr,
            )
        return max(reports, key=lambda report: report["operations_per_second"])
    finally:
        server.terminate()
        try:
            server.wait(30)
        except subprocess.TimeoutExpired:
            server.kill()
            server.wait()
        stores.remove(on_cassandra)


def main():
    options = parse()
    databases = ["MySQL"] + (["Cassandra"] if options.cassandra else [])
    print("| database | server | workflows a second | at a time | CPU of server and database | of it in the server | p50 | aim |")
    print("|---|---|---:|---:|---:|---:|---:|---|")
    with tempfile.TemporaryDirectory(prefix="perdure-databases-") as name:
        for database in databases:
            best = {}
            for server, temporal in (("Temporal", True), ("Perdure", False)):
                if options.only not in f"{server} on {database}":
                    continue
                report = best[server] = measure(options, Path(name), database, temporal)
                rate, cpu = report["operations_per_second"], report["server_cpu_us_per_operation"]
                aim = ""
                if len(best) == 2:
                    rates = rate / best["Temporal"]["operations_per_second"]
                    cpus = best["Temporal"]["server_cpu_us_per_operation"] / cpu
                    aim = f"{rates:.1f} times, 1/{cpus:.0f} (aim: {AIMS[database]} times, 1/{AIMS[database]})"
                p50 = report["latency_ms"]["start to close"]["p50"]
                concurrency = report["concurrency"]
                costs = [f"{cpu / 1000:.2f} ms", f"{report['share']:.0%}", f"{p50:.0f} ms"]
                row = [database, server, f"{rate:.0f}", str(concurrency), *costs, aim]
                print(f"| {' | '.join(row)} |", flush=True)


main()
