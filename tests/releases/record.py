"""Records what a release stores and hands out, into fixtures/RELEASE. See README.md."""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import gzip
import json
import tempfile
import time
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from temporalio.api.enums.v1 import IndexedValueType
from temporalio.api.operatorservice.v1 import AddSearchAttributesRequest
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleSpec,
    WorkflowFailureError,
    WorkflowHandle,
)
from temporalio.common import (
    Priority,
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
)
from temporalio.service import RPCError

from node import ARCHIVE_URI, Json, call, configure, node, perdure, until
from stores import SETUPS, stores
from workflows import BACKLOG, DELAY, HELD, LONG, QUEUE, Order, worker

# Longer than an index key, so that SQL stores keep a digest of it.
LONG_KEYWORD = "é" + "k" * 1950
ATTRIBUTES: list[tuple[SearchAttributeKey[Any], Any, str]] = [
    (SearchAttributeKey.for_keyword("Customer"), LONG_KEYWORD, f"= '{LONG_KEYWORD}'"),
    (SearchAttributeKey.for_text("Remark"), "leave at the door", "= 'door'"),
    (SearchAttributeKey.for_int("Items"), 3, "> 2"),
    (SearchAttributeKey.for_float("Amount"), 9.5, "< 10"),
    (SearchAttributeKey.for_bool("Express"), True, "= true"),
    (
        SearchAttributeKey.for_datetime("Due"),
        datetime(2030, 1, 1, tzinfo=UTC),
        "> '2029-01-01T00:00:00Z'",
    ),
    (SearchAttributeKey.for_keyword_list("Tags"), ["red", "large"], "= 'red'"),
]
BATCH_SIZE = 8
CLOSED = ("completed", "failed", "terminated", "continued")


