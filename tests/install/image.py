"""Reads an image that `cargo xtask image` has written.

    image.py unpack IMAGE DIR    checks all digests, and writes the files to DIR/root and how it starts to DIR/start
    image.py compare IMAGE DIR   compares the image with the last stage of DIR/Dockerfile, and its name with the Compose files
    image.py licenses IMAGE      checks that the copyright file and the SBOM cover the system libraries and CA certificates
"""

import hashlib
import io
import json
import platform
import re
import shlex
import sys
import tarfile
from pathlib import Path


class Image:
    def __init__(self, path: str) -> None:
        with tarfile.open(path) as archive:
            self.files = {it.name: archive.extractfile(it).read() for it in archive if it.isfile()}
        (docker,) = json.loads(self.files["manifest.json"])
        (listed,) = json.loads(self.files["index.json"])["manifests"]
        manifest = json.loads(self.blob(listed))
        self.layer = self.blob(*manifest["layers"])
        self.config = json.loads(self.blob(manifest["config"]))
        self.name = docker["RepoTags"][0]
        # Docker reads one list and other engines the other.
        assert self.files[docker["Config"]] == self.blob(manifest["config"])
        assert [self.files[it] for it in docker["Layers"]] == [self.layer]

    def blob(self, descriptor: dict) -> bytes:
        content = self.files[f"blobs/{descriptor['digest'].replace(':', '/')}"]
        assert descriptor["digest"] == f"sha256:{hashlib.sha256(content).hexdigest()}", descriptor
        assert descriptor["size"] == len(content), descriptor
        return content


def unpack(image: Image, directory: Path) -> None:
    with tarfile.open(fileobj=io.BytesIO(image.layer)) as layer:
        # The default filter would drop the owners and modes.
        layer.extractall(directory / "root", numeric_owner=True, filter="fully_trusted")
    start = image.config["config"]
    user, group = start["User"].split(":")
    (directory / "start").write_text("".join(
        f"{name}=({shlex.join(value)})\n" for name, value in {
            "user": [user, group],
            "directory": [start["WorkingDir"]],
            "environment": start["Env"],
            "command": start["Entrypoint"] + start["Cmd"],
            "health": start["Healthcheck"]["Test"][1:],
        }.items()))


def compare(image: Image, root: Path) -> None:
    last = (root / "Dockerfile").read_text().split("\nFROM ")[-1]
    said = dict(re.findall(r"^([A-Z]+) (.+)$", last, flags=re.MULTILINE))
    health, test = said["HEALTHCHECK"].split(" CMD ")
    start = image.config["config"]
    seconds = {name: f"{value // 10**9}s" for name, value in start["Healthcheck"].items() if name not in ("Test", "Retries")}
    pairs = {
        "User": (said["USER"], start["User"]),
        "WorkingDir": (said["WORKDIR"], start["WorkingDir"]),
        "Env": (said["ENV"], " ".join(start["Env"])),
        "Volumes": ([said["VOLUME"]], list(start["Volumes"])),
        "ExposedPorts": ([f"{port}/tcp" for port in said["EXPOSE"].split()], list(start["ExposedPorts"])),
        "Entrypoint": (json.loads(said["ENTRYPOINT"]), start["Entrypoint"]),
        "Cmd": (json.loads(said["CMD"]), start["Cmd"]),
        "Healthcheck.Test": (["CMD", *json.loads(test)], start["Healthcheck"]["Test"]),
        "Healthcheck": (health, "--interval={Interval} --timeout={Timeout} --start-period={StartPeriod}".format(**seconds)
                        + f" --retries={start['Healthcheck']['Retries']}"),
    }
    for name in ("compose.yaml", "compose-cluster.yaml"):
        used = re.findall(r"image: (\S+)", (root / "deploy" / name).read_text())
        pairs[f"deploy/{name}"] = (used, [image.name])
    if different := {name: pair for name, pair in pairs.items() if pair[0] != pair[1]}:
        sys.exit(f"the image differs: {different}")


def licenses(image: Image) -> None:
    with tarfile.open(fileobj=io.BytesIO(image.layer)) as layer:
        notices = layer.extractfile("usr/share/doc/longhaul/copyright").read().decode()
        components = json.load(layer.extractfile("usr/share/doc/longhaul/sbom.cdx.json"))["components"]
        glibc = re.search(rb"release version (\d+\.\d+)", layer.extractfile("usr/lib/libc.so.6").read())[1].decode()
    assert len({it["bom-ref"] for it in components}) == len(components)
    listed = {it["name"]: it for it in components}
    assert {"rocksdb", "jemalloc"} <= listed.keys()
    sections = {it.split()[0]: it for it in notices.split("The container image also includes ")[1:]}
    for name, titles in {
        "glibc": ["GNU LESSER GENERAL PUBLIC LICENSE"],
        "libgcc": ["GNU GENERAL PUBLIC LICENSE", "GCC RUNTIME LIBRARY EXCEPTION"],
        "webpki-root-certs": ["Community Data License Agreement"],
    }.items():
        component = listed[name]
        source = component["externalReferences"][0]["url"]
        for text in (*titles, f"{name} {component['version']}", component["licenses"][0]["expression"], f"Source: {source}"):
            assert text in sections[name], (name, text)
    # Native builds on other distributions record no package versions.
    if platform.freedesktop_os_release()["ID"] in ("debian", "ubuntu"):
        assert listed["glibc"]["version"].startswith(glibc), listed["glibc"]
        assert listed["libgcc"]["version"][0].isdigit(), listed["libgcc"]
        assert "Regents of the University of California" in sections["glibc"], "the package's own notices are missing"


if __name__ == "__main__":
    {"unpack": unpack, "compare": compare, "licenses": licenses}[sys.argv[1]](Image(sys.argv[2]), *map(Path, sys.argv[3:]))
