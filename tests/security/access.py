#!/usr/bin/env python3
"""Official clients, and browsers at the console, at a server that asks for certificates and tokens. See run.sh.

Exit code 0: everybody who belongs was let in, and nobody else.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import os
import socket
import ssl
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any, AsyncIterator, Awaitable, Callable

import jwt
from cryptography.hazmat.primitives.asymmetric import ec
from jwt.algorithms import ECAlgorithm
from temporalio.client import Client, TLSConfig
from temporalio.service import RPCError, RPCStatusCode

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "sdk" / "python"))

from suite.server import free_port  # noqa: E402

PERDURE = os.environ["PERDURE_BIN"]
START_SECONDS = 30
# Clients who ask for this name need no certificate.
TOKENS_ALONE = "tokens.example"

LET_IN, REFUSED, NO_CONNECTION = "let in", "refused", "no connection"


@dataclass(frozen=True)
class Caller:
    """What somebody shows, and what he is to meet."""

    who: str
    expected: str
    certificate: str | None = None
    token: str | None = None
    name: str = "localhost"


class Provider:
    """Signs tokens."""

    def __init__(self) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())

    def published(self) -> str:
        key = json.loads(ECAlgorithm.to_jwk(self.key.public_key()))
        return json.dumps({"keys": [key | {"kid": "one"}]})

    def token(self, subject: str, permission: str, seconds: int = 600) -> str:
        claims = {"sub": subject, "permissions": [permission], "exp": int(time.time()) + seconds}
        return jwt.encode(claims, self.key, algorithm="ES256", headers={"kid": "one"})


def configuration(folder: Path, port: int, console: int | None = None) -> dict[str, Any]:
    certificates = folder / "certificates"

    def shown(host: str) -> dict[str, str]:
        return {"certFile": f"{certificates}/{host}.pem", "keyFile": f"{certificates}/{host}.key"}

    store = {
        "pluginName": "sqlite",
        "databaseName": ":memory:",
        "connectAddr": "localhost",
        "connectProtocol": "tcp",
    }
    mutual = {"requireClientAuth": True, "clientCaFiles": [f"{certificates}/clients-ca.pem"]}
    return {
        "log": {"stdout": True, "level": "info", "format": "console"},
        "persistence": {
            "defaultStore": "main",
            "visibilityStore": "main",
            "numHistoryShards": 4,
            "datastores": {"main": {"sql": store}},
        },
        "global": {
            "tls": {
                "frontend": {
                    "server": shown("localhost") | mutual,
                    "hostOverrides": {TOKENS_ALONE: shown(TOKENS_ALONE)},
                }
            },
            "authorization": {
                "authorizer": "rules",
                "rulesFile": str(folder / "rules.yaml"),
                "claimMapper": "default",
                "jwtKeyProvider": {"keySourceURIs": [f"file://{folder}/keys.json"], "refreshInterval": "1m"},
            },
        },
        "services": {
            name: {"rpc": {"grpcPort": port if name == "frontend" else 0, "bindOnLocalHost": True}}
            for name in ("frontend", "history", "matching", "worker")
        }
        | ({"console": {"rpc": {"httpPort": console, "bindOnLocalHost": True}}} if console else {}),
        "clusterMetadata": {
            "currentClusterName": "active",
            "masterClusterName": "active",
            "failoverVersionIncrement": 10,
            "clusterInformation": {
                "active": {"enabled": True, "initialFailoverVersion": 1, "rpcAddress": f"localhost:{port}"}
            },
        },
    }


RULES = {
    "rules": [
        {"name": "workers", "certificates": ["client"], "apis": ["write"], "namespaces": ["default"]},
        {"name": "readers", "roles": ["reader"], "apis": ["read"], "namespaces": ["*"]},
    ]
}


@dataclass(frozen=True)
class Running:
    """A server, while it runs."""

    pid: int
    log: Path


async def made(*words: str) -> None:
    process = await asyncio.create_subprocess_exec(PERDURE, *words, stdout=asyncio.subprocess.DEVNULL)
    assert await process.wait() == 0, words


@contextlib.asynccontextmanager
async def server(folder: Path, configured: dict[str, Any], *more: str, name: str = "server") -> AsyncIterator[Running]:
    """Runs until the end."""
    config, log = folder / f"{name}.yaml", folder / f"{name}.log"
    # JSON is YAML.
    config.write_text(json.dumps(configured))
    words = ("start", "--config-file", str(config), "--namespace", "default", *more)
    with log.open("wb") as output:
        process = await asyncio.create_subprocess_exec(PERDURE, *words, stdout=output, stderr=output)
    try:
        async with asyncio.timeout(START_SECONDS):
            while " serving " not in log.read_text():
                assert process.returncode is None, log.read_text()
                await asyncio.sleep(0.05)
        yield Running(process.pid, log)
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.wait()


class Clients:
    """Official ones. Each asks once how many workflows there are."""

    def __init__(self, folder: Path, port: int, console: int) -> None:
        self.folder = folder
        self.console = console
        self.address = f"localhost:{port}"
        self.authority = folder / "certificates/ca.pem"

    def pair(self, caller: Caller) -> tuple[Path, Path] | None:
        if caller.certificate is None:
            return None
        path = self.folder / caller.certificate
        return path.with_suffix(".pem"), path.with_suffix(".key")

    async def python(self, caller: Caller) -> str:
        pair = self.pair(caller)
        tls = TLSConfig(
            server_root_ca_cert=self.authority.read_bytes(),
            domain=caller.name,
            client_cert=pair[0].read_bytes() if pair else None,
            client_private_key=pair[1].read_bytes() if pair else None,
        )
        try:
            client = await Client.connect(self.address, tls=tls, api_key=caller.token)
            await client.count_workflows()
            return LET_IN
        except RPCError as error:
            return REFUSED if error.status == RPCStatusCode.PERMISSION_DENIED else NO_CONNECTION
        except RuntimeError as error:
            return REFUSED if "Request unauthorized" in str(error) else NO_CONNECTION

    async def browser(self, caller: Caller) -> str:
        return await asyncio.to_thread(self.page, caller)

    def page(self, caller: Caller) -> str:
        """What the console shows of the same workflows."""
        context = ssl.create_default_context(cafile=self.authority)
        # As browsers do, which then speak what was chosen.
        context.set_alpn_protocols(["h2", "http/1.1"])
        if pair := self.pair(caller):
            context.load_cert_chain(*pair)
        connection = http.client.HTTPConnection("localhost", self.console)
        shown = {"Authorization": f"Bearer {caller.token}"} if caller.token else {}
        try:
            plain = socket.create_connection(("127.0.0.1", self.console), timeout=10)
            connection.sock = context.wrap_socket(plain, server_hostname=caller.name)
            assert connection.sock.selected_alpn_protocol() == "http/1.1"
            connection.request("GET", "/namespaces/default/workflows", headers=shown)
            return {200: LET_IN, 403: REFUSED}[connection.getresponse().status]
        except OSError:
            return NO_CONNECTION
        finally:
            connection.close()

    async def typescript(self, caller: Caller) -> str:
        pair = self.pair(caller)
        given = {"address": self.address, "name": caller.name, "authority": str(self.authority), "token": caller.token}
        if pair:
            given |= {"certificate": str(pair[0]), "key": str(pair[1])}
        words = ("node", "--import", "tsx", "ask.ts", json.dumps({key: value for key, value in given.items() if value}))
        process = await asyncio.create_subprocess_exec(
            *words, cwd=ROOT / "tests/sdk/typescript", stdout=asyncio.subprocess.PIPE
        )
        output, _ = await process.communicate()
        return output.decode().strip().splitlines()[-1].split(":")[0]

    async def command_line(self, caller: Caller) -> str:
        words = ["workflow", "count", "--address", self.address, "--command-timeout", "10s"]
        words += ["--tls", "--tls-ca-path", str(self.authority), "--tls-server-name", caller.name]
        if pair := self.pair(caller):
            words += ["--tls-cert-path", str(pair[0]), "--tls-key-path", str(pair[1])]
        if caller.token:
            words += ["--api-key", caller.token]
        program = Path(sys.executable).parent / "temporal"
        process = await asyncio.create_subprocess_exec(
            program, *words, stdout=asyncio.subprocess.DEVNULL, stderr=asyncio.subprocess.PIPE
        )
        _, said = await process.communicate()
        if process.returncode == 0:
            return LET_IN
        return REFUSED if b"unauthorized" in said else NO_CONNECTION


def callers(provider: Provider) -> list[Caller]:
    own, foreign = "certificates/client", "strangers/client"
    reader = provider.token("ann", "default:read")
    return [
        Caller("with a certificate", LET_IN, own),
        Caller("without anything", NO_CONNECTION),
        Caller("with somebody else's certificate", NO_CONNECTION, foreign),
        Caller("with a certificate and a token", LET_IN, own, reader),
        Caller("with a certificate and an expired token", REFUSED, own, provider.token("ann", "default:read", -600)),
        Caller("with a token", LET_IN, None, reader, TOKENS_ALONE),
        Caller("without a token", REFUSED, None, None, TOKENS_ALONE),
        Caller("with a token of another namespace", REFUSED, None, provider.token("ann", "b:read"), TOKENS_ALONE),
        Caller("with somebody else's token", REFUSED, None, Provider().token("ann", "default:read"), TOKENS_ALONE),
    ]


async def prepare(folder: Path, provider: Provider) -> None:
    """Writes what `configuration` names."""
    (folder / "keys.json").write_text(provider.published())
    (folder / "rules.yaml").write_text(json.dumps(RULES))
    await made("tls", "init", "--dir", f"{folder}/certificates", "--host", "localhost", "--host", TOKENS_ALONE)


async def main() -> int:
    with tempfile.TemporaryDirectory(prefix="perdure-security.") as name:
        folder, port, console, provider = Path(name), free_port(), free_port(), Provider()
        await prepare(folder, provider)
        await made("tls", "init", "--dir", f"{folder}/strangers", "--host", "localhost")
        async with server(folder, configuration(folder, port, console)) as running:
            clients = Clients(folder, port, console)
            ask: list[Callable[[Caller], Awaitable[str]]] = [
                clients.python,
                clients.typescript,
                clients.command_line,
                clients.browser,
            ]
            wrong, everybody = 0, callers(provider)
            for caller in everybody:
                found = {call.__name__: await call(caller) for call in ask}
                fits = set(found.values()) == {caller.expected}
                wrong += not fits
                print(f"{'ok ' if fits else 'BAD'} {caller.who}: {caller.expected if fits else found}", flush=True)
            said = running.log.read_text()
        secrets = [caller.token for caller in everybody if caller.token]
        assert not any(secret.split(".")[1] in said for secret in secrets), "the log shows a token"
        assert "a call is refused" in said and "client TLS handshake failed" in said, said
        print(f"{len(everybody)} callers by {len(ask)} clients: {wrong} differences")
        return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
