#!/usr/bin/env python3
"""Records a Temporal server's responses to schedule specs, and prints them as JSON.

    temporal server start-dev --headless --port 17233
    python record.py 127.0.0.1:17233 > recorded.json

Needs the package temporalio. recorded.rs compares Perdure's results with the file.
"""

from __future__ import annotations

import asyncio
import json
import sys
from datetime import datetime, timedelta, timezone
from typing import Any
from uuid import uuid4

from google.protobuf.json_format import MessageToDict, ParseDict
from temporalio.api.schedule.v1 import Schedule, ScheduleSpec
from temporalio.api.workflowservice.v1 import (
    CreateScheduleRequest,
    DeleteScheduleRequest,
    DescribeNamespaceRequest,
    DescribeScheduleRequest,
    ListScheduleMatchingTimesRequest,
)
from temporalio.client import Client
from temporalio.service import RPCError

# The ranges to list matching times for: start, and length in days.
WINDOWS = [("2026-01-01T00:00:00Z", 3), ("2026-03-07T12:00:00Z", 3), ("2026-10-31T12:00:00Z", 3)]
LONG = [("2026-01-01T00:00:00Z", 1500), ("2099-11-01T00:00:00Z", 500)]
TIMES_SHOWN = 12


def cron(*texts: str, **more: Any) -> dict[str, Any]:
    return {"cronString": list(texts), **more}


def calendar(**fields: str) -> dict[str, Any]:
    return {"calendar": [fields]}


def structured(**fields: list[tuple[int, ...]]) -> dict[str, Any]:
    names = ("start", "end", "step")
    ranges = {
        name: [dict(zip(names, values, strict=False)) for values in given]
        for name, given in fields.items()
    }
    return {"structuredCalendar": [ranges]}


def every(interval: str, phase: str | None = None, **more: Any) -> dict[str, Any]:
    return {"interval": [{"interval": interval, **({"phase": phase} if phase else {})}], **more}


NEW_YORK = {"timezoneName": "America/New_York"}
ALL_DAY = {"second": "*", "minute": "*", "hour": "*"}

