"""The SDK's time-skipping environment with this server in place of Temporal's test server.

Whatever sleeps for days here ends only because they are skipped. Each test has a server of its own,
whose clock is everybody's.
"""

import asyncio
import contextlib
import os
import shutil
import uuid
from datetime import timedelta

import pytest
from temporalio import activity, workflow
from temporalio.client import WorkflowFailureError
from temporalio.common import (
    RetryPolicy,
    SearchAttributeKey,
    SearchAttributePair,
    TypedSearchAttributes,
)
from temporalio.exceptions import ApplicationError, TimeoutError
from temporalio.testing import WorkflowEnvironment
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

from suite import server

HOUR = timedelta(hours=1)
YEAR = timedelta(days=365)
QUEUE = "time-skipping"
# Several times what any test takes.
LONGEST_SECONDS = 60

pytestmark = [
    pytest.mark.python,
    pytest.mark.skipif(
        "PERDURE_ADDRESS" in os.environ or "temporal" in os.path.basename(server.default_binary()),
        reason="starts perdure itself",
    ),
]


@activity.defn
async def third_time_lucky() -> int:
    attempt = activity.info().attempt
    if attempt < 3:
        raise ApplicationError("not yet")
    return attempt


@activity.defn
async def work() -> str:
    await asyncio.sleep(0.2)
    return "worked"


@workflow.defn
class Sleeper:
    @workflow.run
    async def run(self, days: int) -> str:
        await workflow.sleep(timedelta(days=days))
        return f"slept {days} days"


@workflow.defn
class Retrying:
    @workflow.run
    async def run(self) -> int:
        return await workflow.execute_activity(
            third_time_lucky,
            start_to_close_timeout=timedelta(minutes=1),
            retry_policy=RetryPolicy(initial_interval=HOUR * 5, backoff_coefficient=2),
        )


@workflow.defn
class Parent:
    @workflow.run
    async def run(self) -> list[str]:
        children = (workflow.execute_child_workflow(Sleeper.run, days) for days in (30, 60))
        return list(await asyncio.gather(*children))


@workflow.defn
class Impatient:
    """A timer beside an activity that takes its time: the activity has to win."""

    @workflow.run
    async def run(self) -> str:
        timer = asyncio.create_task(asyncio.sleep(YEAR.total_seconds()))
        result = await workflow.execute_activity(work, start_to_close_timeout=timedelta(minutes=1))
        assert not timer.done()
        timer.cancel()
        return result


@workflow.defn
class Patient:
    """Waits for a signal, for a week at most."""

    def __init__(self) -> None:
        self.said = ""
        self.reminders = 0

    @workflow.run
    async def run(self) -> str:
        for _ in range(7):
            with contextlib.suppress(asyncio.TimeoutError):
                await workflow.wait_condition(lambda: self.said != "", timeout=timedelta(days=1))
                return self.said
            self.reminders += 1
        return "nobody came"

    @workflow.signal
    def say(self, what: str) -> None:
        self.said = what

    @workflow.query
    def reminded(self) -> int:
        return self.reminders


@workflow.defn
class Endless:
    @workflow.run
    async def run(self) -> None:
        await workflow.wait_condition(lambda: False)


@workflow.defn
class Reminding:
    @workflow.run
    async def run(self) -> int:
        slow = workflow.start_activity("slow", start_to_close_timeout=HOUR * 72)
        reminders = 0
        while not (await workflow.wait([slow], timeout=20 * 3600))[0]:
            reminders += 1
        await slow
        return reminders


def skipping(test):
    """Runs a test with an environment and its worker."""

    async def run():
        binary = shutil.which(server.default_binary())
        assert binary, "no server to test"
        environment = WorkflowEnvironment.start_time_skipping(
            test_server_existing_path=binary, runtime=server.runtime()
        )
        async with await environment as env:

            @activity.defn
            async def slow() -> None:
                await env.sleep(HOUR * 48)

            worker = Worker(
                env.client,
                task_queue=QUEUE,
                workflows=[Sleeper, Retrying, Parent, Impatient, Patient, Endless, Reminding],
                activities=[third_time_lucky, work, slow],
                workflow_runner=UnsandboxedWorkflowRunner(),
            )
            async with worker:
                await test(env)

    def wrapped():
        asyncio.run(asyncio.wait_for(run(), LONGEST_SECONDS))

    wrapped.__name__ = test.__name__
    return wrapped


