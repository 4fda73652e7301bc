#!/usr/bin/env bash
# Takes the place of the program by whose name it is called, in the tests of xtask. In the directory $STAND_INS, it appends each
# call to `calls`, and keeps what was published in `published/`.
#
# FAIL_BEFORE and FAIL_AFTER are numbers of lines in `calls`. That call fails before or after it has had its effect.
# With SKIP, the README's program is skipped.
set -euo pipefail
call="${0##*/} $*"
published="$STAND_INS/published"
last="${*: -1}"

echo "$call" >>"$STAND_INS/calls"
mapfile -t calls <"$STAND_INS/calls"
[ -d "$published" ] || mkdir "$published"

refuse() { # MESSAGE
    echo "$1" >&2
    exit 1
}

# Registries of packages accept each version once.
publish_once() { # NAME
    [ ! -e "$published/$1" ] || refuse "$1 exists already"
    : >"$published/$1"
}

require() { # FILE...
    local file
    for file in "$@"; do [ -e "$file" ] || refuse "$file does not exist"; done
}

[ "${#calls[@]}" != "${FAIL_BEFORE:-}" ] || refuse "connection refused"
case "$call" in
"gh release view "*)
    [ -e "$published/draft" ] || refuse "release not found"
    if [ -e "$published/release" ]; then echo false; else echo true; fi
    ;;
"gh release create "*) publish_once draft ;;
"gh release upload "*)
    require "$published/draft"
    [[ ! -e "$STAND_INS/assets" || "$call" = *--clobber* ]] || refuse "an asset exists already"
    mkdir -p "$STAND_INS/assets"
    for argument in "$@"; do [[ "$argument" != /* ]] || cp "$argument" "$STAND_INS/assets"; done
    ;;
"gh release edit "*) cp "$last" "$published/release" ;;
"gh release download "*) cp "$STAND_INS/assets"/* "$last" ;;
"skopeo login "* | "helm registry login "*) cat >"$STAND_INS/${0##*/}-password" ;;
"skopeo copy "*)
    source="${*: -2:1}"
    require "$STAND_INS/skopeo-password" "${source#oci-archive:}"
    : >"$published/image"
    ;;
"helm package "*) cp "$2/values.yaml" "$last/longhaul-$VERSION.tgz" ;;
"helm push "*)
    require "$STAND_INS/helm-password"
    cp "$2" "$published/chart"
    ;;
"helm template "*) echo "image: $(cat "$published/chart"):$VERSION" ;;
"cargo info "*) [ -e "$published/${last%@*}" ] || refuse "error: could not find \`$last\` in registry" ;;
"cargo publish "*)
    [ "$last" != longhaul-client ] || require "$published/longhaul-contract"
    [ "$last" != longhaul ] || require "$published/longhaul-client"
    publish_once "$last"
    ;;
"dotnet nuget push "*)
    require "$3"
    [[ -e "$published/${3##*/}" && "$call" = *--skip-duplicate* ]] || publish_once "${3##*/}"
    ;;
*" --version") echo "longhaul $VERSION (0123456789ab)" ;;
"run.sh README")
    echo "$LONGHAUL_BIN${LONGHAUL_IMAGE:+ $LONGHAUL_IMAGE}" >>"$STAND_INS/servers"
    if [ -n "${SKIP:-}" ]; then echo "0 passed, 0 failed, 1 skipped"; else echo "1 passed, 0 failed"; fi
    ;;
"sudo env "*) "$@" ;;
esac
[ "${#calls[@]}" != "${FAIL_AFTER:-}" ] || refuse "connection reset"
