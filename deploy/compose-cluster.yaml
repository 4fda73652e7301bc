# A cluster of three nodes on one machine, to try what happens when nodes stop: docker compose stop n2
# SDKs connect to any node: http://localhost:8080, 8180 and 8280.

name: longhaul-cluster

x-node: &node
  image: longhaul:0.6.0
  command: [server, --host, 0.0.0.0]

x-environment: &environment
  LONGHAUL_CLUSTER__PEERS: n1=n1:8081,n2=n2:8081,n3=n3:8081
  # The network of this file is private, and only this machine reaches the published ports.
  LONGHAUL_CLUSTER__PLAINTEXT: "true"
  LONGHAUL_AUTH__ANONYMOUS: admin

services:
  n1:
    <<: *node
    # If the image does not exist, Compose builds it from this repository, once for all nodes.
    build: ..
    environment: { <<: *environment, LONGHAUL_CLUSTER__NAME: n1 }
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8082:8082"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment: { <<: *environment, LONGHAUL_CLUSTER__NAME: n2 }
    ports: ["127.0.0.1:8180:8080", "127.0.0.1:8182:8082"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment: { <<: *environment, LONGHAUL_CLUSTER__NAME: n3 }
    ports: ["127.0.0.1:8280:8080", "127.0.0.1:8282:8082"]
    volumes: ["n3:/data"]

volumes:
  n1:
  n2:
  n3:
