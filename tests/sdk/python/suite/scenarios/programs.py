"""The same workflows with other SDKs: a worker of each language carries out what it is given.

A program is a list of steps; ../../../go/program.go says what there is. Each scenario here is one
of every language.
"""

from __future__ import annotations

import functools
from typing import Any, Awaitable, Callable

from temporalio.client import WorkflowFailureError, WorkflowHandle, WorkflowUpdateFailedError
from temporalio.common import Priority

from .. import elsewhere
from ..env import Env
from ..registry import scenario

# A task queue without workers: what is sent there stays unstarted.
NOBODY = "nobody"
HOUR = 3600
Step = dict[str, Any]


def step(do: str, as_: str = "", **fields: Any) -> Step:
    return {"do": do, "as": as_, **fields}


def activity(name: str, arg: Any = None, as_: str = "a", **fields: Any) -> Step:
    return step("activity", as_, name=name, arg=arg, **fields)


def call(name: str, arg: Any = None, **fields: Any) -> list[Step]:
    """An activity, and its result."""
    return [activity(name, arg, **fields), AWAIT]


AWAIT = step("await", "a")
CANCEL = step("cancel", "a")
RECEIVE = step("receive")


class Programs:
    """Starts programs on the worker of one language."""

    def __init__(self, env: Env, language: str) -> None:
        self.env = env
        self.language = language

    async def start(self, steps: list[Step], **options: Any) -> WorkflowHandle:
        return await self.env.start("Program", steps, task_queue=self.language, **options)

    async def go_on(self, handle: WorkflowHandle, value: Any, tasks: int) -> None:
        """Signals a workflow once it has nothing left to do in its `tasks`th workflow task."""
        await self.env.idle(handle, tasks)
        await handle.signal("go on", value)

    async def child(self, parent: WorkflowHandle, name: str) -> WorkflowHandle:
        """A child that was started, once its first workflow task is done: what comes earlier would join that one."""
        child = self.env.client.get_workflow_handle(f"{parent.id}.{name}")
        await self.env.idle(child)
        return child

    async def told(self, handle: WorkflowHandle) -> Any:
        """What the workflow returns. It must return the same when its history is replayed."""
        result = await handle.result()
        replay = await self.env.client.execute_workflow(
            "Program", call("Replay", handle.id, attempts=1),
            id=f"{handle.id}.replay", task_queue=self.language,
        )  # fmt: skip
        assert replay == ["the same"], replay
        return result


def program(function: Callable[[Programs], Awaitable[None]]) -> None:
    """Registers a scenario for each language."""
    for language in elsewhere.LANGUAGES:

        async def run(env: Env, language: str = language) -> None:
            await function(Programs(env, language))

        functools.update_wrapper(run, function)
        run.__name__ = f"{language}_{function.__name__}"
        scenario(run, language)


@program
async def calls(programs: Programs) -> None:
    steps = [
        *call("Echo", {"k": [1, None]}),
        *call("FailUntil", 3),
        *call("FailUntil", 9, attempts=2),
        step("local activity", "a", name="Echo", arg="here"), AWAIT,
        step("local activity", "a", name="FailUntil", arg=2), AWAIT,
        step("version", name="change"),
        step("timer", "a", seconds=0.05), AWAIT,
    ]  # fmt: skip
    told = await programs.told(await programs.start(steps))
    assert told == [{"k": [1, None]}, 2, "failed: attempt 2", "here", None, 1, None], told


@program
async def cancelled_before_it_started(programs: Programs) -> None:
    """Ids of what comes after the cancellation, in the same workflow task, rest on event ids."""
    steps = [
        activity("Echo", queue=NOBODY),
        activity("Echo", as_="b", queue=NOBODY),
        step("timer", "t", seconds=HOUR),
        RECEIVE,
        CANCEL, step("cancel", "b"), step("cancel", "t"),
        activity("Echo", as_="c", queue=NOBODY),
        step("timer", "u", seconds=HOUR),
        AWAIT, step("await", "b"), step("await", "t"),
        RECEIVE,
        step("cancel", "c"), step("cancel", "u"),
        step("await", "c"), step("await", "u"),
    ]  # fmt: skip
    handle = await programs.start(steps)
    await programs.go_on(handle, 1, tasks=1)
    await programs.go_on(handle, 2, tasks=3)
    told = await programs.told(handle)
    assert told == [1, *["cancelled"] * 3, 2, *["cancelled"] * 2], told


