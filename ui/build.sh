#!/usr/bin/env bash
# Builds the dashboard into dist/, which the server embeds; does nothing if that was made from what is here. Needs Node
# and npm.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

hash() { sha256sum | cut -c1-16; }

# None of the packages needs its install script, so none gets to run.
packages="$({ node --version; cat package-lock.json; } | hash)"
if [ "$(cat node_modules/.complete 2>/dev/null)" != "$packages" ]; then
    npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >&2
    echo "$packages" > node_modules/.complete
fi

sources="$({ echo "$packages"; find src public ./*.* ../docs/reference/openapi.json -type f ! -name schemas.ts -print0 | sort -z | xargs -0 sha256sum; } | hash)"
if [ "$(cat node_modules/.built 2>/dev/null)" != "$sources" ] || [ ! -e dist/index.html ]; then
    npm run --silent build >&2
    echo "$sources" > node_modules/.built
fi
