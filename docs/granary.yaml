# Node configuration: granary start --config granary.yaml
#
# Every key is shown with its default; only data_dir is required. Flags override environment variables
# (GRANARY_LISTEN_API, GRANARY_LIMITS_CONNECTIONS), which override this file.
# Add --print-config to see the effective values and their sources.

cluster:
  # Cluster name. Nodes with a different cluster name cannot join.
  name: granary

node:
  # Display name of this node. Without one, the node is shown by its id.
  name: ""

  # Failure domain of this node, such as a rack or an availability zone.
  zone: ""

# Data directory, used by one node at a time. Required. A relative path starts at the working
# directory.
data_dir: ""

listen:
  # Listen address for gRPC, JSON, metrics and health checks. Port 0 picks a free port.
  api: 127.0.0.1:7080

  # Listen address for traffic between nodes.
  peer: 127.0.0.1:7081

  # Listen address for gossip, TCP and UDP.
  gossip: 127.0.0.1:7082

advertise:
  # API address advertised to clients. Defaults to listen.api.
  api: ""

  # Peer address advertised to other nodes. Defaults to listen.peer.
  peer: ""

  # Gossip address advertised to other nodes. Defaults to listen.gossip.
  gossip: ""

# Gossip addresses of seed nodes, which may include this node. One reachable seed is enough. A node
# with seeds never bootstraps a cluster alone. Required on every node of a cluster with several.
join: []

# Number of empty nodes that wait for each other to bootstrap a cluster; use the same value on each.
# With join, 0 joins an existing cluster. Without join, 0 or 1 creates a single-node cluster. Ignored
# once the node is a member.
bootstrap_expect: 0

# File with the gossip encryption keys, one per line, the same on all nodes. Create it with granary
# key generate FILE. Defaults to gossip.key in certs_dir.
gossip_key_file: ""

# Directory with ca.crt, node.crt and node.key, reloaded every second. Enables TLS and authentication.
# Create it with granary cert init DIR.
certs_dir: ""

# With certs_dir, require refuses plaintext. A running plaintext cluster first moves to allow (accept
# both, dial plaintext), then to prefer (accept both, dial TLS).
tls_mode: require

auth:
  # Calls and events per second on this node for each credential without its own limit. Administrators
  # and nodes are exempt. 0 means no limit.
  rate_limit: 0

  # How long cached API keys and revocations are trusted while their shard is unavailable, at least 5s.
  max_staleness: 1m0s

oidc:
  # URL of the OpenID Connect provider whose tokens are accepted. Needs certs_dir and oidc.audience.
  issuer: ""

  # Value that the aud claim of an OIDC token must contain.
  audience: ""

  # Claim that lists a token's roles as granary:ROLE. Dots lead into nested objects.
  roles_claim: roles

  # Roles by a token's subject, as SUBJECT=ROLE,ROLE entries separated by spaces or line breaks.
  subject_roles: ""

  # Roles by a value of the roles claim, as GROUP=ROLE,ROLE entries separated by spaces or line breaks.
  # Put a group with spaces or commas in double quotes.
  group_roles: ""

  # Comma-separated client ids, besides oidc.audience, whose access tokens need no aud claim (Cognito).
  client_ids: ""

  # Id of an OIDC client. With it, the console has a sign-in button.
  console_client_id: ""

  # File with the secret of the console's client, unless that is public. Read on each use.
  console_client_secret_file: ""

  # Scopes that the console requests, separated by spaces.
  console_scopes: openid profile

# Allow non-loopback listen addresses without TLS, and gossip without a key. Without TLS, anyone who
# can reach a port can read and write all data.
insecure: false

# Replicas per shard: 1, 3 or 5. Fixed at bootstrap; a node with another value does not start. A
# cluster with fewer nodes keeps one replica on each.
replication_factor: 3

# Number of shards at bootstrap, a power of two up to 65536; only splits change it later. The default
# is 4 per CPU (8 to 64) or, when 3 or more nodes bootstrap, 1 per CPU across all nodes (16 to 256).
# Each node counts as at least 4 CPUs.
shards: 0

# Memory for active grains, shared by the node's shards. auto is up to a quarter of the node's memory.
# The process uses up to about twice this, plus storage.cache_size and 192 MiB.
memory_budget: auto

# CPUs that the node can count on, such as a pod's request: 2, 0.5 or 500m. The load metrics and
# automatic sizes follow it, but the node may use more. auto is the machine's CPUs or the cgroup
# quota.
cpus: auto

# Number of nodes that share the machine's or container's memory. Automatic sizes use an equal part.
nodes_per_host: 1

# The largest encoded state that a grain may grow to, 1MiB to 256MiB. An event that would grow it
# further becomes a dead letter. Use the same value on all nodes.
max_state_size: 64MiB

storage:
  # Memory for the store's block cache and memtables, at least 192MiB. auto is 1/16 of the node's
  # memory, and at least 320MiB.
  cache_size: auto

  # Compactions that may run at once when the store has a backlog. auto is half of the CPUs, 1 to 8.
  max_compactions: auto