@program
async def cancelled_while_it_runs(programs: Programs) -> None:
    steps = [activity("Beat", seconds=10, waits_long=True), RECEIVE, CANCEL, AWAIT]
    handle = await programs.start(steps)

    async def beats() -> bool:
        described = await programs.env.describe(handle)
        return any(
            pending.HasField("heartbeat_details") for pending in described.pending_activities
        )

    await programs.env.until("a heartbeat", beats)
    await programs.go_on(handle, 1, tasks=1)
    assert await programs.told(handle) == [1, "cancelled"]


@program
async def cancelled_from_outside(programs: Programs) -> None:
    handle = await programs.start([activity("Echo", queue=NOBODY), AWAIT])
    await programs.env.idle(handle)
    await handle.cancel()
    await programs.env.failure("the end", handle.result())


@program
async def a_local_activity_outlasts_its_task(programs: Programs) -> None:
    steps = [step("local activity", "a", name="Outlast", arg=1), AWAIT, *call("Echo", "after")]
    # The SDK renews the task after 80% of its timeout. The rest must cover a busy machine's delays.
    told = await programs.told(await programs.start(steps))
    assert told == ["outlasted", "after"], told


@program
async def children(programs: Programs) -> None:
    """They end one after another, each when the parent has nothing else to do."""
    inherits, fails = [RECEIVE, step("priority")], [RECEIVE, step("fail", name="no")]
    lasts = [step("timer", "a", seconds=HOUR), AWAIT, RECEIVE]
    steps = [
        step("child", "a", steps=inherits), AWAIT,
        step("child", "a2", steps=fails), step("await", "a2"),
        step("child", "a3", steps=lasts, priority=4), RECEIVE,
        step("cancel", "a3"), step("await", "a3"),
    ]  # fmt: skip
    handle = await programs.start(steps, priority=Priority(priority_key=2))
    await programs.env.idle(handle, 2)
    await (await programs.child(handle, "a")).signal("go on", 1)
    await programs.env.idle(handle, 4)
    await (await programs.child(handle, "a2")).signal("go on", 1)
    await programs.env.idle(handle, 6)
    cancelled = await programs.child(handle, "a3")
    await handle.signal("go on", 1)
    await programs.env.idle(handle, 8)
    await programs.env.idle(cancelled, 2)
    await cancelled.signal("go on", 1)
    told = await programs.told(handle)
    assert told == [[1, 2], "failed: no", 1, "cancelled"], told


@program
async def queries_of_a_cached_workflow(programs: Programs) -> None:
    handle = await programs.start([RECEIVE, RECEIVE])
    await programs.env.idle(handle)
    assert await handle.query("told") == []
    await programs.go_on(handle, "one", tasks=1)
    await programs.env.idle(handle, 2)
    assert [await handle.query("told") for _ in range(3)] == [["one"]] * 3
    await programs.go_on(handle, "two", tasks=2)
    assert await programs.told(handle) == ["one", "two"]
    assert await handle.query("told") == ["one", "two"]


@program
async def updates(programs: Programs) -> None:
    handle = await programs.start([RECEIVE])
    await programs.env.idle(handle)
    assert await handle.execute_update("run", call("Echo", 1), id="one") == [1]
    refused = handle.execute_update("run", [], id="two")
    assert isinstance(await programs.env.failure("refused", refused), WorkflowUpdateFailedError)
    cancels = [
        activity("Echo", queue=NOBODY),
        CANCEL,
        activity("Echo", as_="b", queue=NOBODY),
        AWAIT,
    ]
    assert await handle.execute_update("run", cancels, id="three") == ["cancelled"]
    await handle.signal("go on", 4)
    assert await programs.told(handle) == [4]


@program
async def continues_as_new(programs: Programs) -> None:
    rest = [step("timer", "a", seconds=0.05), AWAIT, step("priority")]
    steps = [*call("Echo", 1), step("continue as new", steps=rest)]
    handle = await programs.start(steps, priority=Priority(priority_key=2))
    assert await programs.told(handle) == [None, 2]


@program
async def priorities_of_activities(programs: Programs) -> None:
    steps = [*call("Priority", polled=True), *call("Priority", polled=True, priority=4)]
    handle = await programs.start(steps, priority=Priority(priority_key=2))
    told = await programs.told(handle)
    assert told == [2, 4], told


@program
async def signals_another(programs: Programs) -> None:
    other = await programs.start([RECEIVE], id=programs.env.id("other"))
    await programs.env.idle(other)
    steps = [step("signal", "a", name=other.id, arg="hello"), AWAIT, step("fail", name="done")]
    handle = await programs.start(steps)
    assert await programs.told(other) == ["hello"]
    error = await programs.env.failure("the end", handle.result())
    assert isinstance(error, WorkflowFailureError)
