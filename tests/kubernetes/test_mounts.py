"""The test cluster's node starts on hosts with different layouts of /etc. Each test runs in its own namespaces."""

import subprocess
from pathlib import Path

import pytest

CLUSTER = Path(__file__).resolve().with_name("cluster")
FILES = ("resolv.conf", "hosts")


@pytest.fixture
def etc(tmp_path: Path) -> Path:
    directory = tmp_path / "etc"
    directory.mkdir()
    for name in FILES:
        (directory / name).write_text("from the host\n")
    return directory


def run_on_host(etc: Path, script: str) -> subprocess.CompletedProcess[str]:
    """Runs a script with `etc` mounted at /etc. It gets a state directory as $1."""
    command = ["unshare", "--mount", "--pid", "--net", "--uts", "--ipc", "--fork", "--kill-child",
               "bash", "-ec", f'mount --bind "$1/etc" /etc; {script}', "bash", etc.parent]
    return subprocess.run(command, cwd=CLUSTER, capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize("link", [None, "../run/systemd/resolve/stub-{}", "/run/{}"])
def test_the_node_gets_its_own_resolver_and_hosts(etc: Path, link: str | None):
    if link:
        for name in FILES:
            (etc / name).unlink()
            (etc / name).symlink_to(link.format(name))
    result = run_on_host(etc, './mounts.sh "$1" 10.88.0.1; cat /etc/resolv.conf /etc/hosts')
    assert result.returncode == 0, result.stderr
    assert {"nameserver 10.88.0.1", "10.88.0.1 node1"} <= set(result.stdout.splitlines())
    assert all(path.is_symlink() if link else path.read_text() == "from the host\n" for path in etc.iterdir())


@pytest.mark.parametrize("name", FILES)
def test_a_failed_mount_stops_the_node_at_once(etc: Path, name: str):
    (etc / name).unlink()
    result = run_on_host(etc, './node.sh "$1" longhaul-kubernetes-mounts 0')
    assert result.returncode == 32 and f"/etc/{name}" in result.stderr, result.stderr
    assert not list(etc.parent.glob("log/*.log")), "a Kubernetes component was started"
