"""A cluster changes over to TLS, and from one authority to the next, while it is used."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import tempfile
from pathlib import Path
from typing import AsyncIterator

import grpc
from temporalio.client import Client, TLSConfig

from calls import calls
from capture import capture
from load import load
from nodes import Node

# All nodes, as clients know them.
NAME = "perdure:7233"
MEMBERSHIP_PORT = 6933
# How often nodes read their files here.
REFRESH = "1s"
# How long they may take for it.
RENEWAL_SECONDS = 30
CALM_SECONDS = 2
AUTHORITIES = ("ca.pem", "clients-ca.pem")


async def make(folder: Path, nodes: list[Node]) -> None:
    hosts = [word for node in nodes for word in ("--host", node.host.address)]
    words = ("tls", "init", "--dir", str(folder), *hosts)
    process = await asyncio.create_subprocess_exec(
        os.environ["PERDURE_BIN"], *words, stdout=asyncio.subprocess.DEVNULL
    )
    assert await process.wait() == 0


class Clients:
    """What clients show and trust, as it is in a folder now."""

    def __init__(self, folder: Path) -> None:
        self.authority = (folder / "ca.pem").read_bytes()
        self.certificate = (folder / "client.pem").read_bytes()
        self.key = (folder / "client.key").read_bytes()

    async def client(self) -> Client:
        tls = TLSConfig(self.authority, domain="localhost", client_cert=self.certificate, client_private_key=self.key)
        return await Client.connect(NAME, tls=tls)

    def channel(self) -> grpc.ChannelCredentials:
        return grpc.ssl_channel_credentials(self.authority, self.key, self.certificate)


async def restart(nodes: list[Node], folder: Path, allow_plaintext: bool = False) -> None:
    """One after the other, with these certificates from now on."""
    for node in nodes:
        node.given = {
            "TLS_DIR": str(folder),
            "TLS_REFRESH_INTERVAL": REFRESH,
            "TLS_ALLOW_PLAINTEXT": str(allow_plaintext).lower(),
            "TEMPORAL_TLS_SERVER_CA_CERT_PATH": str(folder / "ca.pem"),
            "TEMPORAL_TLS_CLIENT_CERT_PATH": str(folder / "client.pem"),
            "TEMPORAL_TLS_CLIENT_KEY_PATH": str(folder / "client.key"),
        }
        await node.end()
        await node.start()
        await asyncio.sleep(CALM_SECONDS)


@contextlib.asynccontextmanager
async def renewal(nodes: list[Node]) -> AsyncIterator[None]:
    """Waits until every node has taken over what was changed meanwhile."""

    def renewed(node: Node) -> dict[str, int]:
        lines = [line for line in node.log.read_text().splitlines() if "certificates reloaded" in line]
        return {of: sum(of in line for line in lines) for of in ('of="clients"', 'of="nodes"')}

    before = {node.host.address: renewed(node) for node in nodes}
    yield
    async with asyncio.timeout(RENEWAL_SECONDS):
        for node in nodes:
            known = before[node.host.address]
            while not all(count > known[of] for of, count in renewed(node).items()):
                await asyncio.sleep(0.1)


async def change_over(nodes: list[Node], client: Client, folder: Path) -> None:
    """From plain text to TLS: clients of both kinds are served meanwhile."""
    async with load(client) as orders, calls(NAME) as asked:
        with capture(MEMBERSHIP_PORT) as seen:
            await asyncio.sleep(CALM_SECONDS)
        assert seen.read, f"nothing legible in {seen.bytes} bytes of plain text: the capture is blind"
        await restart(nodes, folder, allow_plaintext=True)
    print(f"== turned on: {asked.report()}; {await orders.report()}")
    assert not asked.failed, asked.failed


async def certificates(nodes: list[Node], client: Client, _rounds: int) -> None:
    with tempfile.TemporaryDirectory(prefix="perdure-certificates.") as name:
        folder, next_one = Path(name, "now"), Path(name, "next")
        await make(folder, nodes)
        await make(next_one, nodes)
        await change_over(nodes, client, folder)

        clients = Clients(folder)
        async with load(await clients.client()) as orders, calls(NAME, clients.channel()) as asked:
            await restart(nodes, folder)
            with capture(MEMBERSHIP_PORT) as seen:
                # Both authorities are trusted while certificates of both are in use.
                async with renewal(nodes):
                    for file in AUTHORITIES:
                        both = (folder / file).read_text() + (next_one / file).read_text()
                        (folder / file).write_text(both)
                await asyncio.sleep(CALM_SECONDS)
            assert seen.bytes and not seen.read, f"legible between nodes: {seen.read}"
        print(f"== required: {asked.report()}; {await orders.report()}")
        assert not asked.failed, asked.failed

        clients = Clients(folder)
        async with load(await clients.client()) as orders, calls(NAME, clients.channel()) as asked:
            async with renewal(nodes):
                for path in next_one.iterdir():
                    if path.name not in AUTHORITIES:
                        shutil.copy(path, folder)
            # New connections, from here on with the new certificates.
            await restart(nodes, folder)
        print(f"== renewed: {asked.report()}; {await orders.report()}")
        assert not asked.failed, asked.failed

        old, new = clients, Clients(next_one)
        async with load(await new.client()) as orders, calls(NAME, new.channel()) as asked:
            async with renewal(nodes):
                for file in AUTHORITIES:
                    shutil.copy(next_one / file, folder)
            await asyncio.sleep(CALM_SECONDS)
        print(f"== the old authority is gone: {asked.report()}; {await orders.report()}")
        assert not asked.failed, asked.failed
        try:
            await old.client()
        except RuntimeError:
            return
        raise AssertionError("somebody came in with a certificate of the old authority")
