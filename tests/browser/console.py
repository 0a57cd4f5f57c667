"""Common console tasks, driven through a browser: diagnosing workflows and undoing a bad deployment."""

from __future__ import annotations

import asyncio
import contextlib
import http.server
import subprocess
import tempfile
import threading
from pathlib import Path
from typing import Iterator

from google.protobuf import json_format
from playwright.async_api import Page, expect
from temporalio.api.common.v1 import Payloads
from temporalio.client import Client

from world import Backwards


async def why_is_order_7_stuck(page: Page, client: Client) -> None:
    await page.get_by_label("Filter", exact=True).fill('WorkflowId = "order-7"')
    await page.keyboard.press("Enter")
    await page.get_by_role("link", name="order-7").click()
    sentence = "Waiting for activity charge, attempt 2, last failure: Declined: the card was declined, next retry in"
    await expect(page.locator(".wait")).to_contain_text(sentence)


async def which_activity_fails_most(page: Page, client: Client) -> None:
    await page.get_by_role("link", name="Failure summary").click()
    await expect(page.locator("tbody tr").first).to_contain_text("charge activity")


async def undo_the_bad_deployment(page: Page, client: Client) -> None:
    await page.get_by_role("link", name="Batch operation", exact=True).click()
    await page.get_by_role("link", name="Reset by build ID").click()
    await page.get_by_label("Build ID").fill("bad")
    await page.get_by_role("button", name="Continue").click()
    await page.get_by_label("Reason").fill("parcels are lost")
    await page.get_by_role("button", name="Reset by build ID: 2 workflows").click()
    await expect(page.locator(".wait")).to_contain_text("Processed 2 of 2 workflows.")
    for number in (1, 2):
        assert await client.get_workflow_handle(f"parcel-{number}").result() == "delivered"


async def step_through_a_history(page: Page, client: Client) -> None:
    """Steps through a history with the keyboard, and picks the event to go back to."""
    await page.get_by_role("link", name="order-1", exact=True).click()
    event = page.locator("details", has_text="Timer started")
    await event.locator("summary").click()
    await event.get_by_role("link", name="State after this event").click()
    await expect(page.locator(".things")).to_contain_text("timer of 10 ms")
    await page.keyboard.press("ArrowRight")
    await expect(page.locator("h1")).to_have_text("Timer fired")
    await expect(page.locator(".things")).to_have_count(0)
    await page.get_by_role("link", name="Reset to here").click()
    await expect(page.locator("select option:checked")).to_contain_text("before: Activity scheduled charge")


async def a_history_file_is_opened(page: Page, client: Client) -> None:
    show = ["temporal", "workflow", "show", "--workflow-id", "order-1", "--output", "json"]
    show += ["--address", client.service_client.config.target_host]
    saved = await asyncio.to_thread(subprocess.run, show, check=True, capture_output=True)
    with tempfile.TemporaryDirectory() as folder:
        # As PowerShell saves what a program prints.
        file = Path(folder, "history.json")
        file.write_bytes(saved.stdout.decode().replace("\n", "\r\n").encode("utf-16"))
        await page.get_by_role("link", name="Import history").click()
        await page.get_by_label("History file").set_input_files(file)
        await expect(page.locator("#file h2").first).to_have_text("Order")
        event = page.locator("#file details", has_text="Timer started")
        await event.locator("summary").click()
        await event.get_by_role("link", name="State after this event").click()
        await expect(page.locator(".things")).to_contain_text("timer of 10 ms")
        await page.go_back()
        await expect(page.locator("#file .events")).to_contain_text("visa was charged")


class CodecServer(http.server.BaseHTTPRequestHandler):
    """As the official documentation describes it."""

    def do_OPTIONS(self) -> None:
        self.answer(b"")

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        assert self.headers["x-namespace"] == "default", self.headers
        payloads = json_format.Parse(body, Payloads()).payloads
        does = Backwards().decode if self.path == "/decode" else Backwards().encode
        answer = Payloads(payloads=asyncio.run(does(payloads)))
        self.answer(json_format.MessageToJson(answer).encode())

    def answer(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("access-control-allow-origin", self.headers["origin"])
        self.send_header("access-control-allow-headers", "content-type,x-namespace")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None: ...


@contextlib.contextmanager
def codec_server() -> Iterator[str]:
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), CodecServer) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


async def secrets_are_read(page: Page, client: Client) -> None:
    with codec_server() as address:
        await page.get_by_role("link", name="Codec server").click()
        await page.get_by_label("Endpoint").fill(address)
        await page.get_by_role("button", name="Save").click()
        await page.get_by_role("link", name="Workflows").click()
        await page.get_by_role("link", name="secret").click()
        await expect(page.locator(".data .payload")).to_have_text('"the word"')
        await page.get_by_role("link", name="Signal").click()
        await page.get_by_label("Signal name").fill("tell")
        await page.get_by_label("Input (JSON)").fill('"nobody"')
        await page.get_by_role("button", name="Signal").click()
        await expect(page.locator(".done")).to_contain_text("Signal sent")
    async for event in client.get_workflow_handle("secret").fetch_history_events():
        if event.HasField("workflow_execution_signaled_event_attributes"):
            sent = event.workflow_execution_signaled_event_attributes.input.payloads
            assert [it.data for it in await Backwards().decode(sent)] == [b'"nobody"'], sent


# The deployment is undone last: it adds runs that the other tasks would see.
TASKS = [
    why_is_order_7_stuck,
    which_activity_fails_most,
    step_through_a_history,
    a_history_file_is_opened,
    secrets_are_read,
    undo_the_bad_deployment,
]
