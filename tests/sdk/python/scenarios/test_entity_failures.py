"""An entity holds a signal that it cannot apply, and the command line, health, the overview and the metrics show its failures."""

import json
import re
from typing import Any
from urllib.request import urlopen

import pytest
from durabletask.entities import EntityContext
from support.hub import Hub
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server


def printed(server: Server, command: str) -> str:
    done = server.cli(command)
    assert done.returncode == 0, f"{command}: {done.stderr}"
    return str(done.stdout)


def page(server: Server, path: str) -> str:
    with urlopen(f"http://127.0.0.1:{server.dashboard_port}/{path}") as response:
        return str(response.read().decode())


def entity(server: Server, entity_id: str) -> Any:
    return json.loads(server.cli(f"longhaul entity get {entity_id} -o json").stdout or "{}")


def test_a_conversation_that_outgrows_the_limit_is_explained_and_goes_on_with_a_higher_one(own_server: Server) -> None:
    runs: list[str] = []

    def chat(ctx: EntityContext, letter: str) -> None:
        runs.append(letter)
        ctx.set_state(ctx.get_state(str, "") + letter * 900_000)

    def finding() -> Any:
        findings = json.loads(own_server.cli("longhaul cluster health -o json").stdout).get("findings", [])
        return next((it for it in findings if it["kind"] == "work-held"), None)

    hub = Hub(own_server.address)
    try:
        hub.worker(entities=[chat])
        hub.signal("@chat@ann", "say", '"a"')
        eventually(lambda: '"nearLimit": true' in printed(own_server, "longhaul entity list -o json"), what="a warning")
        eventually(lambda: "878.9 KiB of 1.0 MiB, nearly full" in printed(own_server, "longhaul entity list"), what="a warning")
        hub.signal("@chat@ann", "say", '"b"')
        [why] = re.findall(r"`(longhaul [^`]+)`", eventually(finding, what="a finding", every=0.2)["advice"])
        explanation = printed(own_server, why)
        assert "entityState has 1800002 bytes" in explanation and runs == ["a", "b"]
        rejected = own_server.cli("longhaul entity signal @chat@ann say --input 1")
        assert rejected.returncode != 0 and "an earlier one is held" in rejected.stderr
        assert own_server.cli("longhaul cluster wait --timeout 30s").returncode == 0

        raise_limit = re.findall(r"`(longhaul [^`]+)`", explanation)[0]
        printed(own_server, raise_limit.replace("SIZE", "2MiB"))
        eventually(lambda: entity(own_server, "@chat@ann")["size"]["bytes"] == 1_800_002, what="the second message")

        hub.signal("@chat@ann", "say", '"c"')
        eventually(lambda: "2700002" in own_server.cli(why).stdout, what="another hold", every=0.2)
        [give_up] = re.findall(r"`(longhaul [^`]+--no-hold[^`]*)`", printed(own_server, why))
        printed(own_server, give_up)
        dropped = eventually(lambda: entity(own_server, "@chat@ann").get("dropped"), what="a dropped signal")
        assert (dropped["count"], dropped["lastOperation"], runs) == (1, "say", ["a", "b", "b", "c", "c"])
        assert "1 signal was dropped" in printed(own_server, why)
        series = 'longhaul_entity_signals_dropped_total{hub="default",entity="chat"} 1'
        eventually(lambda: series in page(own_server, "metrics"), what=series, every=0.2)
    finally:
        hub.close()


def test_the_error_of_a_first_signal_is_shown_although_the_entity_has_no_state(own_server: Server) -> None:
    def account(_: EntityContext, __: None) -> None:
        raise ValueError("no such customer")

    def counted() -> Any:
        return json.loads(page(own_server, "api/v1/overview"))["failing"]

    hub = Hub(own_server.address)
    try:
        hub.worker(entities=[account])
        hub.signal("@account@1", "open")
        eventually(lambda: "entity why" in own_server.cli("longhaul entity get @account@1").stderr, what="a failure")
        failed = json.loads(page(own_server, "api/v1/hubs/default/entities/@account@1?failures=true"))["failed"]
        assert (failed["lastOperation"], failed["lastError"]["message"]) == ("open", "no such customer")
        assert "no such customer" in printed(own_server, "longhaul entity why @account@1")
        assert hub.entity("@account@1") is None
        [row] = eventually(counted, what="a row of the overview", every=0.2)
        assert (row["kind"], row["name"], row["count"], row["lastInstance"]) == ("entity", "account", 1, "@account@1")
        series = 'longhaul_entity_operation_failures_total{hub="default",entity="account"} 1'
        eventually(lambda: series in page(own_server, "metrics"), what=series, every=0.2)
    finally:
        hub.close()
