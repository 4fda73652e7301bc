"""Programs that are written for Azure's scheduler sign in here. Only their environment names this server."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest
from durabletask.internal import orchestrator_service_pb2_grpc as stubs
from google.protobuf import empty_pb2

from secure_server import TRUST_STORE_PASSWORD, SecureServer, enable_loopback

PROGRAMS_AT_A_TIME = 4
PROGRAM_WITHIN_S = 90

Outcome = subprocess.CompletedProcess[str]

COMMANDS = {
    "python": [sys.executable, "program.py"],
    "javascript": ["node", "javascript/program.cjs"],
    "java": ["java", "-XX:TieredStopAtLevel=1", "Program"],
    "dotnet": ["dotnet", "dotnet/bin/Release/net10.0/Program.dll"],
}
AVAILABLE = os.environ["LONGHAUL_LANGUAGES"].split()


def trust(server: SecureServer, language: str) -> dict[str, str]:
    """Returns the variables with which programs trust the authority of the server; see docs/operate/security.md."""
    authority = str(server.authority)
    store = f"-Djavax.net.ssl.trustStore={server.trust_store} -Djavax.net.ssl.trustStorePassword={TRUST_STORE_PASSWORD}"
    return {
        "python": {"GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": authority, "REQUESTS_CA_BUNDLE": authority},
        "javascript": {"NODE_EXTRA_CA_CERTS": authority},
        "java": {"JAVA_TOOL_OPTIONS": store},
        "dotnet": {"SSL_CERT_FILE": authority},
    }[language]


def sign_in(server: SecureServer, way: str) -> dict[str, str]:
    """Returns the variables with which Azure's libraries get an access token; see docs/operate/security.md."""
    app_service = {"IDENTITY_ENDPOINT": f"{server.url}/identity/token", "IDENTITY_HEADER": server.key}
    entra = {"AZURE_AUTHORITY_HOST": server.url, "AZURE_TENANT_ID": "adfs", "AZURE_CLIENT_ID": "shop"}
    return {
        "managed identity": app_service,
        "client secret": {**entra, "AZURE_CLIENT_SECRET": server.key},
        "workload identity": {**entra, "AZURE_FEDERATED_TOKEN_FILE": str(server.token)},
        "wrong key": {**app_service, "IDENTITY_HEADER": wrong(server.key)},
    }[way]


def wrong(key: str) -> str:
    return key[:-8] + 8 * "A"


def hub(language: str, way: str) -> str:
    """Returns a task hub of its own for each program, because workers take all work of a hub."""
    return f"orders-{language}-{way.replace(' ', '-')}"


def run(server: SecureServer, language: str, way: str) -> Outcome:
    # Nothing else in this environment or in the user's home may change how a program signs in.
    prepared = {name: os.environ[name] for name in ("PATH", "NODE_PATH", "CLASSPATH") if name in os.environ}
    environment = {**prepared, "HOME": str(server.data.parent), "ENDPOINT": server.url, "TASKHUB": hub(language, way),
                   **trust(server, language), **sign_in(server, way)}
    return subprocess.run(COMMANDS[language], env=environment, cwd=Path(__file__).parent, timeout=PROGRAM_WITHIN_S,
                          capture_output=True, text=True)


@pytest.fixture(scope="session")
def server() -> Iterator[SecureServer]:
    enable_loopback()
    with tempfile.TemporaryDirectory(prefix="longhaul-identity-") as directory:
        server = SecureServer(Path(directory))
        try:
            yield server.start()
        finally:
            server.stop()


@pytest.fixture(scope="session")
def outcomes(request: pytest.FixtureRequest, server: SecureServer) -> Iterator[dict[str, Future[Outcome]]]:
    """Starts the programs of all selected tests, a few at a time."""
    with ThreadPoolExecutor(PROGRAMS_AT_A_TIME) as programs:
        cases = {test.name: test.callspec.params for test in request.session.items if hasattr(test, "callspec")}
        yield {name: programs.submit(run, server, case["language"], case["way"])
               for name, case in cases.items() if case["language"] in AVAILABLE}


@pytest.fixture
def outcome(request: pytest.FixtureRequest, outcomes: dict[str, Future[Outcome]]) -> Outcome:
    """Returns how the program of this test has ended."""
    return outcomes[request.node.name].result()


each_language = pytest.mark.parametrize("language", [
    pytest.param(language, marks=pytest.mark.skipif(
        language not in AVAILABLE, reason="its tools or packages are unavailable"))
    for language in COMMANDS])


@each_language
@pytest.mark.parametrize("way", ["managed identity", "client secret", "workload identity"])
def test_a_program_for_azure_signs_in(language: str, way: str, outcome: Outcome):
    assert (outcome.returncode, outcome.stdout) == (0, '"Hello Ada!"\n'), outcome.stderr


@each_language
@pytest.mark.parametrize("way", ["wrong key"])
def test_a_program_learns_that_its_key_is_wrong(language: str, way: str, outcome: Outcome, server: SecureServer):
    assert outcome.returncode != 0
    assert "unknown API key" in outcome.stderr, outcome.stderr
    assert hub(language, way) not in server.administer("hub", "list")


def test_a_call_may_have_a_key_instead_of_an_access_token(server: SecureServer):
    authority = grpc.ssl_channel_credentials(server.authority.read_bytes())
    with grpc.secure_channel(server.url.removeprefix("https://"), authority) as channel:
        def hello(key: str) -> None:
            headers = (("taskhub", "orders"), ("authorization", f"Bearer {key}"))
            stubs.TaskHubSidecarServiceStub(channel).Hello(empty_pb2.Empty(), metadata=headers, timeout=30)

        hello(server.key)
        with pytest.raises(grpc.RpcError) as refusal:
            hello(wrong(server.key))
        assert refusal.value.code() == grpc.StatusCode.UNAUTHENTICATED


def test_clients_can_download_the_authority(server: SecureServer):
    assert server.get("/ca.pem") == server.authority.read_text()
