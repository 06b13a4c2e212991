# Three nodes with TLS on one machine. See docs/operations/deployment.md.
name: granary

x-node: &node
  image: granary:dev
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 45s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  depends_on:
    certs: {condition: service_completed_successfully}
  environment:
    GRANARY_DATA_DIR: /var/lib/granary/data
    TMPDIR: /var/lib/granary # the sorts of a long history do not fit in memory
    GRANARY_CERTS_DIR: /etc/granary/certs
    GRANARY_JOIN: n0:7082,n1:7082,n2:7082
    GRANARY_BOOTSTRAP_EXPECT: "3"
    GRANARY_NODES_PER_HOST: "3"
    GRANARY_LISTEN_API: 0.0.0.0:7080
    GRANARY_LISTEN_PEER: 0.0.0.0:7081
    GRANARY_LISTEN_GOSSIP: 0.0.0.0:7082
  healthcheck:
    test: [CMD, granary, kind, ls, --target, "127.0.0.1:7080"]
    interval: 10s
    start_period: 1m

services:
  certs:
    image: granary:dev
    pull_policy: build
    build: {context: .., dockerfile: deploy/Dockerfile}
    entrypoint: [sh, -c]
    command: ["test -f /etc/granary/certs/ca.crt || granary cert init /etc/granary/certs --hosts n0,n1,n2"]
    volumes: ["certs:/etc/granary/certs"]
  n0:
    <<: *node
    command: start --node-name n0 --advertise-api n0:7080 --advertise-peer n0:7081 --advertise-gossip n0:7082
    ports: ["127.0.0.1:7080:7080"]
    volumes: ["n0:/var/lib/granary", "certs:/etc/granary/certs:ro"]
  n1:
    <<: *node
    command: start --node-name n1 --advertise-api n1:7080 --advertise-peer n1:7081 --advertise-gossip n1:7082
    ports: ["127.0.0.1:7180:7080"]
    volumes: ["n1:/var/lib/granary", "certs:/etc/granary/certs:ro"]
  n2:
    <<: *node
    command: start --node-name n2 --advertise-api n2:7080 --advertise-peer n2:7081 --advertise-gossip n2:7082
    ports: ["127.0.0.1:7280:7080"]
    volumes: ["n2:/var/lib/granary", "certs:/etc/granary/certs:ro"]

volumes:
  certs:
  n0:
  n1:
  n2:
