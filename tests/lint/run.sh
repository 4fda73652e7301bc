#!/usr/bin/env bash
# Lints Python, shell, TypeScript, JavaScript, Go, GitHub's workflows and benches/, checks the types of Python outside tests, and checks
# the licences and sources of the crates. Files in older-files.txt are left out.
# The last line printed is "N passed, M failed", with ", K skipped" if a tool is unavailable.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
cd "$here/../.."
passed=0 failed=0 skipped=0

# Prints the files that match a pattern and are not in older-files.txt, also those that are not committed yet.
new_files() { # PATTERN...
    local file
    git ls-files --cached --others --exclude-standard -- "$@" | while read -r file; do
        if [ -f "$file" ] && ! grep -Fxq "$file" "$here/older-files.txt"; then echo "$file"; fi
    done
}

check() { # NAME COMMAND...
    if "${@:2}"; then
        echo "ok: $1"
        passed=$((passed + 1))
    else
        echo "FAILED $1"
        failed=$((failed + 1))
    fi
}

skip() { # TOOL
    echo "SKIPPED: $1 is unavailable"
    skipped=$((skipped + 1))
}

# Runs a command with the lines of FILES as further arguments, unless there are none.
on_files() { # FILES COMMAND...
    printf %s "$1" | xargs --no-run-if-empty --delimiter='\n' "${@:2}"
}

# `go vet` takes whole packages. Its findings in older files are left out.
vet() { # FILES
    local file findings
    for file in $1; do
        [ -z "$(gofmt -l "$file")" ] || { gofmt -d "$file"; return 1; }
        findings="$(cd "$(dirname "$file")" && go vet . 2>&1)" && continue
        if grep -F "$(basename "$file"):" <<<"$findings"; then return 1; fi
        grep -q '\.go:[0-9]' <<<"$findings" || { echo "$findings"; return 1; }
    done
}

# Without this, a failure of git would look like a checkout without new files.
if ! git ls-files --error-unmatch tests/lint/older-files.txt >/dev/null; then
    echo "the linters need a Git clone; they cannot run in a source archive" >&2
    exit 1
fi

python="$(tests/sdk/python/venv.sh "$here/requirements.txt")"
check ruff on_files "$(new_files '*.py')" "$python" -m ruff check --no-cache --config "$here/ruff.toml"
check mypy on_files "$(new_files '*.py' ':!tests' ':!ui/test')" "$python" -m mypy --strict --cache-dir /dev/null

if shellcheck="$(tests/conda-program.sh shellcheck 0.11.0)"; then
    check shellcheck on_files "$(new_files '*.sh' '.ci/run')" "$shellcheck" --external-sources
else
    skip shellcheck
fi

if actionlint="$(tests/conda-program.sh actionlint 1.7.12)"; then
    check actionlint "$actionlint" -shellcheck "$shellcheck" .github/workflows/*.yml
else
    skip actionlint
fi

if type node npm >/dev/null; then
    oxlint="$(tests/sdk/javascript/modules.sh "$here")/node_modules/.bin/oxlint"
    check oxlint on_files "$(new_files '*.ts' '*.tsx' '*.js' '*.mjs' '*.cjs')" "$oxlint" --deny-warnings --react-plugin
else
    skip Node.js
fi

if type go >/dev/null; then
    check "go vet" vet "$(new_files '*.go')"
else
    skip Go
fi

# The comparison with Restate is a workspace of its own.
restate=(--manifest-path benches/restate/Cargo.toml)
check "rustfmt of benches" cargo fmt --check "${restate[@]}"
# All checkouts share the target directory, and cargo would take the result of another one if these files were older.
touch benches/restate/src/main.rs
check "clippy of benches" cargo clippy --quiet --locked "${restate[@]}" --target-dir "${CARGO_TARGET_DIR:-target}/restate" -- --deny warnings
check "C of benches" cc -fsyntax-only -Wall -Wextra -Werror benches/*.c benches/restate/*.c

# So are the fuzz targets. A search would rewrite an outdated lock file.
check "lock file of the fuzz targets" cargo tree --locked --depth 0 --manifest-path chaos/fuzz/libfuzzer/Cargo.toml

if deny="$(tests/conda-program.sh cargo-deny 0.19.0)"; then
    check "cargo deny" "$deny" --log-level error --locked check licenses bans sources
else
    skip cargo-deny
fi

[ "$skipped" -eq 0 ] && more="" || more=", $skipped skipped"
echo "$passed passed, $failed failed$more"
[ "$failed" -eq 0 ]