def start(env, run, *args, **options):
    return env.client.start_workflow(
        run, args=args, id=str(uuid.uuid4()), task_queue=QUEUE, **options
    )


async def passed(env, since):
    return await env.get_current_time() - since


@skipping
async def test_a_year_of_sleep(env):
    began = await env.get_current_time()
    handle = await start(env, Sleeper.run, 365)
    assert await passed(env, began) < HOUR
    assert await handle.result() == "slept 365 days"
    assert YEAR <= await passed(env, began) < YEAR + HOUR


@skipping
async def test_hours_between_tries(env):
    began = await env.get_current_time()
    assert await (await start(env, Retrying.run)).result() == 3
    assert HOUR * 15 <= await passed(env, began) < HOUR * 16


@skipping
async def test_children_sleep_side_by_side(env):
    began = await env.get_current_time()
    assert await (await start(env, Parent.run)).result() == ["slept 30 days", "slept 60 days"]
    assert timedelta(days=60) <= await passed(env, began) < timedelta(days=61)


@skipping
async def test_a_running_activity_holds_the_clock_and_a_cancelled_timer_does_not_move_it(env):
    began = await env.get_current_time()
    assert await (await start(env, Impatient.run)).result() == "worked"
    # The next one finds no timer that is left.
    assert await (await start(env, Sleeper.run, 1)).result() == "slept 1 days"
    assert await passed(env, began) < timedelta(days=2)


@skipping
async def test_a_signal_after_days(env):
    handle = await start(env, Patient.run)
    await env.sleep(timedelta(days=2, hours=12))
    assert await handle.query(Patient.reminded) == 2
    await handle.signal(Patient.say, "here I am")
    assert await handle.result() == "here I am"
    assert await (await start(env, Patient.run)).result() == "nobody came"


@skipping
async def test_skipping_can_be_disabled(env):
    began = await env.get_current_time()
    with env.auto_time_skipping_disabled():
        sleeper = await start(env, Sleeper.run, 1)
        waits = asyncio.create_task(sleeper.result())
        assert await (await start(env, Impatient.run)).result() == "worked"
        assert not waits.done() and await passed(env, began) < HOUR
        waits.cancel()
    assert await sleeper.result() == "slept 1 days"


@skipping
async def test_timeouts_of_workflows_are_skipped_to(env):
    for timeout in ({"execution_timeout": YEAR}, {"run_timeout": YEAR}):
        began = await env.get_current_time()
        with pytest.raises(WorkflowFailureError) as failed:
            await (await start(env, Endless.run, **timeout)).result()
        assert isinstance(failed.value.cause, TimeoutError)
        assert YEAR <= await passed(env, began) < YEAR + HOUR


@skipping
async def test_workflows_side_by_side_end_in_the_order_of_their_clock(env):
    began = await env.get_current_time()
    days = [50, 10, 40, 20, 30]
    handles = [await start(env, Sleeper.run, count) for count in days]
    await handles[0].result()
    closed = [(await handle.describe()).close_time for handle in handles]
    for count, at in zip(days, closed, strict=True):
        assert timedelta(days=count) <= at - began < timedelta(days=count, hours=1)


@skipping
async def test_a_mock_activity_sleeps_for_days(env):
    assert await (await start(env, Reminding.run)).result() == 2


@skipping
async def test_a_workflow_that_nobody_signals_times_out_once_somebody_waits_for_it(env):
    began = await env.get_current_time()
    key = SearchAttributeKey.for_keyword("CustomKeywordField")
    attributes = TypedSearchAttributes([SearchAttributePair(key, "endless")])
    endless = await start(env, Endless.run, search_attributes=attributes)
    await (await start(env, Sleeper.run, 1)).result()
    assert await passed(env, began) < HOUR * 25
    with pytest.raises(WorkflowFailureError) as failed:
        await endless.result()
    assert isinstance(failed.value.cause, TimeoutError)
    assert YEAR * 10 <= await passed(env, began) < YEAR * 10 + HOUR
