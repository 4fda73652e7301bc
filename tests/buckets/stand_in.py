"""A store in memory with S3's API, for the rules and counts that no store here offers."""

import threading
import time
from collections import Counter
from collections.abc import Callable
from email.message import Message
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, unquote, urlsplit

from rig import Bucket, Rig, rfc3339

Answer = tuple[int, bytes]
# Gets the kind of a request, the name of its object and its headers. May answer in place of the store.
Rule = Callable[[str, str, Message], Answer | None]


def folder_row(name: str) -> str:
    return f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"


def object_row(name: str, size: int, written: str) -> str:
    return f"<Contents><Key>{name}</Key><Size>{size}</Size><LastModified>{written}</LastModified></Contents>"


class StandIn:
    """One address of a store. It counts its own requests, and shares `objects` with the stand-ins that get the same."""

    def __init__(self, rig: Rig, objects: dict[str, tuple[bytes, float]] | None = None) -> None:
        self.objects = {} if objects is None else objects
        self.requests: Counter[str] = Counter()
        self.rule: Rule = lambda *_: None
        answer = self._answer

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def respond(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                status, content = answer(self.command, self.path, self.headers, body)
                self.send_response_only(status)
                self.send_header("Content-Length", str(len(content)))
                self.send_header("ETag", '"1"')
                self.send_header("Last-Modified", formatdate(usegmt=True))
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_PUT = do_DELETE = respond

        class Server(ThreadingHTTPServer):
            request_queue_size = 128

            def handle_error(self, *_: object) -> None:
                """Killed nodes reset their connections."""

        server = rig.enter_context(Server(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        rig.callback(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        keys = rig.directory / "stand-in.env"
        keys.write_text("AWS_ACCESS_KEY_ID=test\nAWS_SECRET_ACCESS_KEY=test\n")
        self.bucket = Bucket("s3://backups/longhaul", str(keys), {"endpoint": self.url})

    def _answer(self, method: str, target: str, headers: Message, body: bytes) -> Answer:
        url = urlsplit(target)
        query, name = dict(parse_qsl(url.query)), unquote(url.path).removeprefix("/backups/")
        kind = "LIST" if "list-type" in query else method
        self.requests[kind] += 1
        if ruled := self.rule(kind, name, headers):
            return ruled
        if kind == "LIST":
            rows = self.rows(query.get("prefix", ""), "delimiter" in query)
            return 200, f"<ListBucketResult>{''.join(sorted(rows))}</ListBucketResult>".encode()
        if kind == "GET":
            return (200, found[0]) if (found := self.objects.get(name)) else (404, b"")
        if kind == "PUT":
            self.objects[name] = (body, time.time())
        else:
            self.objects.pop(name, None)
        return 200, b""

    def rows(self, prefix: str, joins_folders: bool) -> set[str]:
        """Returns the rows of a list."""
        rows = set()
        for name, (content, written) in list(self.objects.items()):
            if not name.startswith(prefix):
                continue
            folder, is_below, _ = name.removeprefix(prefix).partition("/")
            is_folder = is_below and joins_folders
            rows.add(folder_row(f"{prefix}{folder}/") if is_folder else object_row(name, len(content), rfc3339(written)))
        return rows
