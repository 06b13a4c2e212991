# The configuration of a node: granary start --config granary.yaml
#
# Every key with its default, so this file changes nothing: keep what you set. A flag wins over a variable of the
# environment (GRANARY_LISTEN_API, GRANARY_LIMITS_CONNECTIONS), that over the file, and the file over the default.
# granary start --config granary.yaml --print-config shows what is in force, and where each value comes from.

cluster:
  # The name of the cluster. Nodes of another name are not let in, so that two clusters on one network
  # stay two.
  name: granary

node:
  # What people call this node. Nothing depends on it; without one it is called after its number.
  name: ""

  # What fails together with this node: a rack, a room, a zone of a cloud.
  zone: ""

# The folder of the journal. Needed; a relative one is below the folder that the program is started
# in. One node has it at a time.
data_dir: ""

listen:
  # Where clients call: gRPC and JSON on one port, with /metrics and health. Port 0 takes any that is
  # free.
  api: 127.0.0.1:7080

  # Where the other nodes of the cluster call.
  peer: 127.0.0.1:7081

  # Where nodes find each other, by TCP and UDP on the same port.
  gossip: 127.0.0.1:7082

advertise:
  # By which address clients reach listen.api. Empty: as it listens.
  api: ""

  # By which address other nodes reach listen.peer. Empty: as it listens.
  peer: ""

  # By which address other nodes reach listen.gossip. Empty: as it listens.
  gossip: ""

# Gossip addresses of other nodes, of which one that answers is enough. A node that has some never
# forms a cluster alone: it joins one, or forms one together with those it was told to expect. Its own
# address may be among them.
join: []

# How many empty nodes form a new cluster together; each is given the same number, and all wait for
# one another. 0 with join: join a cluster that is there. 0 or 1 without: a cluster of one. A node
# that is in a cluster already does not look at it.
bootstrap_expect: 0

# The file with the key that gossip is encrypted with, the same on all nodes: granary key generate
# FILE makes one. Nodes without the key are not heard.
gossip_key_file: ""

# Allows addresses that other machines can reach, and gossip without a key, although there is no TLS
# and no authentication yet: whoever reaches a port may read and write everything.
insecure: false

# How many nodes hold each shard of a cluster that is formed: 1, 3 or 5. While there are fewer nodes,
# as many as there are. A cluster keeps the number it has.
replication_factor: 3

# How many shards a cluster that is formed has, a power of two up to 65536. 0 takes four for each
# core, 8 to 64; where 3 nodes or more are expected, two for each core of all of them, 16 to 256. A
# cluster keeps the number it has, but for shards that are hot and split.
shards: 0

# How much memory grains may take while they are loaded. The process takes about twice that and 448
# MiB.
memory_budget: 256MiB

# The largest encoded state that a grain may grow to, 1MiB to 256MiB. An event that would grow it
# further becomes a dead letter. Use the same value on all nodes.
max_state_size: 64MiB

# What clients can make the node do, each by its name: limits.connections: 500. granary start --help
# lists them.
limits:
  connections: 10000 # connections open at once; further ones are closed
  sniff-timeout: 5s # for a connection's first bytes
  header-timeout: 10s # for the HTTP/2 handshake, or the headers of an HTTP/1.1 request
  header-bytes: 32768 # bytes of a request's headers
  body-timeout: 2m # for an HTTP/1.1 request from its headers to its answer
  idle-timeout: 5m # that a connection may be open without a call
  ping-after: 30s # of silence, then an HTTP/2 client is asked whether it is there
  ping-timeout: 10s # for its answer; then it is cut
  ping-every: 5s # at least, between the pings of a client; one that pings faster is cut
  streams: 1024 # calls and streams open at once on one HTTP/2 connection; further ones wait
  window: 256 # unanswered batches of one stream; beyond, it is not read from
  stream-in-flight: 33554432 # bytes of those
  in-flight: 268435456 # bytes of unanswered batches of all streams and calls; beyond, calls are refused and streams not read from
  send-timeout: 30s # that a client may leave the answers of a stream unread; then the stream is cut

# How long the handler of an event may run, at least 10ms. Then the event becomes a dead letter.
turn_limit: 10s

# Whether the node runs in a process of its own that is started again when it dies.
supervise: true

# Whether Prometheus metrics are served at /metrics of listen.api.
metrics: true

# Whether the process's CPU and memory profiles are served at /debug/pprof/ of listen.api, for anyone
# who can reach it.
profiles: false

log:
  # The least level of log lines: debug, info, warn or error. They go to standard error.
  level: warn

  # The form of log lines: text or json.
  format: text
