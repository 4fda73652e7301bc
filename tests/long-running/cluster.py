"""One node or three, with default settings, and one address for their workers."""

import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import NamedTuple

from support.server import ConfiguredServer, Server, free_port, three_nodes
from team import HUBS

SETTINGS = {"LONGHAUL_AUTH__ANONYMOUS": "admin", "LONGHAUL_HUBS__CREATE": ",".join(["default", *HUBS.values()])}


class Cluster(NamedTuple):
    nodes: list[Server]
    address: str

    def restart(self) -> None:
        """Restarts the nodes one after the other."""
        for node in self.nodes:
            node.stop()
            node.start()
            node.prints("cluster wait")


class Balancer(socketserver.ThreadingTCPServer):
    """Passes each connection to the next node that accepts it, as a Service of Kubernetes does."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, nodes: list[Server]) -> None:
        super().__init__(("127.0.0.1", free_port()), socketserver.BaseRequestHandler)
        self.nodes, self.turns = nodes, count()

    def finish_request(self, request: socket.socket, _: object) -> None:
        first = next(self.turns) % len(self.nodes)
        for node in self.nodes[first:] + self.nodes[:first]:
            with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", node.port)) as upstream:
                replies = threading.Thread(target=_copy, args=(upstream, request), daemon=True)
                replies.start()
                _copy(request, upstream)
                replies.join()
                return


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65_536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


@contextmanager
def cluster(directory: Path, size: int) -> Iterator[Cluster]:
    if size == 3:
        with three_nodes(directory, **SETTINGS) as nodes, Balancer(nodes) as balancer:
            threading.Thread(target=balancer.serve_forever, daemon=True).start()
            try:
                yield Cluster(nodes, f"127.0.0.1:{balancer.server_address[1]}")
            finally:
                balancer.shutdown()
        return
    node = ConfiguredServer(directory)
    node.environment = SETTINGS
    node.write_configuration({
        "node": {"data_dir": str(node.data)},
        "listen": {"grpc": node.address, "dashboard": f"127.0.0.1:{node.dashboard_port}", "metrics": "off"},
    })
    try:
        yield Cluster([node.start()], node.address)
    finally:
        node.kill()
