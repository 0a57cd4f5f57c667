"""Calls that nobody makes again, each timed. Made by gRPC itself: SDKs try again whatever fails for the moment."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import time
from typing import Any, AsyncIterator
from uuid import uuid4

import grpc
from google.protobuf.duration_pb2 import Duration
from google.protobuf.message import Message
from temporalio.api.command.v1 import Command, ScheduleActivityTaskCommandAttributes
from temporalio.api.common.v1 import ActivityType, WorkflowExecution, WorkflowType
from temporalio.api.enums.v1 import TaskQueueType
from temporalio.api.namespace.v1 import UpdateNamespaceInfo
from temporalio.api.taskqueue.v1 import TaskQueue
from temporalio.api.workflowservice.v1 import request_response_pb2 as api

SIDE_BY_SIDE = 8
# Far above what any of them should take.
PATIENCE_SECONDS = 20
PAUSE_SECONDS = 0.01
# Long enough for shards to move while tasks are with workers.
WORK_SECONDS = 0.05
QUEUES = 50


class Calls:
    """What became of the calls."""

    def __init__(self, channel: grpc.aio.Channel) -> None:
        self.channel = channel
        self.answered = 0
        self.failed: list[str] = []
        self.slowest = (0.0, "none")
        self.stopping = False

    async def ask(self, name: str, **given: Any) -> Any:
        request: Message = getattr(api, f"{name}Request")(namespace="default", **given)
        call = self.channel.unary_unary(
            f"/temporal.api.workflowservice.v1.WorkflowService/{name}",
            request_serializer=type(request).SerializeToString,
            response_deserializer=getattr(api, f"{name}Response").FromString,
        )
        began, answer = time.monotonic(), None
        try:
            answer = await call(request, timeout=PATIENCE_SECONDS)
            self.answered += 1
        except grpc.aio.AioRpcError as error:
            self.failed.append(f"{name}: {error.code().name}: {error.details()}")
        self.slowest = max(self.slowest, (time.monotonic() - began, name))
        return answer

    async def task(self, name: str, queue: TaskQueue) -> bytes:
        """Polls until there is a task, and works on it for a moment."""
        while not ((task := await self.ask(name, task_queue=queue)) and task.task_token):
            if self.failed:
                return b""
        await asyncio.sleep(WORK_SECONDS)
        return task.task_token

    async def work_as_worker(self) -> None:
        """Workflows of one activity. SDKs swallow what their workers are refused, so these calls are made here too."""
        queue = TaskQueue(name=f"own {uuid4()}")
        activity = ScheduleActivityTaskCommandAttributes(
            activity_id="1", activity_type=ActivityType(name="own"), task_queue=queue, start_to_close_timeout=Duration(seconds=10)
        )
        schedule = Command(command_type="COMMAND_TYPE_SCHEDULE_ACTIVITY_TASK", schedule_activity_task_command_attributes=activity)
        complete = Command(command_type="COMMAND_TYPE_COMPLETE_WORKFLOW_EXECUTION", complete_workflow_execution_command_attributes={})
        while not self.stopping and not self.failed:
            name = f"worked-{uuid4()}"
            await self.ask("StartWorkflowExecution", workflow_id=name, workflow_type=WorkflowType(name="own"), task_queue=queue, request_id=name)
            await self.ask("RespondWorkflowTaskCompleted", task_token=await self.task("PollWorkflowTaskQueue", queue), commands=[schedule])
            await self.ask("RespondActivityTaskCompleted", task_token=await self.task("PollActivityTaskQueue", queue))
            await self.ask("RespondWorkflowTaskCompleted", task_token=await self.task("PollWorkflowTaskQueue", queue), commands=[complete])

    async def work(self) -> None:
        for number in itertools.count():
            if self.stopping:
                return
            execution = WorkflowExecution(workflow_id=f"asked-{uuid4()}")
            # Many, so that each restart finds some that have just moved.
            queue = TaskQueue(name=f"nobody's {number % QUEUES}")
            await self.ask(
                "StartWorkflowExecution",
                workflow_id=execution.workflow_id,
                workflow_type=WorkflowType(name="nobody's"),
                task_queue=queue,
                request_id=str(number),
            )
            await self.ask("SignalWorkflowExecution", workflow_execution=execution, signal_name="go on")
            await self.ask("DescribeWorkflowExecution", execution=execution)
            await self.ask("GetWorkflowExecutionHistory", execution=execution)
            await self.ask("GetWorkflowExecutionHistoryReverse", execution=execution)
            await self.ask("RequestCancelWorkflowExecution", workflow_execution=execution)
            await self.ask("TerminateWorkflowExecution", workflow_execution=execution)
            await self.ask("DescribeTaskQueue", task_queue=queue, report_stats=True)
            await self.ask("ListTaskQueuePartitions", task_queue=queue)
            await self.ask("UpdateTaskQueueConfig", task_queue=queue.name, task_queue_type=TaskQueueType.TASK_QUEUE_TYPE_WORKFLOW)
            await self.ask("ListWorkflowExecutions", query=f"WorkflowId = '{execution.workflow_id}'")
            await self.ask("CountWorkflowExecutions", query=f"WorkflowId = '{execution.workflow_id}'")
            await self.ask("ListWorkers")
            await self.ask("DescribeNamespace")
            await self.ask("UpdateNamespace", update_info=UpdateNamespaceInfo(data={"asked": str(number)}))
            await asyncio.sleep(PAUSE_SECONDS)

    def report(self) -> str:
        seconds, name = self.slowest
        return f"{self.answered} calls answered, {len(self.failed)} failed, the slowest in {seconds:.2f} s: {name}"


@contextlib.asynccontextmanager
async def calls(address: str, credentials: grpc.ChannelCredentials | None = None, workers: int = 0) -> AsyncIterator[Calls]:
    """Calls without end, in several places, dealt out to all nodes that have this name."""
    options = [("grpc.lb_policy_name", "round_robin"), ("grpc.ssl_target_name_override", "localhost")]
    target = f"dns:///{address}"
    if credentials:
        connected = grpc.aio.secure_channel(target, credentials, options)
    else:
        connected = grpc.aio.insecure_channel(target, options)
    async with connected as channel, asyncio.TaskGroup() as group:
        calls = Calls(channel)
        for _ in range(SIDE_BY_SIDE):
            group.create_task(calls.work())
        for _ in range(workers):
            group.create_task(calls.work_as_worker())
        yield calls
        calls.stopping = True
