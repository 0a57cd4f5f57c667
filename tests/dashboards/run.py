#!/usr/bin/env python3
"""Evaluates every expression in dashboards/ on a real Prometheus, over a run in which a node dies.

    tests/dashboards/run.py                 fails and names each expression that returns no data

Three nodes of one cluster run here, on a PostgreSQL of the tests, with the `perdure chaos` load and requests that fail
in various ways. One node is killed and restarted. PERDURE_BIN is the server under test (default:
target/debug/perdure, built beforehand); `prometheus` is Debian's package of that name.
"""

import fcntl
import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PERDURE = Path(os.environ.get("PERDURE_BIN", ROOT / "target/debug/perdure")).resolve()
NODES = 3
LOAD = "name: Load\nlasts: 25s\nworkflows: 75\nactivities: 15\nworkers: 4\nfaults: []\n"
DIES_AFTER, AWAY = 8, 5
PATIENCE = 60

CONFIGURATION = """
log: {{stdout: true, level: warn, format: console}}
persistence:
  defaultStore: main
  visibilityStore: main
  numHistoryShards: 16
  datastores:
    main:
      sql: {{pluginName: postgres12, databaseName: {database}, connectAddr: "127.0.0.1:{port}", connectProtocol: tcp, user: postgres}}
global:
  metrics: {{prometheus: {{listenAddress: "127.0.0.1:{metrics}"}}}}
dynamicConfigClient: {{filepath: {folder}/dynamic.yaml, pollInterval: 10s}}
services:
  frontend: {{rpc: {{bindOnIP: 127.0.0.1, grpcPort: {grpc}, httpPort: {http}, membershipPort: {membership}}}}}
  history: {{rpc: {{bindOnIP: 127.0.0.1}}}}
  matching: {{rpc: {{bindOnIP: 127.0.0.1}}}}
  worker: {{rpc: {{bindOnIP: 127.0.0.1}}}}
clusterMetadata:
  currentClusterName: active
  masterClusterName: active
  failoverVersionIncrement: 10
  clusterInformation: {{active: {{enabled: true, initialFailoverVersion: 1, rpcAddress: "127.0.0.1:{grpc}"}}}}
"""

# Metrics that exist only after a fault or with TLS. tests/dashboards/alerts.yaml tests their rules.
SELDOM = ["invariants_broken_total", "actor_restarts_total", "scavenger_validation_failures", "certificates_"]

# Further queries from Temporal's own dashboards. compare.py compares the counts with Temporal's.
OF_TEMPORAL = [
    'sum by (commandType) (rate(command{service_name="history", operation="RespondWorkflowTaskCompleted"}[5s]))',
    *(
        f'sum(rate(service_requests{{operation="{operation}"}}[5s]))'
        for operation in ("AddWorkflowTask", "RecordWorkflowTaskStarted", "AddActivityTask", "RecordActivityTaskStarted")
    ),
]

# A namespace with a very low rate limit.
DYNAMIC = "frontend.namespaceRPS: [{value: 1, constraints: {namespace: busy}}]\n"


def free_ports(count):
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [each.getsockname()[1] for each in sockets]
    for each in sockets:
        each.close()
    return ports


def ask(url, body=None, method=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data=data, method=method)
    with urllib.request.urlopen(request, timeout=PATIENCE) as answer:
        return json.load(answer)


def until(what, is_so):
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        try:
            if is_so():
                return
        except (OSError, urllib.error.URLError):
            pass
        time.sleep(0.1)
    sys.exit(f"not within {PATIENCE} s: {what}")


class Node:
    def __init__(self, folder, number, port):
        self.grpc, self.http, self.metrics, membership = free_ports(4)
        self.file, self.log = folder / f"node-{number}.yaml", open(folder / f"node-{number}.log", "ab")
        self.file.write_text(
            CONFIGURATION.format(
                folder=folder, port=port, database=f"perdure_dashboards_{os.getpid()}", grpc=self.grpc, http=self.http,
                metrics=self.metrics, membership=membership,
            )
        )
        self.start()

    def start(self):
        flags = ["--namespace", "default", "--namespace", "busy", "--allow-no-auth"]
        command = [PERDURE, "start", "--config-file", self.file, *flags]
        self.process = subprocess.Popen(command, stdout=self.log, stderr=self.log)

    def serves(self):
        return ask(f"http://127.0.0.1:{self.http}/system-info")


def go_wrong(node):
    """Causes rejected requests, a terminated workflow and a timed-out one."""
    base = f"http://127.0.0.1:{node.http}/namespaces"
    start = {"workflowType": {"name": "Lonely"}, "taskQueue": {"name": "nobody"}}
    ask(f"{base}/default/workflows/terminated", start)
    ask(f"{base}/default/workflows/terminated/terminate", {"reason": "test"})
    ask(f"{base}/default/workflows/late", start | {"workflowRunTimeout": "1s"})
    for path in ["default/workflows/none", *["busy/workflows/none"] * 5]:
        try:
            ask(f"{base}/{path}")
        except urllib.error.HTTPError:
            pass


