#!/usr/bin/env python3
"""Web pages over this server, used by a browser: `main.py [console] [web-ui]`. See run.sh.

Exit code 0: every task succeeded, every page showed the expected text, no request failed, and no script failed.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import sys
import time
from pathlib import Path
from typing import Awaitable

from playwright.async_api import Error, Page, Response, async_playwright, expect
from temporalio.client import Client

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests" / "sdk" / "python"))

import console  # noqa: E402
from suite.server import free_port, server  # noqa: E402
from web_ui import look, pages, web_ui  # noqa: E402
from world import world  # noqa: E402

# If set, a screenshot of each page is saved in this folder.
PICTURES = os.environ.get("PICTURES")
SECONDS = 30
# Keep the browser from making background network requests.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"]


async def used(page: Page, name: str, use: Awaitable[None]) -> list[str]:
    """Returns the HTTP errors, script errors and failed assertions seen while `use` runs."""
    troubles: list[str] = []

    def answered(response: Response) -> None:
        if response.status >= 400:
            troubles.append(f"{response.status} {response.request.method} {response.url}")

    def failed(error: Error) -> None:
        troubles.append(f"script: {error}")

    page.on("response", answered)
    page.on("pageerror", failed)
    try:
        await use
    except (AssertionError, Error) as error:
        troubles.append(str(error).partition("Call log")[0].strip())
    page.remove_listener("response", answered)
    page.remove_listener("pageerror", failed)
    if PICTURES:
        file = re.sub("[^a-z0-9]+", "-", name.lower()).strip("-")
        await page.screenshot(path=Path(PICTURES, f"{file}.png"))
    return [f"{name}: {trouble}" for trouble in troubles]


async def use_console(page: Page, client: Client, address: str) -> list[str]:
    troubles = []
    for task in console.TASKS:
        await page.goto(address)
        troubles += await used(page, task.__name__, task(page, client))
    return troubles


async def use_web_ui(page: Page, client: Client) -> list[str]:
    troubles = []
    async with web_ui(client.service_client.config.target_host) as address:
        await page.goto(address)
        await expect(page.get_by_role("link", name="order-7").first).to_be_visible()
        for path, text in (await pages(client)).items():
            troubles += await used(page, path, look(page, path, text))
    return troubles


async def main(parts: list[str]) -> int:
    expect.set_options(timeout=SECONDS * 1000)
    port, troubles = free_port(), []
    perdure = server(os.environ["PERDURE_BIN"], "--ui-port", str(port))
    async with perdure as client, world(client), async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=shutil.which("chromium"), args=QUIET)
        for name in parts:
            began = time.monotonic()
            # Without a GPU, animations are rendered in software.
            page = await browser.new_page(reduced_motion="reduce")
            if name == "console":
                found = await use_console(page, client, f"http://127.0.0.1:{port}")
            else:
                found = await use_web_ui(page, client)
            await page.close()
            print(f"{name}: {len(found)} troubles, {time.monotonic() - began:.0f} s", *found, sep="\n  ", flush=True)
            troubles += found
        await browser.close()
    return 1 if troubles else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main(sys.argv[1:] or ["console", "web-ui"])))
