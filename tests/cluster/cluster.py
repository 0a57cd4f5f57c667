#!/usr/bin/env python3
"""Uses a cluster while its nodes are restarted, killed and cut off from each other. See run.sh.

Exit code 0: every workflow came to its right end. 1: one did not.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import os
import re
import signal
import sys
import tempfile
from pathlib import Path
from typing import AsyncIterator, Awaitable, Callable

from temporalio.api.enums.v1 import IndexedValueType
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.client import Client
from temporalio.service import ServiceClient

from calls import calls
from certificates import certificates
from hosts import HOME, Host, build_switch, name_all
from load import load
from nodes import Node
from relay import way_to_databases
from stores import ROOT, configuration

sys.path.insert(0, str(ROOT / "tests/sdk/python"))

from suite import server  # noqa: E402

# The name under which clients know all nodes.
NAME = "perdure"
ADDRESS = f"{NAME}:7233"
SUITES = ("python", "typescript", "go", "java")
# How long the cluster works before and after something happens to it.
CALM_SECONDS = 2
# How long a node may take to find out that it is cut off, or that it is not any more.
PARTITION_SECONDS = 60


async def restarts(nodes: list[Node], _client: Client, _rounds: int) -> None:
    """The suites of the SDKs and calls that nobody makes again, while the nodes are restarted by turns."""
    run = str(ROOT / "tests/sdk/run.sh")
    environment = {**os.environ, "PERDURE_ADDRESS": ADDRESS}
    async with calls(ADDRESS) as asked:
        suites = await asyncio.create_subprocess_exec(run, *SUITES, env=environment)
        restarted = 0
        while suites.returncode is None:
            node = nodes[restarted % len(nodes)]
            await node.end()
            await node.start()
            restarted += 1
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(suites.wait(), CALM_SECONDS)
    print(f"== {restarted} restarts: {asked.report()}")
    assert restarted >= len(nodes), "not every node was restarted"
    assert suites.returncode == 0, "an SDK noticed the restarts"
    assert not asked.failed, asked.failed


async def rolling(nodes: list[Node], client: Client, rounds: int) -> None:
    """Workflows and calls that nobody makes again, while all nodes are restarted one after the other."""
    async with load(client) as orders, calls(ADDRESS, workers=12) as asked:
        for node in nodes * rounds:
            await asyncio.sleep(CALM_SECONDS)
            await node.end()
            await node.start()
    print(f"== {rounds} rolling restarts: {asked.report()}; {await orders.report()}")
    assert not asked.failed, asked.failed


async def upgrade(nodes: list[Node], client: Client, rounds: int) -> None:
    """The same, while the nodes go from the previous release to the checkout and back. See upgrade.sh."""
    programs = (os.environ["PERDURE_BIN"], os.environ["PREVIOUS_BIN"])
    async with load(client) as orders, calls(ADDRESS) as asked:
        for program in programs * rounds:
            for node in nodes:
                await asyncio.sleep(CALM_SECONDS)
                await node.end()
                node.program = program
                await node.start()
    # Not under load: a check is paced, and would hardly catch up with new runs.
    check = await asyncio.create_subprocess_exec(programs[0], "db", "check", "--address", ADDRESS, "--rate", "10000")
    assert await check.wait() == 0, "the database is damaged"
    print(f"== {rounds} upgrades and downgrades: {asked.report()}; {await orders.report()}")
    assert not asked.failed, asked.failed


async def kills(nodes: list[Node], client: Client, rounds: int) -> None:
    """Workflows, while each node is killed by turns."""
    async with load(client) as orders:
        for node in nodes * rounds:
            await asyncio.sleep(CALM_SECONDS)
            await node.end(signal.SIGKILL)
            await asyncio.sleep(CALM_SECONDS)
            await node.start()
    print(f"== {len(nodes) * rounds} kills: {await orders.report()}")


async def until_health(client: ServiceClient, serving: bool) -> None:
    """Waits until a node tells load balancers that it is of use, or that it is not."""
    async with asyncio.timeout(PARTITION_SECONDS):
        while await client.check_health() != serving:
            await asyncio.sleep(0.1)


async def partition(nodes: list[Node], _client: Client, _rounds: int) -> None:
    """Workflows of a client on the larger side, while one node and the others do not hear of each other.

    All reach the database.
    """
    client = await server.connect(f"{nodes[0].host.address}:7233")
    *others, alone = (node.host for node in nodes)
    apart = (await server.connect(f"{alone.address}:7233")).service_client
    async with load(client) as orders:
        await asyncio.sleep(CALM_SECONDS)
        for other in others:
            alone.cut(other)
            other.cut(alone)
        await until_health(apart, False)
        await asyncio.sleep(CALM_SECONDS)
        for other in others:
            alone.mend(other)
            other.mend(alone)
        await until_health(apart, True)
        await asyncio.sleep(CALM_SECONDS)
    print(f"== a partition: {await orders.report()}")


PARTS: dict[str, Callable[[list[Node], Client, int], Awaitable[None]]] = {
    "restarts": restarts,
    "rolling": rolling,
    "upgrade": upgrade,
    "kills": kills,
    "partition": partition,
    # Last: the nodes go on with TLS, and those before it know none.
    "certificates": certificates,
}


async def add_search_attributes(client: Client) -> None:
    """Those that scenarios of the SDKs use."""
    attributes = {
        # KeywordList is INDEXED_VALUE_TYPE_KEYWORD_LIST.
        name: IndexedValueType.Value("INDEXED_VALUE_TYPE" + re.sub("([A-Z])", r"_\1", kind).upper())
        for name, kind in server.SEARCH_ATTRIBUTES.items()
    }
    request = AddSearchAttributesRequest(namespace=client.namespace, search_attributes=attributes)
    await client.operator_service.add_search_attributes(request)


@contextlib.asynccontextmanager
async def cluster(folder: Path) -> AsyncIterator[list[Node]]:
    build_switch()
    file = configuration(folder)
    nodes = [Node(Host(number), file, folder) for number in (1, 2, 3)]
    name_all(NAME, [node.host for node in nodes])
    try:
        async with way_to_databases(Path(os.environ["DATABASE_SOCKETS"]), HOME):
            # A node makes databases and tables, but no keyspace.
            words = ("db", "create", "--config-file", str(file))
            made = await asyncio.create_subprocess_exec(nodes[0].program, *words)
            assert await made.wait() == 0, "the databases cannot be made"
            await asyncio.gather(*(node.start() for node in nodes))
            yield nodes
            await asyncio.gather(*(node.end() for node in nodes))
    except BaseException:
        for node in nodes:
            print(f"--- the end of the log of {node.host.address} ---\n{node.tail()}", file=sys.stderr)
        raise
    finally:
        for node in nodes:
            await node.end(signal.SIGKILL)
            node.host.remove()


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", help=f"{', '.join(PARTS)}; all but rolling and upgrade if none are given")
    parser.add_argument("--rounds", type=int, default=1, help="how often each node is killed, or restarted by `rolling`")
    parser.add_argument("--logs", type=Path, help="keep the logs of the nodes in this folder")
    given = parser.parse_args()
    parts = given.parts or [part for part in PARTS if part not in ("rolling", "upgrade")]
    if unknown := set(parts) - set(PARTS):
        parser.error(f"no such part: {', '.join(unknown)}")
    with tempfile.TemporaryDirectory(prefix="perdure-cluster.") as folder:
        logs = given.logs or Path(folder)
        logs.mkdir(parents=True, exist_ok=True)
        async with cluster(logs) as nodes:
            client = await server.connect(ADDRESS)
            await add_search_attributes(client)
            for part in parts:
                print(f"== {part}", flush=True)
                await PARTS[part](nodes, client, given.rounds)


if __name__ == "__main__":
    asyncio.run(main())