SPECS: list[dict[str, Any]] = [
    {},
    cron("0 12 * * *"),
    cron("*/20 * * * *"),
    cron("30 1 * * *", **NEW_YORK),
    cron("30 2 * * *", **NEW_YORK),
    cron("0 * * * *", **NEW_YORK),
    cron("*/15 1-3 * * *", **NEW_YORK),
    cron("CRON_TZ=Europe/Berlin 15 4 * * *"),
    cron("TZ=Asia/Kolkata 15 2 * * MON-FRI"),
    cron("TZ=Asia/Kolkata 15 2 * * *", "TZ=Asia/Kolkata 15 5 * * *"),
    cron("TZ=Asia/Kolkata 15 2 * * *", "15 5 * * *"),
    cron("TZ=Asia/Kolkata 15 2 * * *", "TZ=Europe/Berlin 15 5 * * *"),
    cron("TZ=Asia/Kolkata 15 2 * * *", **NEW_YORK),
    cron("TZ=Asia/Kolkata 15 2 * * *", timezoneName="Asia/Kolkata"),
    cron("TZ=Asia/Kolkata"),
    cron("TZ=Asia/Kolkata @daily"),
    cron("TZ=Nowhere/Land 15 2 * * *"),
    cron("0 0 13 * 5"),
    cron("0 0 1 jan,Jul *"),
    cron("0 0 * * 7"),
    cron("0 0 * * 5-7"),
    cron("0 0 * * sun-tue"),
    cron("0 0 * * fri-sun"),
    cron("0 0 29 2 * 2028"),
    cron("5 0 0 1 1 * *"),
    cron("0 0 1 1 * # new year"),
    cron("#only a comment"),
    cron("0 0 1 1"),
    cron("0 0 0 1 1 * * *"),
    cron("61 0 * * *"),
    cron("0 24 * * *"),
    cron("0 0 0 * *"),
    cron("0 0 32 * *"),
    cron("0 0 * 13 *"),
    cron("0 0 * foo *"),
    cron("0 0 * ja *"),
    cron("0 0 * janu *"),
    cron("0 0 * januaryx *"),
    cron("0 0 * * 8"),
    cron("0 0 * * s"),
    cron("0 0 * * su,sat"),
    cron("5-1 0 * * *"),
    cron("1-2-3 0 * * *"),
    cron("1/2/3 0 * * *"),
    cron("1/ 0 * * *"),
    cron("1/x 0 * * *"),
    cron("1/0 0 * * *"),
    cron("1/-1 0 * * *"),
    cron("50/4 0 * * *"),
    cron("*/100 0 * * *"),
    cron("5,,7 0 * * *"),
    cron(", 0 * * *"),
    cron("- 0 * * *"),
    cron("? 0 * * *"),
    cron("0 0 L * *"),
    cron("+5 0 * * *"),
    cron("05 0 * * *"),
    cron("0 0 * * *\t"),
    cron(""),
    cron(" "),
    cron("@yearly"),
    cron("@annually"),
    cron("@monthly"),
    cron("@weekly"),
    cron("@daily"),
    cron("@midnight"),
    cron("@hourly"),
    cron("@Hourly"),
    cron("@often"),
    cron("@every 1h"),
    cron("@every 1h/5m"),
    cron("@every 1h30m/5m # tea"),
    cron("@every 2d"),
    cron("@every 90m/90m"),
    cron("@every"),
    cron("@every  2h"),
    cron("@every xx"),
    cron("@every 1h/xx"),
    cron("@every 10"),
    cron("@every 0.5s"),
    cron("@every 1.5s"),
    cron("@every 1h/5m/3m"),
    cron("@every 5h", "0 3 * * *"),
    cron("@every 5h", "TZ=Europe/Berlin 0 3 * * *"),
    cron("TZ=Europe/Berlin @every 5h"),
    cron("@every -5h"),
    calendar(),
    calendar(hour="3"),
    calendar(hour="3", dayOfWeek="mo-We"),
    calendar(hour="0-23/6", minute="30"),
    calendar(hour="3", comment="x" * 200),
    calendar(hour="3", comment="x" * 201),
    calendar(year="1999", hour="25", minute="x"),
    calendar(second="a-b", minute="4-x", hour="4-99"),
    calendar(year="2101"),
    calendar(year="2027-2028", month="2", dayOfMonth="28-31"),
    calendar(dayOfMonth="31"),
    calendar(month="september"),
    calendar(month="sept"),
    calendar(month="Se"),
    calendar(hour="1 , 2"),
    calendar(hour=" 1"),
    calendar(dayOfWeek="sat-7"),
    calendar(dayOfWeek="6-7"),
    calendar(dayOfWeek="0-7"),
    calendar(dayOfWeek="7/2"),
    calendar(dayOfWeek="1-7/2"),
    calendar(dayOfWeek="1-7/3"),
    calendar(dayOfWeek="*/2"),
    calendar(dayOfWeek="1-7/4"),
    calendar(dayOfWeek="0-7/7"),
    calendar(dayOfWeek="1,5-7"),
    calendar(dayOfWeek="7,1"),
    calendar(dayOfWeek="0-7/2,3"),
    calendar(dayOfWeek="5/2"),
    calendar(dayOfWeek="6/2"),
    calendar(dayOfWeek="*/7"),
    calendar(year="*/2"),
    calendar(year="2026,2028/2"),
    calendar(second="61", minute="1-2-3", hour="1/", dayOfMonth="x", month="x", dayOfWeek="x"),
    calendar(hour="1-2-3/4/5"),
    calendar(hour="1-30/0"),
    calendar(hour="x/0"),
    calendar(hour="x/y"),
    calendar(hour="1-2-3", minute="1/x"),
    calendar(hour="*-5"),
    calendar(hour="3-*"),
    calendar(hour="/5"),
    calendar(month="jan-mar/2"),
    calendar(month="JUN,7"),
    calendar(dayOfWeek="Mon", year="x", comment="x" * 201),
    structured(hour=[(3,)]),
    structured(second=[(0,)], minute=[(0,)], hour=[(3,)], dayOfMonth=[(1, 31)], month=[(1, 12)]),
    structured(
        second=[(0,)],
        minute=[(0, 59, 25)],
        hour=[(22, 5)],
        dayOfMonth=[(1, 31)],
        month=[(1, 12)],
        dayOfWeek=[(0, 6)],
    ),
    structured(hour=[(24,)], minute=[(5, 70)], second=[(0, 5, -1)]),
    structured(dayOfWeek=[(7,)]),
    structured(year=[(1999,)]),
    structured(second=[(0,)], minute=[(5, 3)]),
    {"structuredCalendar": [{"hour": [{"start": 24}]}], "calendar": [{"hour": "24"}]},
    {"calendar": [{"hour": "24"}, {"minute": "60"}], "cronString": ["x"]},
    {"calendar": [{"hour": "24"}], "interval": [{}], "timezoneName": "Mars/Phobos"},
    {"interval": [{}], "timezoneName": "Mars/Phobos"},
    {"excludeCalendar": [{"hour": "24"}], "interval": [{}]},
    structured(year=[(2100, 2101)]),
    structured(month=[(0,)], dayOfMonth=[(0, 32)]),
    every("3600s"),
    every("604800s"),
    every("86400s", "3600s", **NEW_YORK),
    every("90.5s"),
    every("7s", "3.9s"),
    every("0.9s"),
    every("0s"),
    every("-5s"),
    every("60s", "60s"),
    every("60s", "61s"),
    every("60s", "-1s"),
    {"interval": [{}]},
    every("3600s", jitter="600s"),
    every("3600s", jitter="7200s"),
    every("3600s", jitter="-5s"),
    every("3600s", jitter="0.5s"),
    every("60s", jitter="31536000000s"),
    cron("0 12 * * *", jitter="86400s"),
    every(
        "3600s",
        jitter="600s",
        excludeStructuredCalendar=structured(
            second=[(0,)],
            minute=[(0,)],
            hour=[(0, 11)],
            dayOfMonth=[(1, 31)],
            month=[(1, 12)],
            dayOfWeek=[(0, 6)],
        )["structuredCalendar"],
    ),
    {**every("14400s"), "excludeCalendar": [{"dayOfWeek": "sat,sun", **ALL_DAY}]},
    {**every("14400s"), "excludeCalendar": [{"dayOfWeek": "sat,sun", **ALL_DAY}], **NEW_YORK},
    {**every("14400s"), "excludeCalendar": [{"hour": "4"}]},
    {**every("14400s"), "excludeCalendar": [{"hour": "44"}]},
    {**every("14400s"), "excludeStructuredCalendar": [{"hour": [{"start": 44}]}]},
    {**cron("0 5 * * *"), "startTime": "2026-01-02T05:00:00Z", "endTime": "2026-01-03T05:00:00Z"},
    {**cron("0 5 * * *"), "startTime": "2026-01-02T05:00:00.5Z"},
    {**cron("0 5 * * *"), "endTime": "2026-01-02T05:00:00.5Z"},
    {**cron("0 5 * * *"), "startTime": "2027-01-02T05:00:00Z", "endTime": "2026-01-02T05:00:00Z"},
    {**every("3600s", jitter="600s"), "startTime": "2026-01-01T02:03:00Z"},
    {**cron("0 5 * * *"), **every("18000s")},
    {
        **calendar(hour="7"),
        "structuredCalendar": [{"hour": [{"start": 6}], "comment": "first"}],
        "cronString": ["0 8 * * *", "0 9 * * *"],
    },
    {"timezoneName": "Mars/Phobos"},
    {"timezoneName": "../etc/passwd"},
    {"timezoneName": "Local"},
    {"timezoneName": "UTC"},
    {"timezoneName": "america/new_york"},
    {"timezoneData": "bm90IGEgem9uZQ=="},
    cron("0 3 * * *", timezoneName="Asia/Kathmandu"),
    cron("0 0,12 * * *", timezoneName="Pacific/Apia"),
    cron("30 0 * * *", timezoneName="Australia/Lord_Howe"),
]


