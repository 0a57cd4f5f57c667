"""The nodes of the cluster: processes that are started, ended and killed."""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

from hosts import Host
from stores import ROOT

START_SECONDS = 60
STOP_SECONDS = 60


class Node:
    """A node on a host of its own. Its log is a file."""

    def __init__(self, host: Host, configuration: Path, folder: Path) -> None:
        self.host = host
        self.configuration = configuration
        self.program = os.environ.get("PREVIOUS_BIN") or os.environ["PERDURE_BIN"]
        self.log = folder / f"{host.address}.log"
        self.process: asyncio.subprocess.Process | None = None
        # Variables, for its configuration and for whoever asks it.
        self.given: dict[str, str] = {}

    async def start(self) -> None:
        environment = {
            **os.environ,
            **self.given,
            "BIND_ON_IP": self.host.address,
            "DYNAMIC_CONFIG_FILE_PATH": str(ROOT / "tests/cluster/allowed.yaml"),
        }
        words = ("start", "--config-file", str(self.configuration))
        command = self.host.command(self.program, *words, "--namespace", "default", "--allow-no-auth")
        with self.log.open("ab") as log:
            self.process = await asyncio.create_subprocess_exec(*command, env=environment, stdout=log, stderr=log)
        async with asyncio.timeout(START_SECONDS):
            while not await self.serves():
                if self.process.returncode is not None:
                    raise RuntimeError(f"the node on {self.host.address} ended; its log:\n{self.tail()}")
                await asyncio.sleep(0.1)

    async def serves(self) -> bool:
        """A node listens before it can serve, so it is asked."""
        words = ("describe", "node", "--address", f"{self.host.address}:7233")
        quiet = asyncio.subprocess.DEVNULL
        asked = await asyncio.create_subprocess_exec(
            os.environ["PERDURE_BIN"], *words, env={**os.environ, **self.given}, stdout=quiet, stderr=quiet
        )
        return await asked.wait() == 0

    async def end(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process is None or self.process.returncode is not None:
            return
        self.process.send_signal(how)
        async with asyncio.timeout(STOP_SECONDS):
            await self.process.wait()

    def tail(self) -> str:
        return self.log.read_text(errors="replace")[-4000:] if self.log.exists() else ""
