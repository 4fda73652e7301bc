#!/usr/bin/env bash
# Installs the library of Durable Functions for a language on first use, and prints what Support/LanguageWorker.cs needs to find it:
# for `python` an interpreter, for `node` a directory of modules, and for `java` a class path.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
sdk="$here/../../../sdk"

case "${1:-}" in
python)
    "$sdk/python/venv.sh" "$here/python/requirements.txt"
    ;;
node)
    modules="$("$sdk/javascript/modules.sh" "$here/node")"
    echo "$modules/node_modules"
    ;;
java)
    # A runtime alone cannot start a source file.
    type javac >/dev/null
    class_path="$(mktemp)"
    trap 'rm -f "$class_path"' EXIT
    # Maven prints escape sequences without a newline, also when it succeeds.
    cd "$sdk/java"
    if ! output="$(mvn --batch-mode --quiet dependency:build-classpath -Dmdep.outputFile="$class_path" 2>&1)"; then
        echo "$output" >&2
        exit 1
    fi
    cat "$class_path"
    ;;
*)
    echo "usage: $0 python|node|java" >&2
    exit 2
    ;;
esac
