"""Test data: one of each kind of thing that the pages show."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import logging
from datetime import timedelta
from typing import AsyncIterator, Sequence

import temporalio.converter
from google.protobuf.duration_pb2 import Duration
from temporalio import activity, workflow
from temporalio.api.batch.v1 import BatchOperationSignal
from temporalio.api.common.v1 import Payload
from temporalio.api.workflowservice.v1 import RegisterNamespaceRequest, StartBatchOperationRequest
from temporalio.client import (
    Client,
    Schedule,
    ScheduleActionStartWorkflow,
    ScheduleIntervalSpec,
    ScheduleSpec,
    WorkflowFailureError,
)
from temporalio.common import RetryPolicy
from temporalio.converter import PayloadCodec
from temporalio.exceptions import ApplicationError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

QUEUE = "orders"
BATCH = "hurry-all"
SHORT = timedelta(seconds=30)


@activity.defn
async def charge(card: str) -> str:
    if card == "stolen":
        raise ApplicationError("the card was declined", type="Declined")
    return f"{card} was charged"


@workflow.defn
class Receipt:
    @workflow.run
    async def run(self, order: str) -> str:
        return f"receipt of {order}"


@workflow.defn
class Order:
    """Charges a card; an expired one fails it, and a stolen one is tried again after an hour."""

    @workflow.run
    async def run(self, card: str) -> str:
        await workflow.sleep(0.01)
        if card == "expired":
            raise ApplicationError("the card has expired", type="Expired")
        hourly = RetryPolicy(initial_interval=timedelta(hours=1))
        charged = await workflow.execute_activity(
            charge, card, start_to_close_timeout=SHORT, retry_policy=hourly
        )
        child = f"{workflow.info().workflow_id}-receipt"
        await workflow.execute_child_workflow(Receipt.run, card, id=child)
        return charged

    @workflow.signal
    def hurry(self) -> None: ...

    @workflow.query
    def card(self) -> str:
        return "a card"

    @workflow.update
    async def rename(self, name: str) -> str:
        return name


@workflow.defn(name="Parcel")
class LostParcel:
    @workflow.run
    async def run(self) -> str:
        return "lost"


@workflow.defn(name="Parcel")
class Parcel:
    @workflow.run
    async def run(self) -> str:
        return "delivered"


class Backwards(PayloadCodec):
    """A codec that reverses the bytes, standing in for encryption."""

    async def encode(self, payloads: Sequence[Payload]) -> list[Payload]:
        encoding = {"encoding": b"binary/backwards"}
        return [Payload(metadata=encoding, data=it.SerializeToString()[::-1]) for it in payloads]

    async def decode(self, payloads: Sequence[Payload]) -> list[Payload]:
        return [Payload.FromString(it.data[::-1]) for it in payloads]


def worker(client: Client, build: str, parcel: type) -> Worker:
    return Worker(
        client,
        task_queue=QUEUE,
        workflows=[Order, Receipt, parcel],
        activities=[charge],
        build_id=build,
        # The sandbox takes longer to import all this than all of it takes to run.
        workflow_runner=UnsandboxedWorkflowRunner(),
    )


async def declined(client: Client, workflow_id: str) -> None:
    """Waits for the first failure of its activity."""
    handle = client.get_workflow_handle(workflow_id)
    while True:
        described = await handle.describe()
        if any(pending.attempt > 1 for pending in described.raw_description.pending_activities):
            return
        await asyncio.sleep(0.02)


@contextlib.asynccontextmanager
async def world(client: Client) -> AsyncIterator[None]:
    """Creates the test data, and runs a worker until the context exits."""
    # The failures are intentional, so do not log them.
    logging.getLogger("temporalio").setLevel(logging.CRITICAL)
    async with worker(client, "bad", LostParcel):
        for number in (1, 2):
            await client.execute_workflow("Parcel", id=f"parcel-{number}", task_queue=QUEUE)
    async with worker(client, "good", Parcel):
        for number, card in enumerate(["visa", "expired"], 1):
            with contextlib.suppress(WorkflowFailureError):
                await client.execute_workflow(Order.run, card, id=f"order-{number}", task_queue=QUEUE)
        order = await client.start_workflow(Order.run, "stolen", id="order-7", task_queue=QUEUE)
        await order.signal(Order.hurry)
        await order.execute_update(Order.rename, "seven")
        await declined(client, "order-7")

        starts = ScheduleActionStartWorkflow(Receipt.run, "day", id="daily", task_queue=QUEUE)
        daily = ScheduleSpec(intervals=[ScheduleIntervalSpec(every=timedelta(days=1))])
        schedule = await client.create_schedule("daily", Schedule(action=starts, spec=daily))
        await schedule.trigger()
        await client.execute_activity(
            charge, "visa", id="charge-alone", task_queue=QUEUE, start_to_close_timeout=SHORT
        )
        batch = StartBatchOperationRequest(
            namespace=client.namespace,
            job_id=BATCH,
            reason="the shop closes",
            visibility_query="WorkflowType = 'Order' AND ExecutionStatus = 'Running'",
            signal_operation=BatchOperationSignal(signal="hurry"),
        )
        await client.workflow_service.start_batch_operation(batch)
        billing = RegisterNamespaceRequest(
            namespace="billing", workflow_execution_retention_period=Duration(seconds=86400)
        )
        await client.workflow_service.register_namespace(billing)

        config = client.config()
        converter = dataclasses.replace(
            temporalio.converter.DataConverter.default, payload_codec=Backwards()
        )
        config["data_converter"] = converter
        await Client(**config).start_workflow("Secret", "the word", id="secret", task_queue="nobody")
        yield
