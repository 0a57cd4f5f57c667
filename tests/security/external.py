#!/usr/bin/env python3
"""What an external authorizer behind mutual TLS learns of an SDK's calls. See run.sh."""

import asyncio
import json
import tempfile
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from pathlib import Path
from typing import Any

import grpc
from access import Provider, configuration, free_port, server
from certificates import NO_NAMES, issue, perdure, prepare, shown
from envoy.service.auth.v3.external_auth_pb2 import CheckRequest, CheckResponse
from temporalio.api.workflowservice.v1 import ListNamespacesRequest
from temporalio.client import Client
from temporalio.service import RPCError, RPCStatusCode


class Authorizer:
    """Allows the calls of the team `blue`, and the call with which an SDK connects."""

    def __init__(self, certificates: Path) -> None:
        self.asked: list[Any] = []
        check = grpc.unary_unary_rpc_method_handler(
            self.check, CheckRequest.FromString, CheckResponse.SerializeToString
        )
        service = "envoy.service.auth.v3.Authorization"
        handlers = [grpc.method_handlers_generic_handler(service, {"Check": check})]
        self.server = grpc.server(ThreadPoolExecutor(2), handlers)
        key, chain, clients = (
            (certificates / name).read_bytes()
            for name in ("policies.key", "policies.pem", "clients-ca.pem")
        )
        tls = grpc.ssl_server_credentials([(key, chain)], clients, require_client_auth=True)
        self.port = self.server.add_secure_port("127.0.0.1:0", tls)

    def check(self, request: Any, _context: Any) -> Any:
        self.asked.append(request.attributes)
        http = request.attributes.request.http
        allowed = http.headers.get("x-team") == "blue" or http.path.endswith("/GetSystemInfo")
        return CheckResponse(status={"code": 0 if allowed else 7})


async def check_calls(client: Client, authorizer: Authorizer, token: str) -> None:
    authorizer.asked.clear()
    for call in range(3):
        metadata = {"x-team": "blue", "traceparent": f"00-{call + 1:032x}-{1:016x}-00"}
        await client.count_workflows(
            rpc_metadata=metadata, rpc_timeout=timedelta(seconds=30 + call)
        )
    # Neither the deadline nor the trace makes a call a new question.
    (asked,) = authorizer.asked
    assert asked.source.address.socket_address.address == "127.0.0.1", asked
    assert asked.source.principal == "ann", asked
    assert asked.request.http.headers["client-name"] == "temporal-python", asked
    assert token not in str(asked), "the authorizer got the token"
    print("ok  the authorizer gets headers and the address, once for three calls, and no token")

    try:
        await client.count_workflows(rpc_metadata={"x-team": "red"})
        raise AssertionError("an answer was reused for other headers")
    except RPCError as error:
        assert error.status == RPCStatusCode.PERMISSION_DENIED, error
    # Each listed namespace is a further decision about the same call.
    for team, visible in [("blue", True), ("red", False)]:
        try:
            listed = await client.workflow_service.list_namespaces(
                ListNamespacesRequest(), metadata={"x-team": team}
            )
            assert bool(listed.namespaces) == visible, team
        except RPCError as error:
            assert not visible and error.status == RPCStatusCode.PERMISSION_DENIED, error
    print("ok  other headers get another decision, in lists of namespaces too")


def check_explain(folder: Path, configured: dict[str, Any], authorizer: Authorizer) -> None:
    external = configured["global"]["authorization"]["external"]
    right, path = external["tls"], folder / "explain.yaml"
    call = "--method CountWorkflowExecutions --header X-Team=blue --peer-address 127.0.0.2"
    for changes, expected in [
        ({"certFile": "", "keyFile": ""}, "did not respond"),
        ({"serverName": "elsewhere"}, "does not match the requested server name"),
        ({"rootCaFiles": [f"{folder}/certificates/clients-ca.pem"]}, "not trusted here"),
        ({}, "allowed"),
    ]:
        external["tls"] = right | changes
        path.write_text(json.dumps(configured))
        code, said = perdure("auth", "explain", "--config-file", str(path), *call.split())
        assert code == (1 if changes else 0) and expected in said, said
    assert authorizer.asked[-1].source.address.socket_address.address == "127.0.0.2"
    external["tls"] = right | {"keyFile": f"{folder}/missing.key"}
    path.write_text(json.dumps(configured))
    code, said = perdure("config", "check", str(path))
    assert code == 2 and "external.tls.keyFile names" in said, said
    print("ok  the CA, the server name and the client certificate each count")


async def main() -> None:
    with tempfile.TemporaryDirectory(prefix="perdure-external.") as name:
        folder, port, provider = Path(name), free_port(), Provider()
        certificates = prepare(folder)
        # Without subject alternative names: `serverName` matches the common name.
        issue(certificates, "policies", "ca", NO_NAMES)
        issue(certificates, "perdure", "clients-ca", NO_NAMES)
        (folder / "keys.json").write_text(provider.published())
        authorizer = Authorizer(certificates)
        configured = configuration(folder, port)
        del configured["global"]["tls"], configured["global"]["authorization"]["rulesFile"]
        trust = {"rootCaFiles": [f"{certificates}/ca.pem"], "serverName": "policies"}
        configured["global"]["authorization"] |= {
            "authorizer": "external",
            "external": {
                "address": f"https://127.0.0.1:{authorizer.port}",
                "timeout": "20s",
                "cacheFor": "1h",
                "tls": trust | shown(certificates, "perdure"),
            },
        }
        authorizer.server.start()
        try:
            async with server(folder, configured):
                token = provider.token("ann", "default:read")
                client = await Client.connect(f"127.0.0.1:{port}", api_key=token, tls=False)
                await check_calls(client, authorizer, token)
            check_explain(folder, configured, authorizer)
        finally:
            authorizer.server.stop(None).wait()


if __name__ == "__main__":
    asyncio.run(main())
