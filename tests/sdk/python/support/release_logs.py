"""Checks the result of replaying a log that a released version wrote; see tests/releases/README.md."""

from __future__ import annotations

import json
import re
import tarfile
import time
from contextlib import closing
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import urlopen

import grpc
from durabletask.internal import orchestrator_service_pb2 as pb
from google.protobuf.message import Message
from google.protobuf.unknown_fields import UnknownFieldSet

from support import raw
from support.hub import Hub
from support.server import Server
from support.stored import stored_by
from support.waiting import eventually

ORCHESTRATION = "Scripted"
STEP = "Step"

# While recording, work that has not arrived within this time is taken to be absent.
QUIET_S = 1.5

# The data gets older with each year.
KEEP_INSTANCES = {"LONGHAUL_RETENTION__DEFAULT_AFTER": "never"}

_RELEASES = Path(__file__).resolve().parents[3] / "releases"

# The field of OrchestratorStarted by which the server notes that an event has changed the custom status.
_STATUS_CHANGED = 50_010

# The activities of an instance by execution and task ID, because a new leader may deliver one again.
Activities = dict[tuple[str, int], raw.Activity]


def recordings(pattern: str) -> list[Path]:
    found = sorted(_RELEASES.glob(f"*/{pattern}.tar.xz"))
    assert found, f"no {pattern} in {_RELEASES}"
    return found


def name_of(recording: Path) -> str:
    return f"{recording.parent.name}/{recording.name.removesuffix('.tar.xz')}"


def unpack(recording: Path, directory: Path) -> dict[str, Any]:
    """Extracts a recording, and returns its description."""
    with tarfile.open(recording) as archive:
        archive.extractall(directory, filter="tar")
    return json.loads((directory / "description.json").read_text(encoding="utf-8"))


def describe(server: Server) -> dict[str, Any]:
    """Returns what a server has recovered, and the outputs with which its open instances then finish."""
    readable = stored_by(server)
    description = {"readable": readable, "details": _details(server, readable), "activities": {}, "outputs": {}}
    for name in readable["hubs"]:
        with closing(Hub(server.address, name)) as hub:
            worker = _worker(hub)
            time.sleep(2 * QUIET_S)
            waiting = {it: _by_task(worker.waiting_activities(it)) for it in _open_instances(readable[name])}
            description["activities"][name] = {instance: len(it) for instance, it in waiting.items()}
            description["outputs"][name] = _finish(hub, worker, waiting)
    return description


def check(server: Server, description: dict[str, Any]) -> None:
    """Checks that a server has recovered what the description says, and that its open instances finish in the same way."""
    readable = stored_by(server)
    for name in description["readable"]["hubs"]:
        # Gives a short difference.
        assert readable[name]["instances"] == description["readable"][name]["instances"]
    assert readable == description["readable"]
    assert _details(server, readable) == description["details"]
    if "partitions" in description:
        assert len(server.partitions()) == description["partitions"]
    for name, counts in description["activities"].items():
        with closing(Hub(server.address, name)) as hub:
            worker = _worker(hub)
            waiting = {instance: _take(worker, instance, count) for instance, count in counts.items()}
            assert _finish(hub, worker, waiting) == description["outputs"][name]
            for instance, activities in waiting.items():
                assert _by_task(worker.waiting_activities(instance)).keys() <= activities.keys(), instance


def _by_task(deliveries: list[raw.Activity]) -> Activities:
    return {(it.request.orchestrationInstance.executionId.value, it.request.taskId): it for it in deliveries}


def _take(worker: raw.RawWorker, instance: str, count: int) -> Activities:
    activities: Activities = {}
    while len(activities) < count:
        activities |= _by_task([worker.activity(instance)])
    return activities


def _open_instances(hub: dict[str, Any]) -> list[str]:
    return sorted(hub["instances"].keys() - set(hub["ended"]))


def _worker(hub: Hub) -> raw.RawWorker:
    return hub.raw_worker(orchestrations=[ORCHESTRATION], activities=[STEP], maxConcurrentOrchestrationWorkItems=500,
                          maxConcurrentActivityWorkItems=500)