archive:
  # Shared archive for sealed history, the same on all nodes: a path, file:///PATH or
  # s3://BUCKET/PREFIX. Without it, every replica keeps the segments in its data directory.
  url: ""

  # Amount of a shard's log that is sealed into one segment, 64KiB to 1GiB.
  seal_size: 64MiB

  # Time after which a shard's new events are sealed, however few they are.
  seal_age: 1h0m0s

  # How often nodes apply retention policies and delete unused segments.
  retention_interval: 10m0s

  # Time before a deleted grain's records are erased. A longer one lets a rewrite serve more deletions.
  erase_delay: 1h0m0s

tuning:
  # Goal for the 99th percentile of commit latency, 1ms to 10s. Enables self-tuning.
  latency_goal: off

  # Pins the group commit delay, 0s to 10ms. auto is learned, or 600µs without a latency goal.
  commit_delay: auto

  # Pins the size at which a shard closes a log entry, 16KiB to 256KiB. auto is learned, or 64KiB
  # without a latency goal.
  batch_size: auto

  # Pins the most bytes per second of background work, at least 8MiB. auto is learned, or unlimited
  # without a latency goal.
  background_budget: auto

# Gateway limits on connections, timeouts and requests in flight. granary start --help lists them.
limits:
  connections: 10000 # maximum open connections; further ones are closed
  sniff-timeout: 5s # timeout for a connection's first bytes
  header-timeout: 10s # timeout for the HTTP/2 handshake or HTTP/1.1 request headers
  header-bytes: 32768 # maximum size of request headers, in bytes
  body-timeout: 2m # timeout for an HTTP/1.1 request, from headers to response
  idle-timeout: 5m # how long a connection may stay open without a call
  ping-after: 30s # idle time before an HTTP/2 keepalive ping is sent
  ping-timeout: 10s # how long to wait for a ping response before closing the connection
  ping-every: 5s # minimum interval between client pings; faster clients are disconnected
  streams: 1024 # maximum concurrent calls and streams per HTTP/2 connection; further ones wait
  window: 256 # maximum unacknowledged batches per stream; reading pauses at the limit
  stream-in-flight: 33554432 # maximum unacknowledged bytes per stream
  in-flight: 268435456 # maximum unacknowledged bytes per node; at the limit, calls are refused and streams pause
  send-timeout: 30s # how long a client may leave responses unread before its stream is closed
  sql-queries: 8 # maximum concurrent SQL queries; further ones wait 3s, then are refused
  sql-timeout: 10m # time limit of an SQL query, including the delivery of its rows
  sql-memory: 268435456 # maximum bytes of SQLite memory per query, 16 MiB to 4 GiB
  sql-temp-space: 68719476736 # maximum bytes of temporary files per SQL query, in TMPDIR
  history-timeout: 24h0m # time limit of a backtest or a training export; sql-timeout if only that is set

# Time limit for an event handler, at least 10ms. An event that exceeds it becomes a dead letter.
turn_limit: 10s

# How long a node keeps serving after SIGTERM while it reports that it is not ready, so that load
# balancers stop using it first. A drained node waits at least 10s.
shutdown_delay: 0s

# Time after which a client is asked to reconnect, so that a load balancer can spread connections to
# new nodes. Open calls and streams continue. 0 means never.
max_connection_age: 0s

# Directory with the token, ca.crt and namespace of a Kubernetes service account. The node, which must
# have its pod's name, then drains when its StatefulSet shrinks, and stops only when it can be spared.
kubernetes_dir: ""

# Keep the versions that this binary adds inactive until granary upgrade finalize, so that nodes can
# be rolled back. Without effect if it adds none.
hold_upgrade: false

# Comma-separated kinds that this binary lacks on purpose. Their grains stay stored, and their sends
# and reminders become dead letters.
retired_kinds: ""

# Comma-separated kinds whose fields may have other types or numbers than before. Stored values of
# such fields are lost or misread. Remove the setting after the deploy.
redefined_kinds: ""

# Run the node as a child process and restart it after a crash.
supervise: true

# Serve Prometheus metrics at /metrics on the API port.
metrics: true

# Serve CPU and memory profiles at /debug/pprof/ on the API port. With TLS, they need the admin role.
profiles: false

# Comma-separated origins, such as http://granary.internal:7080, whose pages may call this node. The
# console needs it only at a host name without HTTPS.
trusted_origins: ""

tracing:
  # URL of an OTLP/HTTP collector, such as http://collector:4318. Tracing is off without it.
  endpoint: ""

  # Fraction of requests without a traceparent that start a trace, 0 to 1.
  ratio: 0

# YAML file with the allowed webhook URLs and the Kafka brokers and sources, the same on all nodes.
connectors_file: ""

log:
  # Minimum log level: debug, info, warn or error. Logs go to standard error.
  level: warn

  # Log format: text or json.
  format: text
