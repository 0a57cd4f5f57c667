"""One node on given stores, and raw calls to it."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any, TypeVar

from google.protobuf.json_format import MessageToDict, ParseDict
from temporalio.api import workflowservice
from temporalio.client import Client

from stores import Store
from suite import server

T = TypeVar("T")
Json = dict[str, Any]

PATIENCE_SECONDS = 90
POLL_SECONDS = 0.05
# A namespace stores the URI of its archive, so the URI must not name the recording's folder.
ARCHIVE_URI = "file:///proc/self/cwd/archive"
DYNAMIC_CONFIG = {
    "system.namespaceMinRetentionLocal": "1s",
    "history.retentionTimerJitterDuration": "0s",
    "history.archivalProcessorArchiveDelay": "0s",
}


def perdure(*arguments: str) -> str:
    """Runs the program under test, which has to succeed."""
    return subprocess.check_output([os.environ["PERDURE_BIN"], *arguments], text=True)


def configure(folder: Path, stores: list[Store]) -> Path:
    """Writes a static configuration with a free port."""
    dynamic = folder / "dynamic.yaml"
    dynamic.write_text(json.dumps({k: [{"value": v}] for k, v in DYNAMIC_CONFIG.items()}))
    port = server.free_port()
    datastores = {f"store{number}": store.datastore() for number, store in enumerate(stores)}
    provider = {"filestore": {"fileMode": "0644", "dirMode": "0755"}}
    kinds = ("history", "visibility")
    rpc = {"grpcPort": port, "membershipPort": server.free_port(), "bindOnLocalHost": True}
    active = {"enabled": True, "initialFailoverVersion": 1, "rpcAddress": f"127.0.0.1:{port}"}
    config = {
        "persistence": {
            "defaultStore": "store0",
            "visibilityStore": list(datastores)[-1],
            "numHistoryShards": 4,
            "datastores": datastores,
        },
        "services": {"frontend": {"rpc": rpc}},
        "clusterMetadata": {
            "failoverVersionIncrement": 10,
            "masterClusterName": "active",
            "currentClusterName": "active",
            "clusterInformation": {"active": active},
        },
        "archival": {
            kind: {"state": "enabled", "enableRead": True, "provider": provider} for kind in kinds
        },
        "namespaceDefaults": {
            "archival": {kind: {"state": "disabled", "URI": ARCHIVE_URI} for kind in kinds}
        },
        "dynamicConfigClient": {"filepath": str(dynamic), "pollInterval": "10s"},
    }
    file = folder / "node.yaml"
    file.write_text(json.dumps(config, indent=2))
    return file


def shifted_clock(seconds: float) -> dict[str, str]:
    """Environment variables that move a process's wall clock, by libfaketime."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    shift = f"{seconds:+.0f}"
    return {"LD_PRELOAD": str(library), "FAKETIME": shift, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


@contextlib.asynccontextmanager
async def node(config: Path, environment: dict[str, str]) -> AsyncIterator[Client]:
    """Runs a node in the folder of its configuration, and stops it gracefully."""
    port = json.loads(config.read_text())["services"]["frontend"]["rpc"]["grpcPort"]
    command = [os.environ["PERDURE_BIN"], "start", "--config-file", str(config)]
    command += ["--namespace", "default", "--allow-no-auth"]
    log = config.with_name("node.log")
    with log.open("w") as output:
        process = subprocess.Popen(
            command, cwd=config.parent, env=os.environ | environment, stdout=output, stderr=output
        )
    try:
        yield await server.connect(f"127.0.0.1:{port}", process)
        process.terminate()
        assert await asyncio.to_thread(process.wait, PATIENCE_SECONDS) == 0
    except BaseException:
        print(log.read_text(errors="replace")[-4000:], file=sys.stderr)
        raise
    finally:
        process.kill()
        process.wait()


async def call(client: Client, rpc: str, request: Json) -> Json:
    """Calls the workflow service, with request and response in protobuf's JSON form."""
    message = getattr(workflowservice.v1, f"{rpc}Request")()
    ParseDict({"namespace": client.namespace, **request}, message)
    method = getattr(client.workflow_service, re.sub("(?<!^)([A-Z])", r"_\1", rpc).lower())
    return MessageToDict(await method(message, retry=True))


async def until(what: str, probe: Callable[[], Awaitable[T]]) -> T:
    """The first true result of `probe`."""
    try:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not (result := await probe()):
                await asyncio.sleep(POLL_SECONDS)
            return result
    except TimeoutError:
        raise AssertionError(f"waited in vain until {what}") from None
