# A cluster of three nodes on one machine, to try what happens when nodes stop: docker compose stop n2
# SDKs connect to any node: https://localhost:8080, 8180 and 8280. docs/start/install.md shows how to get a key and the CA certificate.

name: longhaul-cluster

x-node: &node
  image: longhaul:0.6.0
  command: [server, --data, /data/longhaul-data, --host, 0.0.0.0]
  depends_on:
    init: { condition: service_completed_successfully }

services:
  # Generates the configuration, keys and certificates of all nodes, unless they exist.
  init:
    <<: *node
    # If the image does not exist, Compose builds it from this repository, once for all nodes.
    build: ..
    command: [cluster, init, n1=n1, n2=n2, n3=n3, --in-place, --dir, /config/cluster]
    depends_on: {}
    healthcheck: { disable: true }
    volumes: ["config:/config"]
  n1:
    <<: *node
    environment: { LONGHAUL_CONFIG: /config/cluster/n1/longhaul.toml }
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8082:8082"]
    volumes: ["n1:/data", "config:/config:ro"]
  n2:
    <<: *node
    environment: { LONGHAUL_CONFIG: /config/cluster/n2/longhaul.toml }
    ports: ["127.0.0.1:8180:8080", "127.0.0.1:8182:8082"]
    volumes: ["n2:/data", "config:/config:ro"]
  n3:
    <<: *node
    environment: { LONGHAUL_CONFIG: /config/cluster/n3/longhaul.toml }
    ports: ["127.0.0.1:8280:8080", "127.0.0.1:8282:8082"]
    volumes: ["n3:/data", "config:/config:ro"]

volumes:
  config:
  n1:
  n2:
  n3:
