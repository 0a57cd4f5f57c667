"""The checkout opens what each release stored, answers as it did, and finishes its work."""

import asyncio
import base64
import gzip
import json
import time
from pathlib import Path

import pytest

from node import PATIENCE_SECONDS, call, configure, node, perdure, shifted_clock, until
from stores import Unavailable, stores
from workflows import BACKLOG, QUEUE, worker

FIXTURES = sorted(Path(__file__).with_name("fixtures").glob("*/*.json.gz"))
assert FIXTURES
# Timers are overdue by then, and so is a lost wake-up for `db check`, which allows it a minute. The
# started workflow task has not timed out.
REOPENED_AFTER_SECONDS = 65


def assert_contains(actual, recorded, path):
    """Equal, except that a later release may add fields."""
    if isinstance(recorded, dict):
        for key, value in recorded.items():
            assert key in actual, f"{path}.{key} is missing"
            assert_contains(actual[key], value, f"{path}.{key}")
    elif isinstance(recorded, list):
        assert len(actual) == len(recorded), path
        for index, value in enumerate(recorded):
            assert_contains(actual[index], value, f"{path}[{index}]")
    else:
        assert actual == recorded, path


def payloads(value):
    def encoded(text):
        return base64.b64encode(text.encode()).decode()

    metadata = {"encoding": encoded("json/plain")}
    return {"payloads": [{"metadata": metadata, "data": encoded(json.dumps(value))}]}


async def use_tokens(client, tokens):
    completion = {
        "commandType": "COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION",
        "completeWorkflowExecutionCommandAttributes": {"result": payloads(["by token"])},
    }
    request = {"taskToken": tokens["workflow"], "commands": [completion]}
    await call(client, "RespondWorkflowTaskCompleted", request)
    for name in ("activity", "standalone_activity"):
        request = {"taskToken": tokens[name]}
        await call(client, "RecordActivityTaskHeartbeat", request)
        await call(
            client, "RespondActivityTaskCompleted", request | {"result": payloads("by token")}
        )
    request = {"maximumPageSize": 2, "nextPageToken": tokens["schedules"]}
    assert len((await call(client, "ListSchedules", request))["schedules"]) == 1


async def compare_reads(client, fixture):
    for read in fixture["reads"]:
        response = await call(client, read["rpc"], read["request"])
        assert_contains(response, read["response"], read["rpc"])
    queue = {"taskQueue": {"name": BACKLOG}, "taskQueueType": "TASK_QUEUE_TYPE_ACTIVITY"}
    described = await call(client, "DescribeTaskQueue", queue | {"reportConfig": True})
    assert described["config"]["queueRateLimit"]["rateLimit"] == {"requestsPerSecond": 50}


async def finish_workflows(client, fixture):
    waiting = client.get_workflow_handle("waiting")
    # The update's id is remembered: this gets the first outcome and adds nothing.
    assert await waiting.execute_update("note", "twice", id="note") == 1
    await waiting.signal("release")
    await client.get_workflow_handle("parent/child").signal("release")
    for name, result in fixture["results"].items():
        async with asyncio.timeout(PATIENCE_SECONDS):
            assert await client.get_workflow_handle(name).result() == result, name
        page = await call(
            client, "GetWorkflowExecutionHistory", {"execution": {"workflowId": name}}
        )
        before = fixture["histories"][name]
        assert_contains(page["history"]["events"][: len(before)], before, name)

    async def all_listed_as_completed():
        query = f"WorkflowId IN {tuple(fixture['results'])} AND ExecutionStatus = 'Completed'"
        return (await client.count_workflows(query)).count == len(fixture["results"])

    await until("visibility shows the workflows as completed", all_listed_as_completed)


async def finish_the_rest(client):
    async with asyncio.timeout(PATIENCE_SECONDS):
        assert await client.get_activity_handle("queued").result() == "queued"
        assert await client.get_activity_handle("held").result() == "by token"

    async def batch_ended():
        batch = await call(client, "DescribeBatchOperation", {"jobId": "release"})
        return batch["state"] != "BATCH_OPERATION_STATE_RUNNING" and batch

    batch = await until("the batch has ended", batch_ended)
    assert batch["state"] == "BATCH_OPERATION_STATE_COMPLETED"
    assert batch["completeOperationCount"] == batch["totalOperationCount"]
    assert (await client.get_schedule_handle("paused").describe()).schedule.state.paused


async def takes_an_action(client, name, after):
    async def acted():
        actions = (await client.get_schedule_handle(name).describe()).info.recent_actions
        return any(action.started_at.timestamp() > after for action in actions)

    await until(f"schedule {name} takes an action", acted)


async def repair_stuck_schedule(client, fixture):
    """41bf351 lost the wake-up of a schedule that was unpaused. Nothing else is damaged."""
    check = ("db", "check", "--address", client.service_client.config.target_host)
    lines = perdure(*check, "--repair").splitlines()
    assert all("unpaused" in line for line in lines if line.endswith("; repaired")), lines
    await takes_an_action(client, "unpaused", fixture["recorded_at"])
    perdure(*check)


async def reopen(fixture, config):
    clock = shifted_clock(fixture["recorded_at"] + REOPENED_AFTER_SECONDS - time.time())
    async with node(config, clock) as client:
        await use_tokens(client, fixture["tokens"])
        await compare_reads(client, fixture)
        async with worker(client, QUEUE), worker(client, BACKLOG):
            await finish_workflows(client, fixture)
            await finish_the_rest(client)
            await takes_an_action(client, "ticking", fixture["recorded_at"])
            await repair_stuck_schedule(client, fixture)


@pytest.mark.parametrize("file", FIXTURES, ids=lambda file: f"{file.parent.name}/{file.name}")
def test_release_opens_whole(file, tmp_path):
    fixture = json.loads(gzip.decompress(file.read_bytes()))
    for name, text in fixture["archive"].items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    try:
        with stores(file.name.removesuffix(".json.gz"), tmp_path) as empty:
            for store, dump in zip(empty, fixture["stores"], strict=True):
                store.restore(dump)
            config = configure(tmp_path, empty)
            perdure("db", "migrate", "--config-file", str(config))
            asyncio.run(reopen(fixture, config))
    except Unavailable as reason:
        pytest.skip(str(reason))
