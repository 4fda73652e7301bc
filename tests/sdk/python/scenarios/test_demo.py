"""The guide that `longhaul dev --demo` prints works as it is printed."""

import json
import re
import subprocess
from pathlib import Path
from urllib.request import urlopen

import pytest
from support.hub import Hub
from support.server import Server
from support.waiting import eventually

pytestmark = pytest.mark.own_server


class Demo(Server):
    def command(self) -> list[str]:
        return [*super().command(), "--demo"]


def count_shelves(_, __) -> int:
    return 7


@pytest.mark.timeout(200)
def test_the_guide(tmp_path: Path):
    server = Demo(tmp_path).start()
    hub = Hub(server.address, "demo")

    def paste(command: str) -> str:
        """Runs a command as in a new terminal: in another directory, and without the binary on the PATH."""
        return subprocess.run(command, shell=True, cwd="/", env={"PATH": "/usr/bin:/bin", "HOME": str(tmp_path)},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False).stdout

    def prints(command: str, text: str) -> None:
        eventually(lambda: text in paste(command), what=f"{text} from {command}", every=0.5, within=60)

    try:
        eventually(lambda: "Finally, kill the server" in server.log_tail(), what="the guide")
        steps = re.findall(r"^ [ \d]\d\. .*  (\S.*)$", server.log.read_text(), re.MULTILINE)
        _, why, approve, causes, retry, stuck, limits, failure, agent, progress, cancel = steps
        prints(causes, "no free truck")
        exports = "; ".join(re.findall(r"export .*", server.log.read_text()))
        prints(f"{exports}; longhaul instance get order-1 -H demo", "waiting for the event")
        prints(why, "event")
        prints(stuck, "count_shelves")
        eventually(lambda: json.loads(server.prints("hub get demo -o json"))["onCodeMismatch"] == "hold", what="the demo's setting")
        assert json.loads(server.prints("hub get default -o json"))["onCodeMismatch"] == "fail"
        prints(limits, "payments")
        eventually(lambda: "stock-report" in server.prints("schedule list -H demo"), what="the cron schedule", every=0.5)
        report = json.loads(server.prints("schedule run stock-report -H demo -o json"))["instanceId"]
        assert "mug" in hub.completed(report)
        prints(failure, "resize")
        prints(agent, "assistant")
        prints(progress, " of 500")
        paste(cancel)
        prints(f"{exports}; longhaul instance get training -H demo", "returned the GPU")
        assert "too expensive" in hub.ended("training").serialized_output
        for page in ["agents", "entities", "schedules", "workers", "backlog"]:
            assert json.load(urlopen(f"http://{server.address}/api/v1/hubs/demo/{page}"))["items"], page

        server.kill()
        server.start()
        eventually(hub.is_reachable, what="the server")
        prints(approve, "raised")
        assert hub.completed("order-1") == "parcel 1 to Nairobi"

        def is_repaired() -> bool:
            paste(retry)
            return hub.ended("order-2").failure_details is None

        eventually(is_repaired, what="a successful retry", every=2, within=60)
        hub.worker(activities=[count_shelves], filters="auto")
        assert hub.completed("audit") == 7
    finally:
        hub.close()
        server.stop()
