"""Describes everything that a server stores, to compare what two versions read."""

from __future__ import annotations

import hashlib
import json
import urllib.error
import urllib.request
from http import HTTPStatus
from typing import Any

from durabletask.internal import orchestrator_service_pb2 as pb
from google.protobuf.json_format import MessageToDict

from support.hub import Hub
from support.server import Server

# Longer texts are described by their length and a hash.
_TEXT_CHARACTERS_MAX = 200

# For longer histories, this number of event types is listed at the beginning and at the end.
_KINDS_AT_EITHER_END = 20


def stored_by(server: Server) -> dict[str, Any]:
    """Describes all task hubs, with their instances, histories, entities, batches, schedules and task queues."""
    names = sorted(hub["name"] for hub in _listed(server, "hubs"))
    return {"hubs": names, **{name: _hub(server, name) for name in names}}


def _hub(server: Server, name: str) -> dict[str, Any]:
    hub = Hub(server.address, name)
    try:
        instances = {instance_id: _instance(hub, instance_id) for instance_id in hub.query()}
        entities = [entity for page in hub.pages("QueryEntities", includeState=True, includeTransient=True)
                    for entity in page]
    finally:
        hub.close()
    schedules = _listed(server, f"hubs/{name}/schedules")
    queues = _queues(server, name)
    return {
        # Descriptions of releases without task queues lack the field.
        **({"queues": queues} if queues else {}),
        "instances": instances,
        "ended": sorted(instance_id for instance_id, state in instances.items() if "completedTimestamp" in state),
        "entities": {entity.instanceId: _shortened(MessageToDict(entity)) for entity in entities},
        "batches": [_picked(batch, "id", "action", "state", "done", "failed")
                    for batch in _listed(server, f"hubs/{name}/batches")],
        "schedules": {schedule["id"]: _picked(schedule, "status", "orchestration", "intervalSeconds", "startAt")
                      for schedule in schedules},
    }


def _queues(server: Server, hub: str) -> dict[str, Any]:
    try:
        queues = _listed(server, f"hubs/{hub}/queues")
    except urllib.error.HTTPError as error:
        # Releases before 0.3.0 lack the route.
        if error.code != HTTPStatus.NOT_FOUND:
            raise
        return {}
    return {queue["name"]: {"settings": queue["settings"], "paused": "pause" in queue} for queue in queues}


def _instance(hub: Hub, instance_id: str) -> dict[str, Any]:
    state = MessageToDict(hub.state(instance_id))
    del state["lastUpdatedTimestamp"]
    return {**_shortened(state), "history": _history(hub.history(instance_id))}


def _history(events: list[pb.HistoryEvent]) -> dict[str, Any]:
    kinds: list[Any] = [event.WhichOneof("eventType") for event in events]
    if len(kinds) > 2 * _KINDS_AT_EITHER_END:
        kinds = [*kinds[:_KINDS_AT_EITHER_END], "…", *kinds[-_KINDS_AT_EITHER_END:]]
    contents = json.dumps([_event(event) for event in events], sort_keys=True, ensure_ascii=False)
    return {"events": len(events), "kinds": kinds, "sha256": _hash(contents)}


def _event(event: pb.HistoryEvent) -> dict[str, Any]:
    fields = MessageToDict(event)
    if event.HasField("executionStarted"):
        # Version 0.1.0 gave it an id, which no SDK uses.
        fields.pop("eventId", None)
    return fields


def _shortened(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: {"length": len(value), "sha256": _hash(json.dumps(value, ensure_ascii=False))}
            if isinstance(value, str) and len(value) > _TEXT_CHARACTERS_MAX else value
            for name, value in fields.items()}


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:24]


def _picked(fields: dict[str, Any], *names: str) -> dict[str, Any]:
    return {name: fields[name] for name in names if name in fields}


def _listed(server: Server, path: str) -> list[dict[str, Any]]:
    url = f"http://127.0.0.1:{server.dashboard_port}/api/v1/{path}"
    with urllib.request.urlopen(url, timeout=30) as answer:
        return json.load(answer)["items"]