def _finish(hub: Hub, worker: raw.RawWorker, waiting: dict[str, Activities]) -> dict[str, Any]:
    """Completes the activities and then their instances. Returns the outputs, which list the events and results of each."""
    for instance, activities in waiting.items():
        for activity in activities.values():
            worker.finish(activity, activity.request.input.value)
        hub.raise_event(instance, "finish")
    outputs: dict[str, Any] = {}

    # A new leader delivers a turn again, and drops the result of the earlier delivery.
    def all_have_completed() -> bool:
        for instance in waiting.keys() - outputs.keys():
            if turn := worker.waiting_turn(instance):
                worker.answer(turn, *_actions(hub, turn))
            if (state := hub.state(instance)) and state.orchestrationStatus == raw.COMPLETED:
                outputs[instance] = json.loads(state.output.value)
        return len(outputs) == len(waiting)
    eventually(all_have_completed, within=120, what=lambda: f"the completion of {waiting.keys() - outputs.keys()}")
    return outputs


def _actions(hub: Hub, turn: raw.Turn) -> list[pb.OrchestratorAction]:
    if ("finish", "") not in turn.raised():
        return []
    events = [*hub.history(turn.request.instanceId), *turn.request.newEvents]
    output = {
        "events": [it.eventRaised.name for it in events if it.HasField("eventRaised")],
        "results": sorted([it.taskCompleted.taskScheduledId, it.taskCompleted.result.value]
                          for it in events if it.HasField("taskCompleted")),
    }
    return [raw.complete(99, json.dumps(output))]


def _details(server: Server, readable: dict[str, Any]) -> dict[str, Any]:
    """Returns the state that `stored_by` leaves out. Empty values are omitted, because old releases cannot report them."""
    found: dict[str, Any] = {}
    with closing(Hub(server.address)) as hub:
        found["tombstones"] = _tombstones(hub)
        for instance in readable["default"]["instances"]:
            found[f"rewinds of {instance}"] = len(_get(server, "orchestrations", instance, "rewinds").get("items", []))
            found[f"handled events of {instance}"] = sum(map(_changed_the_status, hub.history(instance)))
    for entity in readable["default"]["entities"]:
        described = _get(server, "entities", entity)
        found |= {f"{kind} operations of {entity}": described.get(kind) for kind in ("failed", "dropped")}
    for schedule in readable["default"]["schedules"]:
        found[f"next run of {schedule}"] = _get(server, "schedules", schedule).get("nextRunAt")
    return {name: value for name, value in found.items() if value}


def _changed_the_status(event: pb.HistoryEvent) -> bool:
    return any(field.field_number == _STATUS_CHANGED for field in UnknownFieldSet(event.orchestratorStarted))


def _tombstones(hub: Hub) -> list[str]:
    try:
        response = call_blobs(hub, "GetLargePayloadTombstones", message({1: 100}))
    except grpc.RpcError as error:
        if error.code() != grpc.StatusCode.UNIMPLEMENTED:  # type: ignore[attr-defined]
            raise
        return []
    return sorted(it.decode() for it in re.findall(rb"blob:v2:[a-z]+", response))


def _get(server: Server, *path: str) -> dict[str, Any]:
    """Returns a resource of the default task hub, or nothing if the release lacks its route."""
    segments = "/".join(quote(it, safe="") for it in path)
    try:
        with urlopen(f"http://127.0.0.1:{server.dashboard_port}/api/v1/hubs/default/{segments}", timeout=30) as response:
            return json.load(response)
    except HTTPError as error:
        if error.code == HTTPStatus.TOO_MANY_REQUESTS:
            time.sleep(int(error.headers["Retry-After"]))
            return _get(server, *path)
        if error.code != HTTPStatus.NOT_FOUND:
            raise
        return {}


def call_blobs(hub: Hub, rpc: str, request: bytes) -> bytes:
    """Calls the service that purges blobs, which the Python SDK does not know."""
    with raw.open_channel(hub.address) as channel:
        call = channel.unary_unary(f"/microsoft.durabletask.largepayloads.LargePayloadPurge/{rpc}")
        return call(request, metadata=hub.metadata, timeout=30)


def message(fields: dict[int, Any]) -> bytes:
    """Encodes a message that the Python SDK does not know, from its fields by number: integers, bytes, messages or lists."""
    def varint(number: int) -> bytes:
        return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)

    def field(number: int, value: Any) -> bytes:
        if isinstance(value, list):
            return b"".join(field(number, it) for it in value)
        if isinstance(value, int):
            return varint(number << 3) + varint(value)
        content = value.SerializeToString() if isinstance(value, Message) else value
        return varint(number << 3 | 2) + varint(len(content)) + content
    return b"".join(field(number, value) for number, value in fields.items())
