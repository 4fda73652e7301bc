"""A dropped signal shows its error only to those who may read payloads, and does not make its entity exist."""

import json
import re
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from support.hub import Hub
from support.raw import pb
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server

ENTITY = "@account@ann"
MESSAGE = "cannot read the card 4111-1111"


def drop_first_signal(server: Server) -> None:
    hub = Hub(server.address)
    try:
        worker = hub.raw_worker(entities=["account"])
        hub.signal(ENTITY, "pay")
        failure = pb.TaskFailureDetails(errorType="JsonException", errorMessage=MESSAGE)
        for _ in range(3):
            worker.commit(worker.batch(ENTITY), failureDetails=failure)
        eventually(lambda: "holding a signal" in server.log.read_text(), what="a hold")
        assert server.cli(f"longhaul entity retry {ENTITY} --no-hold").returncode == 0
        worker.commit(worker.batch(ENTITY), failureDetails=failure)
        eventually(lambda: "a signal was dropped" in server.log.read_text(), what="a warning")
    finally:
        hub.close()


def test_the_log_and_the_debug_bundle_have_the_type_of_the_error_but_not_its_message(own_server: Server) -> None:
    drop_first_signal(own_server)
    with urlopen(f"http://127.0.0.1:{own_server.dashboard_port}/api/v1/diagnostics") as response:
        diagnostics = response.read().decode()
    for text in (own_server.log.read_text(), diagnostics):
        assert ENTITY in text and "JsonException" in text
        assert MESSAGE not in text


def test_an_entity_with_nothing_but_failures_is_not_found_unless_they_are_asked_for(own_server: Server) -> None:
    drop_first_signal(own_server)
    missing = own_server.cli(f"longhaul entity get {ENTITY}")
    assert (missing.returncode, missing.stdout) == (3, "")
    [why] = re.findall(r"`(longhaul entity why [^`]+)`", missing.stderr)
    assert MESSAGE in own_server.cli(why).stdout
    assert "entity why" not in own_server.cli("longhaul entity get @account@bob").stderr

    entities = f"http://127.0.0.1:{own_server.dashboard_port}/api/v1/hubs/default/entities"
    with urlopen(f"{entities}/{ENTITY}?failures=true") as response:
        assert json.load(response)["dropped"]["lastError"]["message"] == MESSAGE
    for path in (ENTITY, f"{ENTITY}?failures=false", "@account@bob?failures=true"):
        with pytest.raises(HTTPError, match="404") as refused:
            urlopen(f"{entities}/{path}")
        refused.value.close()
