#!/usr/bin/env bash
# Follows the instructions of README.md, docs/start/quickstart.md, the pages in docs/develop and the dashboard's page Connect, one
# program after another, with a real server.
#
#   run.sh [PROGRAM...]      `README`, titles of sections in quickstart.md, examples in the guides, or languages of the
#                            page Connect, e.g. `run.sh Go develop/errors-csharp Connect-python`; default: all
#   run.sh --without PROGRAM...
#   run.sh PAGE              the section "Quickstart" of another page, e.g. `run.sh dotnet/DurableTask/README.md`
#
# The code blocks of a section are followed in their order:
#
#   - after a line that ends with a file name in backticks and a colon, the block is that file;
#   - `sh` blocks are commands: the last one runs the program, those before it fetch what it needs;
#   - the `text` block has lines that the program prints, in their order.
#
# A guide's example is its section "Example: ...". It runs once for each of the subsections "C#" and "Python", without the other
# one, in the project from docs/develop/setup.md and in its own task hub. Every `sh` block that installs no package is part of the run.
#
# The programs get the address of a server that runs for this suite only, in ENDPOINT. Their default address is replaced with an
# invalid one, so a program fails unless it reads the variable. It also fails if it takes the instance of another application that
# waits in its task hub. The language's own tools download the packages and keep them in their caches. The SDK of .NET is that of
# tests/sdk/dotnet/dotnet.sh.
#
# LONGHAUL_BIN names the binary (default: this checkout's release build, else its debug build).
# The last line printed is "N passed, M failed", with ", K skipped" if tools are missing or a registry is unavailable.
set -euo pipefail

READY_WITHIN_S=60
PROGRAM_WITHIN_S=600
# The exit status of a program whose tools are missing.
NO_TOOLS=77
# Messages of pip, npm, Maven, Go and .NET about a registry that is unavailable.
NO_REGISTRY='connection broken by|ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT'
NO_REGISTRY+='|(Could not|Failure to) transfer|in offline mode|No plugin found|dial tcp|module lookup disabled|NU1301'
# Or that lacks a package, as mirrors may. Maven has one message for the first attempt, and another one for later ones.
NO_REGISTRY+='|npm error code E404|Could not find artifact|was not found in https'

root="$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)"
scratch="$(mktemp -d)"
server="" program=""

