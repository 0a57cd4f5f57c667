#!/usr/bin/env python3
"""Certificates made by openssl, at a real server and with official clients. See run.sh."""

import asyncio
import json
import subprocess
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

from access import (
    LET_IN,
    NO_CONNECTION,
    PERDURE,
    START_SECONDS,
    Caller,
    Clients,
    configuration,
    free_port,
    server,
)

CA = "basicConstraints=critical,CA:TRUE"
LOCALHOST = "subjectAltName=DNS:localhost"
NO_NAMES = "keyUsage=digitalSignature"

# Name, issuer, extensions, and what `tls check` says of a certificate that is rejected.
CLIENTS = [
    ("any-usage", "clients-ca", "extendedKeyUsage=anyExtendedKeyUsage", None),
    ("marked-as-ca", "clients-ca", CA, None),
    ("policies", "clients-ca", "certificatePolicies=critical,1.2.3.4", None),
    ("spiffe", "domain", "subjectAltName=URI:spiffe://example.org/worker", None),
    ("other-domain", "domain", "subjectAltName=URI:spiffe://example.com/a", "nameConstraints"),
    ("server-only", "clients-ca", "extendedKeyUsage=serverAuth", "with clientAuth"),
    ("unknown-extension", "clients-ca", "1.2.3.4=critical,ASN1:NULL", "marked critical"),
    ("foreign-ca", "ca", CA, "trust its root CA"),
]


def issue(folder: Path, name: str, issuer: str | None, *extensions: str, days: int = 365) -> None:
    """Writes NAME.key, and NAME.pem with the issuer's chain after the certificate."""

    def openssl(command: str) -> None:
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)

    (folder / "extensions").write_text("\n".join(extensions))
    key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
    openssl(f"req -new {key} -subj /CN={name} -out request")
    signer = f"-CA {issuer}.pem -CAkey {issuer}.key" if issuer else f"-signkey {name}.key"
    options = f"-CAcreateserial -days {days} -extfile extensions"
    openssl(f"x509 -req -in request {signer} {options} -out new.pem")
    chain = (folder / f"{issuer}.pem").read_text() if issuer else ""
    (folder / f"{name}.pem").write_text((folder / "new.pem").read_text() + chain)


def shown(folder: Path, name: str) -> dict[str, Any]:
    return {"certFile": f"{folder}/{name}.pem", "keyFile": f"{folder}/{name}.key"}


def perdure(*words: str) -> tuple[int, str]:
    done = subprocess.run([PERDURE, *words], capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def prepare(folder: Path) -> Path:
    """Makes the CAs and a 24-hour server certificate, where `configuration` expects them."""
    certificates = folder / "certificates"
    certificates.mkdir()
    issue(certificates, "ca", None, CA)
    issue(certificates, "clients-ca", None, CA)
    issue(certificates, "localhost", "ca", LOCALHOST, days=1)
    return certificates


def mutual_tls(folder: Path, port: int) -> dict[str, Any]:
    """A configuration that asks clients for a certificate and nothing else."""
    configured = configuration(folder, port)
    del configured["global"]["authorization"]
    del configured["global"]["tls"]["frontend"]["hostOverrides"]
    return configured


async def check_clients(folder: Path, port: int) -> None:
    certificates = folder / "certificates"
    constraint = "nameConstraints=critical,permitted;URI:example.org"
    issue(certificates, "domain", "clients-ca", CA, constraint)
    clients = Clients(folder, port, 0)
    for name, issuer, extension, remedy in CLIENTS:
        issue(certificates, name, issuer, extension)
        caller = Caller(name, NO_CONNECTION if remedy else LET_IN, f"certificates/{name}")
        # The Python SDK fails to load a certificate with critical policies, before it connects.
        assert name == "policies" or await clients.python(caller) == caller.expected, name
        assert remedy or await clients.command_line(caller) == LET_IN, name
        flags = ("--config-file", f"{folder}/server.yaml")
        code, said = perdure("tls", "check", *flags, f"--tls-cert-path={certificates}/{name}.pem")
        assert code == (1 if remedy else 0) and (remedy or ": accepted") in said, said
        print(f"ok  {name}: {caller.expected}")


async def check_expiry(certificates: Path, metrics: int, log: Path) -> None:
    async def expired_and_expiring(expected: int) -> None:
        async with asyncio.timeout(START_SECONDS):
            while True:
                with urllib.request.urlopen(f"http://127.0.0.1:{metrics}/metrics") as page:
                    lines = page.read().decode().splitlines()
                values = [line.split()[-1] for line in lines if line.startswith("certificates_")]
                if len(values) == 2 and sum(map(float, values)) == expected:
                    return
                await asyncio.sleep(0.05)

    await expired_and_expiring(0)
    assert "expires soon" not in log.read_text()
    issue(certificates, "intermediate", "ca", CA, days=0)
    issue(certificates, "localhost", "intermediate", LOCALHOST, days=1)
    await expired_and_expiring(1)
    issue(certificates, "localhost", "ca", LOCALHOST, days=1)
    await expired_and_expiring(0)
    print("ok  a fresh 24-hour certificate raises no alert, and an intermediate at its end does")


def check_nodes(folder: Path) -> None:
    certificates = folder / "certificates"
    for issuer, extension, error in [
        ("ca", NO_NAMES, None),
        ("ca", "extendedKeyUsage=serverAuth", "would reject this node as a client"),
        ("clients-ca", NO_NAMES, "not trusted here"),
    ]:
        issue(certificates, "node", issuer, extension)
        configured, trusted = mutual_tls(folder, 7233), [f"{certificates}/ca.pem"]
        mutual = {"requireClientAuth": True, "clientCaFiles": trusted}
        configured["global"]["tls"]["internode"] = {
            "server": shown(certificates, "node") | mutual,
            "client": {"serverName": "node", "rootCaFiles": trusted},
        }
        (folder / "node.yaml").write_text(json.dumps(configured))
        code, said = perdure("config", "check", f"{folder}/node.yaml")
        assert code == (2 if error else 0) and (error or "ok") in said, said
    print("ok  config check finds node certificates that peers would reject")


async def main() -> None:
    with tempfile.TemporaryDirectory(prefix="perdure-certificates.") as name:
        folder, port, metrics = Path(name), free_port(), free_port()
        certificates = prepare(folder)
        configured = mutual_tls(folder, port)
        configured["global"]["tls"]["refreshInterval"] = "100ms"
        configured["global"]["metrics"] = {"prometheus": {"listenAddress": f"127.0.0.1:{metrics}"}}
        async with server(folder, configured) as running:
            await check_clients(folder, port)
            await check_expiry(certificates, metrics, running.log)
        check_nodes(folder)


if __name__ == "__main__":
    asyncio.run(main())