def expressions():
    """Yields (source, expression) for each panel and rule, as Grafana and Prometheus would send it."""
    dashboard = json.loads((ROOT / "dashboards/perdure.json").read_text())
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            text = target["expr"].replace("$__rate_interval", "5s").replace("$namespace", ".*")
            yield f"panel {panel['title']!r}", text
    for text in OF_TEMPORAL:
        yield "Temporal's dashboard", text
    # Strip the threshold: a complete rule returns no data on a healthy cluster.
    for name, text in re.findall(r"- alert: (\S+)\n\s+expr: (.+)", (ROOT / "dashboards/alerts.yaml").read_text()):
        if not any(metric in text for metric in SELDOM):
            yield f"rule {name}", re.sub(r" (>|==) [\d.]+$", "", text)


def main():
    users_file = ROOT / "target/services/postgres18/users"
    users_file.parent.mkdir(parents=True, exist_ok=True)
    users = open(users_file, "a")
    fcntl.flock(users, fcntl.LOCK_SH)
    port = subprocess.run([ROOT / "tests/services/postgres", "18"], check=True, capture_output=True, text=True)
    with tempfile.TemporaryDirectory(prefix="perdure-dashboards-") as name:
        folder, running = Path(name), []
        try:
            wrong = run(folder, port.stdout.strip(), running)
        finally:
            for process in reversed(running):
                process.terminate()
            for process in running:
                process.wait()
    for line in wrong:
        print(line)
    sys.exit(1 if wrong else 0)


def run(folder, port, running):
    (folder / "dynamic.yaml").write_text(DYNAMIC)
    (folder / "load.yaml").write_text(LOAD)
    nodes = []
    for number in range(NODES):
        nodes.append(Node(folder, number, port))
        running.append(nodes[-1].process)
    (prometheus,) = free_ports(1)
    targets = ", ".join(f'"127.0.0.1:{node.metrics}"' for node in nodes)
    (folder / "prometheus.yaml").write_text(
        f"global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: [{ROOT}/dashboards/alerts.yaml]\n"
        f"scrape_configs: [{{job_name: perdure, static_configs: [{{targets: [{targets}]}}]}}]\n"
    )
    command = ["prometheus", f"--config.file={folder}/prometheus.yaml", f"--storage.tsdb.path={folder}/prometheus"]
    with open(folder / "prometheus.log", "wb") as log:
        asked = subprocess.Popen([*command, f"--web.listen-address=127.0.0.1:{prometheus}"], stdout=log, stderr=log)
    running.append(asked)
    api = f"http://127.0.0.1:{prometheus}/api/v1"
    subprocess.run(["promtool", "test", "rules", ROOT / "tests/dashboards/alerts.yaml"], check=True)
    for node in nodes:
        until("the nodes serve", node.serves)
    until("Prometheus sees them", lambda: ask(f"{api}/query?query=sum(up)==3")["data"]["result"])

    began = time.time()
    clients = [argument for node in nodes for argument in ("--i-own-this-cluster", f"127.0.0.1:{node.grpc}")]
    load = subprocess.Popen(
        [PERDURE, "chaos", "--plan", folder / "load.yaml", *clients, "--namespace", "default"], cwd=folder
    )
    running.append(load)
    go_wrong(nodes[0])
    time.sleep(DIES_AFTER)
    nodes[2].process.send_signal(signal.SIGKILL)
    nodes[2].process.wait()
    until("its death is seen", lambda: ask(f"{api}/query?query=up==0")["data"]["result"])
    time.sleep(AWAY)
    nodes[2].start()
    running.append(nodes[2].process)
    if load.wait() != 0:
        return ["the load did not complete: an invariant was violated"]

    wrong = []
    for where, expression in expressions():
        query = urllib.parse.urlencode({"query": expression, "start": began, "end": time.time(), "step": "1s"})
        try:
            if not ask(f"{api}/query_range?{query}")["data"]["result"]:
                wrong.append(f"{where} returns no data: {expression}")
        except urllib.error.HTTPError as error:
            wrong.append(f"{where} cannot be evaluated: {error.read().decode()}")
    rules = [rule for group in ask(f"{api}/rules")["data"]["groups"] for rule in group["rules"]]
    wrong += [f"rule {rule['name']}: {rule['lastError']}" for rule in rules if rule["health"] != "ok"]
    print(f"{len(list(expressions()))} expressions queried, {len(rules)} rules evaluated")
    return wrong


main()
