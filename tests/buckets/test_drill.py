"""The drill of the manual works as it is written."""

import os
import re
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from support.pages import blocks_of, sections_of
from support.server import binary

PAGE = Path(__file__).resolve().parents[2] / "docs" / "operate" / "restoring.md"


def test_the_drill_loses_all_disks_and_no_money(tmp_path: Path):
    blocks = blocks_of(sections_of(PAGE)["Drill"])
    (program,) = [block.body for block in blocks if block.kind == "python"]
    (tmp_path / "bank.py").write_text(program)
    (tmp_path / "longhaul").symlink_to(binary().resolve())
    script = "".join(block.body for block in blocks if block.kind == "sh")
    environment = {**os.environ, "PATH": f"{tmp_path}:{Path(sys.executable).parent}:{os.environ['PATH']}"}
    log = tmp_path / "drill.log"
    with log.open("w") as output:
        shell = subprocess.Popen(["bash", "-exc", script], cwd=tmp_path, env=environment, stdin=subprocess.DEVNULL,
                                 stdout=output, stderr=output, start_new_session=True)
    try:
        assert shell.wait(240) == 0, log.read_text()[-4000:]
    finally:
        # Ends the nodes that a failed drill has left.
        with suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    assert re.search(r"^[1-9]\d* transfers were acknowledged before the safe time.*the sum is 0$", log.read_text(), re.MULTILINE)
