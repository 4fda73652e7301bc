#!/usr/bin/env bash
# Runs the image that LONGHAUL_IMAGE names as if it were the program `longhaul`, with this machine's network. As LONGHAUL_BIN, it
# lets a suite test an image. The container has a /tmp of its own, in which the suite's data directory is created.
exec docker run --rm --network host "${LONGHAUL_IMAGE:?which image?}" "$@"
