"""Temporal's Web UI over this server: each page of a supported feature must show the test data."""

from __future__ import annotations

import asyncio
import contextlib
import os
import tempfile
from pathlib import Path
from typing import AsyncIterator

from playwright.async_api import Page, expect
from suite.server import IDENTITY, free_port
from temporalio.client import Client

from world import BATCH, QUEUE

PROGRAM = os.environ["WEB_UI"]
START_SECONDS = 30


@contextlib.asynccontextmanager
async def web_ui(address: str) -> AsyncIterator[str]:
    """Runs it over the server at `address`, and yields its own address."""
    port = free_port()
    with tempfile.TemporaryDirectory() as folder:
        config, log = Path(folder, "config", "test.yaml"), Path(folder, "log")
        config.parent.mkdir()
        config.write_text(
            f"temporalGrpcAddress: {address}\nhost: 127.0.0.1\nport: {port}\nenableUi: true\n"
            "defaultNamespace: default\ndisableNewsFetch: true\ncors: {cookieInsecure: true}\n"
        )
        with log.open("wb") as output:
            start = (PROGRAM, "--root", folder, "--env", "test", "start")
            process = await asyncio.create_subprocess_exec(*start, stdout=output, stderr=output)
        try:
            async with asyncio.timeout(START_SECONDS):
                while process.returncode is None:
                    with contextlib.suppress(OSError):
                        _, writer = await asyncio.open_connection("127.0.0.1", port)
                        writer.close()
                        break
                    await asyncio.sleep(0.02)
            assert process.returncode is None, log.read_text()
            yield f"http://127.0.0.1:{port}"
        finally:
            if process.returncode is None:
                process.terminate()
            await process.wait()


async def pages(client: Client) -> dict[str, str]:
    """Maps each path to a text that its page must show."""
    runs = [await client.get_workflow_handle(name).describe() for name in ("order-1", "order-7")]
    done, stuck = (f"workflows/{run.id}/{run.run_id}" for run in runs)
    alone = [it async for it in client.list_activities("")][0]
    activity = f"activities/{alone.activity_id}/{alone.activity_run_id}"
    of_namespace = {
        "workflows": "order-7",
        f"{done}/timeline": "charge",
        f"{done}/history": "Activity Task Completed",
        f"{done}/relationships": "order-1-receipt",
        f"{stuck}/history/events/5": "Timer Started",
        f"{stuck}/workers": IDENTITY,
        f"{stuck}/pending-activities": "the card was declined",
        f"{stuck}/call-stack": "Stack for",
        f"{stuck}/query": "Run Query",
        f"{stuck}/user-metadata": "No summary available",
        f"{stuck}/search-attributes": "unversioned:good",
        f"{stuck}/memo": "{}",
        "schedules": "daily",
        "schedules/daily": "Upcoming Runs",
        "schedules/daily/edit": "Edit Schedule",
        "schedules/create": "Schedule Summary",
        "batch-operations": BATCH,
        f"batch-operations/{BATCH}": "1 succeeded",
        f"task-queues/{QUEUE}": IDENTITY,
        "activities": "charge-alone",
        f"{activity}/details": "visa was charged",
        f"{activity}/workers": IDENTITY,
        f"{activity}/search-attributes": "{}",
        f"{activity}/metadata": "No summary available",
        "activities/start": "Random UUID",
        "workflows/start-workflow": "Random UUID",
        "workers": IDENTITY,
        "archival": "not enabled for archival",
    }
    return {
        "/namespaces": "billing",
        "/namespaces/billing": "Search Attributes",
        "/import/events": "Expected JSON formats",
        **{f"/namespaces/default/{path}": text for path, text in of_namespace.items()},
    }


async def look(page: Page, path: str, text: str) -> None:
    """Navigates by clicking a link, because a page load would restart the whole Web UI."""
    await page.evaluate(
        """(path) => {
          const link = Object.assign(document.createElement("a"), { href: path });
          document.body.append(link);
          link.click();
          link.remove();
        }""",
        path,
    )
    await page.wait_for_url(f"**{path}*", wait_until="commit")
    await expect(page.get_by_text(text).filter(visible=True).first).to_be_visible()