class Recording:
    """Makes the state, and notes what a later release has to answer about it."""

    def __init__(self, client: Client) -> None:
        self.client = client
        # Calls with their responses.
        self.reads: list[Json] = []
        # What each workflow returns in the end.
        self.results: dict[str, list[str]] = {}
        self.tokens: dict[str, str] = {}

    async def start(
        self, name: str, steps: list[str], queue: str = QUEUE, **options: Any
    ) -> WorkflowHandle[Order, list[str]]:
        return await self.client.start_workflow(
            Order.run, steps, id=name, task_queue=queue, **options
        )

    async def read(self, rpc: str, request: Json, token: str = "nextPageToken") -> None:
        """Notes every page of a response. Later pages are asked for with this release's tokens."""
        while True:
            response = await call(self.client, rpc, request)
            following = response.pop(token, None)
            self.reads.append({"rpc": rpc, "request": request, "response": response})
            if not following:
                return
            request = {**request, token: following}

    async def visible(self, rpc: str, query: str, count: int) -> None:
        async def counted() -> bool:
            return int((await call(self.client, rpc, {"query": query})).get("count", 0)) == count

        await until(f"{count} match {query}", counted)

    async def has_event(self, name: str, event_type: str) -> None:
        async def found() -> bool:
            request = {"execution": {"workflowId": name}}
            page = await call(self.client, "GetWorkflowExecutionHistory", request)
            types = [event["eventType"] for event in page["history"]["events"]]
            return f"EVENT_TYPE_{event_type}" in types

        await until(f"{name} has {event_type}", found)

    async def closed_workflows(self) -> None:
        types = {
            key.name: IndexedValueType.ValueType(key.indexed_value_type) for key, _, _ in ATTRIBUTES
        }
        await self.client.operator_service.add_search_attributes(
            AddSearchAttributesRequest(namespace="default", search_attributes=types)
        )
        pairs = [SearchAttributePair(key, value) for key, value, _ in ATTRIBUTES]
        options = {"memo": {"note": "kept"}, "search_attributes": TypedSearchAttributes(pairs)}
        await (await self.start("completed", [f"activity echo {QUEUE}"], **options)).result()
        await (await self.start("continued", ["continue"])).result()
        await (await self.start("terminated", ["signal"])).terminate(reason="not wanted")
        with contextlib.suppress(WorkflowFailureError):
            await (await self.start("failed", ["fail"])).result()
        closed = f"WorkflowId IN {CLOSED} AND ExecutionStatus != 'Running'"
        await self.visible("CountWorkflowExecutions", closed, len(CLOSED) + 1)
        await self.read("ListWorkflowExecutions", {"query": closed, "pageSize": 2})
        for key, _, condition in ATTRIBUTES:
            await self.read("ListWorkflowExecutions", {"query": f"{key.name} {condition}"})
            assert len(self.reads[-1]["response"]["executions"]) == 1, key.name
        for name in CLOSED:
            execution = {"execution": {"workflowId": name}}
            await self.read("DescribeWorkflowExecution", execution)
            for rpc in ("GetWorkflowExecutionHistory", "GetWorkflowExecutionHistoryReverse"):
                await self.read(rpc, {**execution, "maximumPageSize": 4})

    async def archived_workflows(self) -> None:
        namespace: Json = {"namespace": "archived"}
        archival: Json = {"workflowExecutionRetentionPeriod": "1s"}
        for kind in ("history", "visibility"):
            archival[f"{kind}ArchivalState"] = "ARCHIVAL_STATE_ENABLED"
            archival[f"{kind}ArchivalUri"] = ARCHIVE_URI
        await call(self.client, "RegisterNamespace", namespace | archival)
        client = Client(**{**self.client.config(), "namespace": "archived"})  # type: ignore[arg-type]
        runs = []
        async with worker(client, QUEUE):
            for name in ("order/1", "order 2", "bestellung-ü"):
                steps = [f"activity echo {QUEUE}"]
                handle = await client.start_workflow(Order.run, steps, id=name, task_queue=QUEUE)
                await handle.result()
                runs.append({"execution": {"workflowId": name, "runId": handle.result_run_id}})

        async def deleted(run: Json) -> bool:
            try:
                await call(client, "DescribeWorkflowExecution", run)
            except RPCError:
                return True
            return False

        for run in runs:
            await until("the run is archived and deleted", partial(deleted, run))
            await self.read("GetWorkflowExecutionHistory", namespace | run | {"maximumPageSize": 4})
        query = {"query": "WorkflowType = 'Order'", "pageSize": 2}
        await self.read("ListArchivedWorkflowExecutions", namespace | query)

    async def open_workflows(self) -> None:
        waiting = await self.start("waiting", ["signal"])
        await waiting.execute_update(Order.note, "noted", id="note")
        await self.start("parent", ["child"])
        await self.has_event("parent", "CHILD_WORKFLOW_EXECUTION_STARTED")
        self.results |= {"waiting": ["noted"], "parent": []}
        for number in range(4):
            priority = Priority(priority_key=1 + number % 2, fairness_key=f"tenant-{number % 3}")
            await self.start(f"workflow-backlog-{number}", [], BACKLOG, priority=priority)
            name = f"activity-backlog-{number}"
            await self.start(name, [f"activity echo {BACKLOG}"], priority=priority)
            await self.has_event(name, "ACTIVITY_TASK_SCHEDULED")
            self.results |= {f"workflow-backlog-{number}": [], name: ["echo"]}
        queue = {"taskQueueType": "TASK_QUEUE_TYPE_ACTIVITY"}
        limit = {"updateQueueRateLimit": {"rateLimit": {"requestsPerSecond": 50}}}
        await call(self.client, "UpdateTaskQueueConfig", {"taskQueue": BACKLOG} | queue | limit)

        await self.start("activity-token", [f"activity echo {HELD}"])
        await self.hold("activity", "PollActivityTaskQueue")
        self.results["activity-token"] = ["by token"]

    async def hold(self, name: str, poll: str) -> None:
        task = await call(self.client, poll, {"taskQueue": {"name": HELD}, "identity": "recorder"})
        self.tokens[name] = task["taskToken"]

    async def standalone_activities(self) -> None:
        for name, queue in (
            ("done-1", QUEUE),
            ("done-2", QUEUE),
            ("queued", BACKLOG),
            ("held", HELD),
        ):
            handle = await self.client.start_activity(
                "echo", name, id=name, task_queue=queue, start_to_close_timeout=LONG
            )
            if queue == QUEUE:
                await handle.result()
        await self.hold("standalone_activity", "PollActivityTaskQueue")
        done = "ExecutionStatus = 'Completed' AND ActivityId STARTS_WITH 'done'"
        await self.visible("CountActivityExecutions", done, 2)
        await self.read("ListActivityExecutions", {"query": done, "pageSize": 1})
        await self.read(
            "DescribeActivityExecution", {"activityId": "done-1", "includeOutcome": True}
        )

    async def schedules(self) -> None:
        for name in ("ticking", "paused", "unpaused"):
            action = ScheduleActionStartWorkflow(Order.run, [], id=name, task_queue=QUEUE)
            every = DELAY if name == "ticking" else timedelta(seconds=1)
            spec = ScheduleSpec(intervals=[ScheduleIntervalSpec(every=every)])
            handle = await self.client.create_schedule(name, Schedule(action, spec))
            if name != "ticking":
                await handle.pause()
        # Not a wait for luck: the pause has to outlast the interval.
        await asyncio.sleep(3)
        await self.client.get_schedule_handle("unpaused").unpause()
        await self.visible("CountSchedules", "", 3)
        first = await call(self.client, "ListSchedules", {"maximumPageSize": 2})
        self.tokens["schedules"] = first["nextPageToken"]

    async def work_in_flight(self) -> None:
        """What must not end before the node stops."""
        for number in range(BATCH_SIZE):
            await self.start(f"batched-{number}", ["signal"])
            self.results[f"batched-{number}"] = []
        batched = "WorkflowId STARTS_WITH 'batched-'"
        await self.visible("CountWorkflowExecutions", batched, BATCH_SIZE)
        await self.start("sleeping", ["timer"])
        await self.start("retrying", [f"activity fails_once {QUEUE}"])
        await self.has_event("sleeping", "TIMER_STARTED")

        async def in_backoff() -> bool:
            request = {"execution": {"workflowId": "retrying"}}
            described = await call(self.client, "DescribeWorkflowExecution", request)
            return any("lastFailure" in one for one in described.get("pendingActivities", []))

        await until("the activity waits for its retry", in_backoff)
        await self.start("workflow-token", [], HELD, task_timeout=timedelta(minutes=2))
        await self.hold("workflow", "PollWorkflowTaskQueue")
        self.results |= {"sleeping": [], "retrying": ["fails_once"], "workflow-token": ["by token"]}
        batch = {"jobId": "release", "reason": "fixture", "maxOperationsPerSecond": 1}
        signal = {"visibilityQuery": batched, "signalOperation": {"signal": "release"}}
        await call(self.client, "StartBatchOperation", batch | signal)

        async def under_way() -> bool:
            described = await call(self.client, "DescribeBatchOperation", {"jobId": "release"})
            return 0 < int(described.get("completeOperationCount", 0)) < BATCH_SIZE

        await until("the batch is partly done", under_way)

    async def open_histories(self) -> dict[str, list[Json]]:
        histories = {}
        for name in self.results:
            request = {"execution": {"workflowId": name}}
            page = await call(self.client, "GetWorkflowExecutionHistory", request)
            histories[name] = page["history"]["events"]
        return histories


