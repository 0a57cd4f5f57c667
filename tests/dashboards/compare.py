#!/usr/bin/env python3
"""Runs the same workload on Temporal's development server and on Perdure, and compares their metrics.

Exit code 0: what is counted here under a name of Temporal's is counted there as well. 1: differences.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import sys
import urllib.request
from collections import Counter
from datetime import timedelta
from pathlib import Path

from temporalio import activity, workflow
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import PollWorkflowTaskQueueRequest
from temporalio.client import Client, WorkflowFailureError
from temporalio.common import RetryPolicy
from temporalio.exceptions import ActivityError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "sdk" / "python"))

from suite import server  # noqa: E402

QUEUE = "metrics"
# Temporal publishes its metrics once a second.
PATIENCE = 20
SECOND = timedelta(seconds=1)
ONCE = RetryPolicy(maximum_attempts=1)

# Counters that the workload determines exactly. Labels that only Temporal has are left out.
COUNTED = [
    "command",
    "heartbeat_timeout",
    "schedule_to_close_timeout",
    "schedule_to_start_timeout",
    "start_to_close_timeout",
    "workflow_continued_as_new",
    "workflow_failed",
    "workflow_success",
    "workflow_timeout",
]
# An internal request with the same count on both. How often a task is offered depends on the server.
ASKED = "RecordActivityTaskStarted"
# Metrics that both servers must export, with any value.
SHOWN = ["service_requests", "service_latency_bucket", "persistence_requests", "state_transition_count_bucket"]


@activity.defn
async def works() -> None:
    pass


@activity.defn
async def fails() -> None:
    raise RuntimeError("as it should")


@activity.defn
async def hangs() -> None:
    await asyncio.sleep(PATIENCE)


@workflow.defn
class Child:
    @workflow.run
    async def run(self, again: bool) -> None:
        if again:
            workflow.continue_as_new(False)


@workflow.defn
class Everything:
    @workflow.run
    async def run(self) -> None:
        await workflow.execute_activity(works, start_to_close_timeout=SECOND * 30)
        await workflow.execute_local_activity(works, start_to_close_timeout=SECOND * 30)
        await workflow.sleep(0.1)
        await workflow.execute_child_workflow(Child.run, True, id=f"{workflow.info().workflow_id}-child")
        workflow.upsert_memo({"a": 1})
        hour = SECOND * 3600
        late = [
            workflow.execute_activity(hangs, start_to_close_timeout=SECOND, retry_policy=ONCE),
            workflow.execute_activity(hangs, start_to_close_timeout=hour, heartbeat_timeout=SECOND, retry_policy=ONCE),
            workflow.execute_activity(works, schedule_to_start_timeout=SECOND, start_to_close_timeout=hour, task_queue="nobody"),
            workflow.execute_activity(works, schedule_to_close_timeout=SECOND, task_queue="nobody"),
            workflow.execute_activity(hangs, schedule_to_close_timeout=SECOND),
        ]
        for outcome in await asyncio.gather(*late, return_exceptions=True):
            assert isinstance(outcome, ActivityError), outcome
        await workflow.execute_activity(fails, start_to_close_timeout=hour, retry_policy=ONCE)


async def work(client: Client) -> None:
    """Everything that is compared, once."""
    worker = Worker(
        client,
        task_queue=QUEUE,
        workflows=[Everything, Child],
        activities=[works, fails, hangs],
        workflow_runner=UnsandboxedWorkflowRunner(),
        graceful_shutdown_timeout=timedelta(),
        # Eager activities bypass task queues.
        disable_eager_activity_execution=True,
    )
    async with worker:
        with contextlib.suppress(WorkflowFailureError):
            await client.execute_workflow(Everything.run, id="everything", task_queue=QUEUE)
    # A workflow task that its worker never answers, until the run is over too.
    run = client.execute_workflow(
        "Never", id="never", task_queue="silent", task_timeout=SECOND, run_timeout=SECOND * 2.5
    )
    running = asyncio.create_task(run)
    poll = PollWorkflowTaskQueueRequest(namespace=client.namespace, task_queue=TaskQueue(name="silent"), identity="silent")
    await client.workflow_service.poll_workflow_task_queue(poll)
    with contextlib.suppress(WorkflowFailureError):
        await running


def samples(page: str) -> dict[str, dict[frozenset[tuple[str, str]], float]]:
    """By name and labels."""
    found: dict[str, dict[frozenset[tuple[str, str]], float]] = {}
    for name, labels, value in re.findall(r"^(\w+)\{(.*)\} (\S+)$", page, re.MULTILINE):
        pairs = frozenset(re.findall(r'(\w+)="((?:[^"\\]|\\.)*)"', labels))
        found.setdefault(name, {})[pairs] = float(value)
    return found


def counts(shown: dict, keys: dict[str, set[str]]) -> dict[str, Counter]:
    """What is compared, by name and those labels that ours has."""
    compared = {}
    for name in [*COUNTED, "service_requests"]:
        compared[name] = Counter()
        for labels, value in shown.get(name, {}).items():
            values = dict(labels)
            if name == "service_requests" and values["operation"] != ASKED:
                continue
            if values.get("namespace") != "default":  # Temporal has workflows of its own.
                continue
            key = ", ".join(f"{label}={text}" for label, text in sorted(values.items()) if label in keys.get(name, ()))
            compared[name][key] += value
    return compared


async def metrics(binary: str) -> dict:
    port = server.free_port()
    async with server.server(binary, "--headless", "--metrics-port", str(port)) as client:
        await work(client)

        def read() -> dict:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE) as page:
                return samples(page.read().decode())

        end = asyncio.get_running_loop().time() + PATIENCE
        while True:
            shown = await asyncio.to_thread(read)
            # The last thing that happens. Temporal shows a new counter as 0 first.
            if sum(shown.get("workflow_timeout", {}).values()) > 0 or asyncio.get_running_loop().time() > end:
                return shown
            await asyncio.sleep(0.2)


async def main() -> int:
    theirs, ours = await asyncio.gather(metrics("temporal"), metrics(server.default_binary()))
    keys = {name: {label for labels in found for label, _ in labels} for name, found in ours.items()}
    wrong = [f"{name} is not shown by {who}" for name in SHOWN for who, all in (("Temporal", theirs), ("us", ours)) if name not in all]
    expected, found = counts(theirs, keys), counts(ours, keys)
    for name, of_temporal in expected.items():
        for labels in sorted(of_temporal.keys() | found[name].keys()):
            if of_temporal[labels] != found[name][labels]:
                wrong.append(f"{name}{{{labels}}}: {of_temporal[labels]:g} on Temporal, {found[name][labels]:g} here")
        if not of_temporal:
            wrong.append(f"{name}: Temporal counts nothing, so nothing is compared")
    print("\n".join(wrong) or f"{sum(map(len, expected.values()))} counters are the same")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
