"""Reads the contract in each official SDK's package: the version that the tests use, or the registry's newest."""

from __future__ import annotations

import ast
import base64
import json
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorProto

import contract
from contract import Contract

HERE = Path(__file__).resolve().parent
SDK_TESTS = HERE.parent / "sdk"

DOTNET_PACKAGE = "Microsoft.DurableTask.Grpc"
# The assembly for old frameworks, because newer ones store the text in another form.
DOTNET_ASSEMBLY = f"lib/netstandard2.0/{DOTNET_PACKAGE}.dll"


class Unavailable(Exception):
    """The package is unavailable: a tool is missing, or the registry does not serve it."""


@dataclass
class Package:
    version: str
    contract: Contract


def _run(*command: str, directory: Path = HERE) -> str:
    """Runs the command and returns its output."""
    if not shutil.which(command[0]):
        raise Unavailable(f"{command[0]} is not installed")
    result = subprocess.run(command, cwd=directory, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if result.returncode:
        output = " ".join((result.stderr + result.stdout).split())
        raise Unavailable(f"`{' '.join(command[:3])} …` failed: {output[:400]}")
    return result.stdout


# --- Python ---

def python(newest: bool) -> Package:
    with tempfile.TemporaryDirectory() as scratch:
        packages = scratch if newest else sysconfig.get_path("purelib")
        if newest:
            _run(sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps",
                 "--target", packages, "durabletask", "durabletask.azuremanaged")
        version = next(iter(metadata.distributions(name="durabletask", path=[packages]))).version
        sources = Path(packages, "durabletask").rglob("*_pb2.py")
        files = [file for source in sources for file in _python_descriptors(source.read_text())]
        return Package(version, contract.from_descriptors(files))


def _python_descriptors(source: str) -> Iterator[FileDescriptorProto]:
    """Returns the descriptors that a generated module registers. Does not run it, as it may need a newer protobuf."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(func=ast.Attribute(attr="AddSerializedFile"), args=[ast.Constant(value=serialized)]):
                yield FileDescriptorProto.FromString(serialized)


# --- JavaScript ---

def javascript(newest: bool) -> Package:
    with tempfile.TemporaryDirectory() as scratch:
        if newest:
            _run("npm", "install", "--prefix", scratch, "--ignore-scripts", "--no-audit", "--no-fund",
                 "@microsoft/durabletask-js@latest")
        modules = scratch if newest else _run(str(SDK_TESTS / "javascript" / "modules.sh")).strip()
        package = Path(modules, "node_modules/@microsoft/durabletask-js")
        generated = package / "dist" / "proto"
        return Package(json.loads((package / "package.json").read_text())["version"],
                       javascript_contract((generated / "orchestrator_service_pb.js").read_text(),
                                           (generated / "orchestrator_service_grpc_pb.js").read_text()))


def javascript_contract(messages: str, services: str) -> Contract:
    """Reads the contract from generated code, because code for JavaScript has no descriptors in it.

    The code that reads a message from bytes contains the number, type and name of each field.
    """
    parts: Contract = {}
    for message, body in re.findall(r"^proto\.(\S+)\.deserializeBinaryFromReader = (.*?)^};", messages, re.M | re.S):
        parts[f"message {message}"] = ""
        fields = re.split(r"^    case (\d+):$", body, flags=re.M)[1:]
        for number, code in zip(fields[::2], fields[1::2]):
            verb, name = re.findall(r"\bmsg\.(set|add|get)(\w+)\(", code)[-1]
            name = name[0].lower() + name[1:]
            type_name = _javascript_type(code)
            if verb == "get":
                name = name.removesuffix("Map")
            elif verb == "add":
                type_name = f"repeated {type_name}"
            contract.add_field(parts, message, name, int(number), type_name)
    for enum, body in re.findall(r"^ \* @enum \{number\}\n \*/\nproto\.(\S+) = \{(.*?)^};", messages, re.M | re.S):
        if not enum.endswith("Case"):  # Which field of a oneof is set.
            parts[f"enum {enum}"] = ""
            for name, number in re.findall(r"(\w+): (-?\d+)", body):
                contract.add_enum_value(parts, enum, name, int(number))
    for service, call, *streams, request, response in re.findall(
            r"path: '/(\S+)/(\S+)',\s+requestStream: (\w+),\s+responseStream: (\w+),\s+"
            r"requestType: (\S+),\s+responseType: (\S+),", services):
        request, response = (("stream " if stream == "true" else "") + _javascript_message(name)
                             for stream, name in zip(streams, (request, response)))
        parts[f"service {service}"] = ""
        contract.add_call(parts, service, call, request, response)
    return parts


def _javascript_type(code: str) -> str:
    """Returns the type of the field that this code reads."""
    if "jspb.Map." in code:
        key, value = re.findall(r"BinaryReader\.prototype\.read(\w+)", code)
        if value == "Message":
            value = re.search(r"proto\.(\S+)\.deserializeBinaryFromReader", code)[1]
        return f"map<{_javascript_scalar(key)}, {_javascript_scalar(value)}>"
    if message := re.search(r"= new (\S+);", code):
        return _javascript_message(message[1])
    if enum := re.search(r"\{(?:!Array<)?!proto\.([\w.]+)>?\} \*/ \(reader\.\w+\(", code):
        return enum[1]
    return _javascript_scalar(re.findall(r"reader\.read(?:Packed)?(\w+)\(", code)[0])


def _javascript_scalar(name: str) -> str:
    return name if "." in name else name.lower()


def _javascript_message(name: str) -> str:
    """Converts a name such as `google_protobuf_wrappers_pb.StringValue` to that of the message."""
    module, message = name.split(".", 1)
    return f"google.protobuf.{message}" if module.startswith("google_protobuf_") else message


# --- Java ---

def java(newest: bool) -> Package:
    with tempfile.NamedTemporaryFile("r") as output:
        _run("mvn", "--batch-mode", "--quiet", "dependency:build-classpath", f"-Dmdep.outputFile={output.name}",
             *(["-Ddurabletask.version=[1.5,)"] if newest else []), directory=SDK_TESTS / "java")
        class_path = output.read()
    version = re.search(r"durabletask-client-([^/]+)\.jar", class_path)[1]
    program = ["java", "-cp", class_path, str(HERE / "Descriptors.java")]
    serialized = subprocess.run(program, stdout=subprocess.PIPE, check=True).stdout
    return Package(version, contract.from_descriptors([FileDescriptorProto.FromString(serialized)]))


# --- Go ---

def go(newest: bool) -> Package:
    module = "github.com/microsoft/durabletask-go" + ("@latest" if newest else "")
    found = json.loads(_run("go", "mod", "download", "-json", module, directory=SDK_TESTS / "go"))
    sources = Path(found["Dir"], "internal").rglob("*.pb.go")
    files = [file for source in sources for file in go_descriptors(source.read_bytes())]
    return Package(found["Version"].removeprefix("v"), contract.from_descriptors(files))


def go_descriptors(source: bytes) -> Iterator[FileDescriptorProto]:
    """Returns the descriptors in generated code: a list of bytes, or string literals from protoc-gen-go 1.36 on."""
    for listed in re.findall(rb"_rawDesc = \[\]byte\{(.*?)\}", source, re.S):
        yield FileDescriptorProto.FromString(bytes(int(byte, 16) for byte in re.findall(rb"0x\w\w", listed)))
    for literals in re.findall(rb'_rawDesc = ((?:"(?:[^"\\]|\\.)*"[\s+]*)+)', source):
        text = b"".join(re.findall(rb'"((?:[^"\\]|\\.)*)"', literals))
        yield FileDescriptorProto.FromString(re.sub(rb"\\(x..|u.{4}|U.{8}|.)", _unescape, text))


def _unescape(escape: re.Match[bytes]) -> bytes:
    """Returns the bytes that an escape sequence means in a string literal of Go."""
    kind, digits = escape[1][:1], escape[1][1:]
    if kind == b"x":
        return bytes([int(digits, 16)])
    if digits:
        return chr(int(digits, 16)).encode()
    return dict(zip(b"abfnrtv", b"\a\b\f\n\r\t\v")).get(kind[0], kind[0]).to_bytes()


# --- .NET ---

def dotnet(newest: bool) -> Package:
    version = _restore_dotnet("*") if newest else _dotnet_version()
    return Package(version, contract.from_descriptors(dotnet_descriptors(_dotnet_assembly(version))))


def _dotnet_version() -> str:
    """Returns the version that the tests use. All packages of the SDK have the same version."""
    project = (SDK_TESTS / "dotnet" / "Scenarios.csproj").read_text()
    return re.search(r'"Microsoft\.DurableTask\.Client\.Grpc" Version="(.+?)"', project)[1]


def _restore_dotnet(wanted: str) -> str:
    """Installs a version into NuGet's global packages folder; `*` is the newest. Returns the version."""
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "newest.csproj").write_text(f"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup><TargetFramework>net10.0</TargetFramework></PropertyGroup>
              <ItemGroup><PackageReference Include="{DOTNET_PACKAGE}" Version="{wanted}" /></ItemGroup>
            </Project>""")
        command = _run(str(SDK_TESTS / "dotnet" / "dotnet.sh")).strip()
        _run(command, "restore", directory=Path(scratch))
        libraries = json.loads(Path(scratch, "obj/project.assets.json").read_text())["libraries"]
        return next(name.split("/")[1] for name in libraries if name.startswith(f"{DOTNET_PACKAGE}/"))


def _dotnet_assembly(version: str) -> bytes:
    """Returns the package's assembly, from the global packages folder, a folder in $RestoreSources, or else the registry."""
    packages = Path(os.environ.get("NUGET_PACKAGES") or Path.home() / ".nuget" / "packages")
    restored = packages / DOTNET_PACKAGE.lower() / version / DOTNET_ASSEMBLY
    if restored.is_file():
        return restored.read_bytes()
    name = f"{DOTNET_PACKAGE}.{version}.nupkg".lower()
    for source in filter(os.path.isdir, os.environ.get("RestoreSources", "").split(";")):
        for file in Path(source).iterdir():
            if file.name.lower() == name:
                with zipfile.ZipFile(file) as package:
                    return package.read(DOTNET_ASSEMBLY)
    _restore_dotnet(f"[{version}]")
    return restored.read_bytes()


# Compiled C# fills an array of strings like this: dup, the index, ldstr with the string's offset, stelem.ref.
_ARRAY_ELEMENT = rb"\x25(?:[\x16-\x1e]|\x1f.|\x20.{4})\x72(.{3})\x70\xa2"


def dotnet_descriptors(assembly: bytes) -> Iterator[FileDescriptorProto]:
    """Returns the descriptors in an assembly. Each is an array of strings, which together are its base64 text."""
    metadata_root = assembly.index(b"BSJB")
    stream = assembly.index(b"#US\0", metadata_root)  # Preceded by the offset and the size of the strings' heap.
    heap = metadata_root + int.from_bytes(assembly[stream - 8:stream - 4], "little")
    for array in re.finditer(rb"(?:" + _ARRAY_ELEMENT + rb")+", assembly, re.S):
        offsets = [int.from_bytes(offset, "little") for offset in re.findall(_ARRAY_ELEMENT, array[0], re.S)]
        text = "".join(_dotnet_string(assembly, heap + offset) for offset in offsets)
        if re.fullmatch(r"C[\w+/]+=*", text) and len(text) % 4 == 0:
            serialized = base64.b64decode(text)
            if re.match(rb"\n.[\w/-]+\.proto", serialized, re.S):
                yield FileDescriptorProto.FromString(serialized)


def _dotnet_string(assembly: bytes, start: int) -> str:
    """Returns a string of the heap. It has its length in one or two bytes, then UTF-16 text, then a flag."""
    length, text = assembly[start], start + 1
    if length & 0x80:
        length, text = (length & 0x3F) << 8 | assembly[text], text + 1
    return assembly[text:text + length - 1].decode("utf-16-le")


SDKS: dict[str, Callable[[bool], Package]] = {
    "Python": python,
    "JavaScript": javascript,
    "Java": java,
    "Go": go,
    ".NET": dotnet,
}