def instant(text: str) -> datetime:
    return datetime.fromisoformat(text.replace("Z", "+00:00"))


def action() -> dict[str, Any]:
    workflow = {"workflowId": "w", "workflowType": {"name": "T"}, "taskQueue": {"name": "q"}}
    return {"startWorkflow": workflow}


async def ask(client: Client, number: int, spec: dict[str, Any]) -> dict[str, Any]:
    service = client.workflow_service
    name = f"s{number}"
    schedule = ParseDict({"spec": spec, "action": action(), "state": {"paused": True}}, Schedule())
    create = CreateScheduleRequest(
        namespace="default", schedule_id=name, schedule=schedule, request_id=str(uuid4())
    )
    try:
        await service.create_schedule(create)
    except RPCError as error:
        return {"spec": spec, "error": error.message}
    describe = DescribeScheduleRequest(namespace="default", schedule_id=name)
    described = await service.describe_schedule(describe)
    times = []
    for start, days in WINDOWS + LONG:
        matching = ListScheduleMatchingTimesRequest(namespace="default", schedule_id=name)
        matching.start_time.FromDatetime(instant(start))
        matching.end_time.FromDatetime(instant(start) + timedelta(days=days))
        found = await service.list_schedule_matching_times(matching)
        shown = [time.ToJsonString() for time in found.start_time[:TIMES_SHOWN]]
        times.append({"from": start, "days": days, "count": len(found.start_time), "times": shown})
    await service.delete_schedule(DeleteScheduleRequest(namespace="default", schedule_id=name))
    canonical: ScheduleSpec = described.schedule.spec
    answer = {"spec": spec, "schedule": name, "canonical": MessageToDict(canonical), "times": times}
    return answer


async def main() -> None:
    client = await Client.connect(sys.argv[1])
    namespace = await client.workflow_service.describe_namespace(
        DescribeNamespaceRequest(namespace="default")
    )
    answers = [await ask(client, *case) for case in enumerate(SPECS)]
    recorded = {
        "at": datetime.now(timezone.utc).date().isoformat(),
        "namespace_id": namespace.namespace_info.id,
        "answers": answers,
    }
    # One line per response, so that diffs between versions are readable.
    head = {name: value for name, value in recorded.items() if name != "answers"}
    print(json.dumps(head)[:-1] + ', "answers": [')
    print(",\n".join(json.dumps(answer, ensure_ascii=False) for answer in answers))
    print("]}")


if __name__ == "__main__":
    asyncio.run(main())
