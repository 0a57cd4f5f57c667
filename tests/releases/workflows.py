"""The workflows in the fixtures. Recorded histories replay against them: add, never change."""

from __future__ import annotations

from datetime import timedelta

from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError
from temporalio.worker import Worker

# Has a worker during the recording.
QUEUE = "orders"
# Has a worker only after the restore.
BACKLOG = "backlog"
# The recorder polls it itself, and keeps the task tokens.
HELD = "held"
# Of timers that are pending when the recording ends, and overdue after the restore.
DELAY = timedelta(seconds=20)
LONG = timedelta(days=1)


@activity.defn
async def echo(text: str) -> str:
    return text


@activity.defn
async def fails_once(text: str) -> str:
    if activity.info().attempt == 1:
        raise ApplicationError("the first attempt fails")
    return text


@workflow.defn(sandboxed=False)
class Order:
    """Takes the given steps, and returns what it saw."""

    def __init__(self) -> None:
        self.seen: list[str] = []
        self.released = False

    @workflow.run
    async def run(self, steps: list[str]) -> list[str]:
        for number, step in enumerate(steps):
            match step.split():
                case ["activity", name, queue]:
                    result = await workflow.execute_activity(
                        name,
                        name,
                        task_queue=queue,
                        start_to_close_timeout=LONG,
                        retry_policy=RetryPolicy(initial_interval=DELAY),
                    )
                    self.seen.append(result)
                case ["timer"]:
                    await workflow.sleep(DELAY)
                case ["signal"]:
                    await workflow.wait_condition(lambda: self.released)
                case ["child"]:
                    child = f"{workflow.info().workflow_id}/child"
                    await workflow.execute_child_workflow(Order.run, ["signal"], id=child)
                case ["continue"]:
                    workflow.continue_as_new(steps[number + 1 :])
                case _:
                    raise ApplicationError(step, non_retryable=True)
        return self.seen

    @workflow.signal
    def release(self) -> None:
        self.released = True

    @workflow.update
    def note(self, text: str) -> int:
        self.seen.append(text)
        return len(self.seen)


def worker(client: Client, queue: str) -> Worker:
    return Worker(client, task_queue=queue, workflows=[Order], activities=[echo, fails_once])
