# syntax=docker/dockerfile:1
#
# Builds the image from these sources, under the name that the Compose files use: docker compose --file deploy/compose.yaml build
#
# The last stage has the files and settings that `cargo xtask image --fast` writes, which needs no Docker. To name the commit in
# `longhaul version`, add: --build-arg LONGHAUL_COMMIT="$(git rev-parse HEAD)"

FROM node:26-bookworm-slim AS dashboard
WORKDIR /src/ui
COPY ui ./
COPY docs/reference/openapi.json /src/docs/reference/
RUN --mount=type=cache,target=/root/.npm bash build.sh

FROM rust:1.100-bookworm AS build
WORKDIR /src
# `cargo xtask image` needs Node.js and npm to see that the dashboard is up to date.
COPY --from=dashboard /usr/local/bin /usr/local/bin
COPY --from=dashboard /usr/local/lib/node_modules /usr/local/lib/node_modules
COPY . .
COPY --from=dashboard /src/ui ui/
ARG LONGHAUL_COMMIT
# The caches have the compiled dependencies, so that a later build compiles only what has changed.
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/root/.cache/longhaul \
    --mount=type=cache,target=/src/target \
    cargo xtask image --fast /tmp/image.tar
# The layer is the largest file of the image.
RUN mkdir /tmp/image /layer \
    && tar --extract --file /tmp/image.tar --directory /tmp/image \
    && tar --extract --gzip --file "$(ls -S /tmp/image/blobs/sha256/* | head -n 1)" --directory /layer

FROM scratch
COPY --from=build /layer/ /
COPY --from=build --chown=65532:0 --chmod=0770 /layer/data /data
COPY --from=build --chown=65532:0 --chmod=0770 /layer/backups /backups
COPY --from=build --chown=65532:0 --chmod=0770 /layer/config /config
ENV PATH=/usr/bin LONGHAUL_DEFAULT_HOST=0.0.0.0 LONGHAUL_NODE_FILE=/data/.node.json
USER 65532:65532
WORKDIR /data
VOLUME /data
EXPOSE 8080 8082
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["longhaul", "probe"]
ENTRYPOINT ["longhaul"]
CMD ["dev"]