async def record(setup: str, folder: Path) -> Json:
    with stores(setup, folder) as empty:
        config = configure(folder, empty)
        perdure("db", "create", "--config-file", str(config))
        async with node(config, {}) as client:
            recording = Recording(client)
            async with worker(client, QUEUE):
                await recording.closed_workflows()
                await recording.archived_workflows()
                await recording.open_workflows()
                await recording.standalone_activities()
                await recording.schedules()
                await recording.work_in_flight()
            histories = await recording.open_histories()
        archive = [file for file in sorted((folder / "archive").rglob("*")) if file.is_file()]
        return {
            "recorded_at": time.time(),
            "stores": [store.dump() for store in empty],
            "archive": {str(file.relative_to(folder)): file.read_text() for file in archive},
            "reads": recording.reads,
            "histories": histories,
            "results": recording.results,
            "tokens": recording.tokens,
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="the commit that PERDURE_BIN was built from")
    parser.add_argument("setups", nargs="*", default=SETUPS, help=", ".join(SETUPS))
    arguments = parser.parse_args()
    target = Path(__file__).with_name("fixtures") / arguments.release
    target.mkdir(parents=True, exist_ok=True)
    for setup in arguments.setups:
        with tempfile.TemporaryDirectory() as folder:
            fixture = json.dumps(asyncio.run(record(setup, Path(folder))), indent=1)
        file = target / f"{setup}.json.gz"
        file.write_bytes(gzip.compress(fixture.encode(), mtime=0))
        print(f"{file}: {file.stat().st_size} bytes")


if __name__ == "__main__":
    main()