clean_up() {
    local process
    # timeout(1) forwards the signal to all processes that the program's commands have started.
    for process in $program $server; do
        kill "$process" 2>/dev/null && wait "$process" || true
    done
    rm -rf "$scratch"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

binary() {
    local target="${CARGO_TARGET_DIR:-$root/target}" candidate
    [ -z "${LONGHAUL_BIN:-}" ] || { echo "$LONGHAUL_BIN"; return; }
    for candidate in "$target/release/longhaul" "$target/debug/longhaul"; do
        [ ! -x "$candidate" ] || break
    done
    echo "$candidate"
}

# Starts the server, and sets `address` once it responds.
start_server() {
    "$(binary)" dev --data "$scratch/data" --port 0 --dashboard-port 0 </dev/null >"$scratch/server.log" 2>&1 &
    server=$!
    local deadline=$((SECONDS + READY_WITHIN_S))
    until address="$(grep -soPm1 'Endpoint=http://\K[^;]+' "$scratch/server.log")"; do
        if ! kill -0 "$server" 2>/dev/null || [ "$SECONDS" -ge "$deadline" ]; then
            cat "$scratch/server.log"
            echo "the server does not start"
            exit 1
        fi
        sleep 0.1
    done
}

# Creates a directory for each requested program, or for all. In it, `steps` is a script with the instructions of the
# section, and `expected` has lines that the program prints. Prints the programs' names.
read_pages() {
    python3 - "$root" "$scratch" "$address" "$NO_TOOLS" "$@" <<'PYTHON'
import json, re, shlex, sys
from pathlib import Path
from urllib.request import urlopen

root, scratch, address, no_tools, *chosen = sys.argv[1:]
chosen, left_out = ([], chosen[1:]) if chosen[:1] == ["--without"] else (chosen, [])

NO_ADDRESS = "localhost:no-port"

def write(name, steps, expected):
    """Writes the directory of a program."""
    directory = Path(scratch, name)
    (directory / "order").mkdir(parents=True)
    (directory / "expected").write_text(expected)
    (directory / "steps").write_text("".join(steps))

def file(path, body):
    return f"cat >{shlex.quote(path)} <<'END OF FILE'\n{body}\nEND OF FILE\n"

sys.path.append(f"{root}/tests/sdk/python")
from support.pages import blocks_of, sections_of

def steps_of(name, blocks):
    """Returns shell commands that save the files and run the commands in these blocks."""
    steps = []
    for before, kind, body in blocks:
        body = body.replace("localhost:8080", NO_ADDRESS)
        if kind == "sh":
            steps.append(body)
        elif kind != "text":
            path = re.search(r"`([^`]+)`:$", before)
            if not path:
                sys.exit(f"{name}: no file is named before the block that begins with {body.splitlines()[0]!r}")
            steps.append(file(path[1], body.rstrip("\n")))
    return steps

def add_program(name, blocks, setup=""):
    """Adds the program in these blocks. Only the examples in the guides have `setup` commands."""
    commands = [block for block in blocks if block.kind == "sh"]
    expected = [body for _, kind, body in blocks if kind == "text"]
    if not commands or len(expected) != 1:
        sys.exit(f"{name}: a program needs `sh` blocks that run it and one `text` block with lines that it prints")
    tools = sorted({line.split()[0] for block in commands for line in block.body.splitlines() if line})
    runs = [it for it in commands if not it.body.startswith(("pip install", "dotnet add"))] if setup else commands[-1:]
    start = blocks.index(runs[0])
    steps = [f"type {shlex.join(tools)} >/dev/null || exit {no_tools}\n", setup]
    output = shlex.quote(f"{scratch}/{name}/output")
    steps += [*steps_of(name, blocks[:start]), f"exec >{output}\n", *steps_of(name, blocks[start:])]
    programs.append(name)
    write(name, steps, expected[0])

def guide_setup(language):
    """Returns commands that follow setup.md on first use, and enter a clean copy of the resulting project."""
    steps = "".join(steps_of("setup.md", blocks_of(sections_of(Path(root, "docs/develop/setup.md"))[language])))
    fallback = f"cp {stand_in} .; sed -i s/AzureManaged/Grpc/ Examples.csproj; dotnet restore"
    steps = steps.replace("dotnet restore\n", f"dotnet restore || {{ {fallback}; }}\n")
    # Every example uses the same path, because NuGet restores a project again if it has moved.
    project, template = shlex.quote(f"{scratch}/guide"), shlex.quote(f"{scratch}/setup-{GUIDE_LANGUAGES[language]}")
    return f"""rm -rf {project}; mkdir {project}; cd {project}
if [ -d {template} ]; then cp -a {template}/. .; else
{steps}cp -a . {template}
fi
"""

GUIDE_LANGUAGES = {"C#": "csharp", "Python": "python"}
stand_in = shlex.quote(f"{root}/tests/quickstart/AzureManaged.cs")
programs = []

readme = sections_of(Path(root, "README.md"))["Your first workflow"]
sections = {"README": readme, **sections_of(Path(root, "docs/start/quickstart.md"))}
sections |= {page: sections_of(Path(root, page))["Quickstart"] for page in chosen if page.endswith(".md")}
for name, section in sections.items():
    if blocks := blocks_of(section):
        add_program(name, blocks)

for page in sorted(Path(root, "docs/develop").glob("*.md")):
    for example in (text for title, text in sections_of(page).items() if title.startswith("Example")):
        parts = {part.splitlines()[0]: part for part in example.split("\n### ")}
        languages = [title for title in parts if title in GUIDE_LANGUAGES]
        if not languages:
            sys.exit(f"{page.name}: an example needs a subsection named {' or '.join(GUIDE_LANGUAGES)}")
        for language in languages:
            text = "\n".join(part for title, part in parts.items() if title == language or title not in languages)
            add_program(f"develop/{page.stem}-{GUIDE_LANGUAGES[language]}", blocks_of(text), guide_setup(language))

# The page Connect names packages, and leaves the rest to the reader: this has it. tests/sdk/go runs the program in Go.
def maven(install):
    group, artifact, _ = re.search(r'"(.*)"', install)[1].split(":")
    # The pom of the Java section, with this package.
    pom = next(body for _, kind, body in blocks_of(sections["Java"]) if kind == "xml")
    pom = pom.replace("<artifactId>durabletask-client<", f"<artifactId>{artifact}<").replace("com.microsoft", group)
    return file("pom.xml", pom) + "mvn --quiet dependency:copy-dependencies\n"

def nuget(install):
    def project(version_of):
        packages = re.findall(r"dotnet add package (\S+)", install)
        references = "".join(f'<PackageReference Include="{name}" Version="{version}" />' for name, version in map(version_of, packages))
        return f"""<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
  </PropertyGroup>
  <ItemGroup>{references}</ItemGroup>
</Project>"""
    grpc = project(lambda name: (name.replace("AzureManaged", "Grpc"), "10.0.15" if "Hosting" in name else "1.28.0"))
    whole = project(lambda name: (name, "*"))
    return file("order.csproj", whole) + f"dotnet restore || {{ cp {stand_in} .\n{file('order.csproj', grpc)}}}\n"

CONNECT = {
    "python": (lambda install: install + "\n", "greet.py", "python greet.py"),
    "javascript": (lambda install: install + "\n", "greet.mjs", "node greet.mjs"),
    "java": (maven, "Greet.java", "java -cp 'target/dependency/*' Greet.java"),
    "dotnet": (nuget, "Program.cs", "dotnet run"),
    "rust": (lambda install: install + "\n", "src/main.rs", "cargo run"),
}
for snippet in json.load(urlopen(f"http://{address}/api/v1/connect"))["snippets"]:
    if snippet["language"] in CONNECT:
        install, path, command = CONNECT[snippet["language"]]
        steps = [f"type {command.split()[0]} >/dev/null || exit {no_tools}\n", install(snippet["install"])]
        steps += [file(path, snippet["code"].replace(address, NO_ADDRESS)), "exec >../output\n", command + "\n"]
        programs.append(f"Connect-{snippet['language']}")
        write(programs[-1], steps, '"Hello Tokyo!"\n')

if unknown := set(chosen + left_out) - set(programs):
    sys.exit(f"there is no program {', '.join(sorted(unknown))}; there are {', '.join(programs)}")
print("\n".join(name for name in chosen or programs if name not in left_out))
PYTHON
}

hub_of() {
    [[ "$1" == develop/* ]] && echo "${1#*/}" || echo default
}

# Runs `longhaul instance ARGUMENTS...` in the task hub of a program.
instance_in_hub_of() {
    "$(binary)" instance "${@:2}" --endpoint "http://$address" --hub "$(hub_of "$1")"
}

# Runs the instructions of a section. The file `output` exists as soon as all packages are installed and the program
# runs.
follow() {
    local dotnet
    case "$1" in
    README | Python | Connect-python | develop/*-python)
        [ -e "$scratch/venv" ] || python3 -m venv "$scratch/venv"
        export PATH="$scratch/venv/bin:$PATH"
        ;;
    Rust | Connect-rust)
        # The directory has the dependencies that tests/sdk/rust has compiled.
        export LONGHAUL="$root" CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$root/target}/new-project"
        ;;
    .NET | dotnet/* | Connect-dotnet | develop/*-csharp)
        # If this fails, the tool is missing, which `steps` reports.
        ! dotnet="$("$root/tests/sdk/dotnet/dotnet.sh")" || export PATH="${dotnet%/*}:$PATH"
        ;;
    esac
    export ENDPOINT="http://$address" TASKHUB="$(hub_of "$1")"
    export DURABLE_TASK_SCHEDULER_CONNECTION_STRING="Endpoint=$ENDPOINT;TaskHub=$TASKHUB;Authentication=None"
    if [[ "$1" == develop/* ]]; then
        mkdir -p "$scratch/bin"
        ln -sf "$(realpath "$(command -v "$(binary)")")" "$scratch/bin/longhaul"
        export PATH="$scratch/bin:$PATH" LONGHAUL_ENDPOINT="http://$address" LONGHAUL_HUB="$TASKHUB"
    fi
    cd "$scratch/$1/order"
    exec timeout --kill-after=10 "$PROGRAM_WITHIN_S" bash -e ../steps
}

export NO_COLOR=1 PYTHONDONTWRITEBYTECODE=1 npm_config_prefer_offline=true
# Prevents builds of .NET from leaving processes behind that wait for the next build.
export MSBUILDDISABLENODEREUSE=1 UseSharedCompilation=false DOTNET_CLI_TELEMETRY_OPTOUT=1
# Saves CPU time in the many short .NET builds: no analyzers, and little optimization of code that is about to exit.
export RunAnalyzers=false DOTNET_TieredPGO=0 DOTNET_TC_CallCountThreshold=ffff DOTNET_gcServer=0

passed=0 failed=0 skipped=0
start_server
names="$(read_pages "$@")"
for name in $names; do
    here="$scratch/$name" status=0 began=$SECONDS
    bystander="$(instance_in_hub_of "$name" start OtherApplication -o name)"
    follow "$name" </dev/null >"$here/log" 2>&1 &
    program=$!
    wait "$program" || status=$?
    # timeout(1) leads a process group, in which a failed command can leave workers behind.
    kill -- "-$program" 2>/dev/null || true
    program=""
    if ! instance_in_hub_of "$name" list --query "id:$bystander status:pending" -o name | grep -q .; then
        echo "FAILED: $name took the work of another application"
        failed=$((failed + 1))
    elif [ "$status" -eq 0 ] && grep -aFxf "$here/expected" "$here/output" | uniq | cmp -s - "$here/expected"; then
        echo "ok: $name printed $(paste -sd " " "$here/expected") after $((SECONDS - began)) s"
        passed=$((passed + 1))
    elif [ "$status" -eq "$NO_TOOLS" ]; then
        echo "SKIPPED: $name: $(sed 's/.*type: //' "$here/log")"
        skipped=$((skipped + 1))
    elif [ ! -e "$here/output" ] && grep -Eq "$NO_REGISTRY" "$here/log"; then
        echo "SKIPPED: $name: its registry is unavailable, or lacks one of its packages"
        skipped=$((skipped + 1))
    else
        cat "$here/log" "$here/output" 2>/dev/null || true
        # Maven may end without a newline.
        echo
        echo "FAILED: $name ended with status $status and did not print $(cat "$here/expected")"
        failed=$((failed + 1))
    fi
done
[ "$failed" -eq 0 ] || tail -n 50 "$scratch/server.log"
[ "$skipped" -eq 0 ] && more="" || more=", $skipped skipped"
echo "$passed passed, $failed failed$more"
[ "$failed" -eq 0 ]
