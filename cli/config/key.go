package config

import (
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// Key is one thing that can be set.
type Key struct {
	// Name in a file, with a dot between the levels.
	Name string
	// Flag of it, without the dashes.
	Flag string
	// Usage of the flag, with the word for its value in back quotes.
	Usage string
	// Doc says in sentences what it is; [Table] and [Sample] show it.
	Doc string
	// Alone tells that it makes sense for a node on its own, which `granary dev` starts.
	Alone bool
	value func(*Config) Value
}

// variablePrefix begins the name of each variable of the environment that sets something.
const variablePrefix = "GRANARY_"

// Variable of the environment that sets it.
func (k Key) Variable() string { return variableOf(k.Name) }

func variableOf(name string) string {
	return variablePrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(name))
}

// Default value, as text.
func (k Key) Default() string {
	c := Default()
	return k.value(&c).String()
}

// Names of keys that more than one place speaks of.
const (
	keyDataDir   = "data_dir"
	keyAPI       = "listen.api"
	keyJoin      = "join"
	keyExpect    = "bootstrap_expect"
	keyGossipKey = "gossip_key_file"
	keyFactor    = "replication_factor"
	keyShards    = "shards"
	keyTurnLimit = "turn_limit"
	keyStateSize = "max_state_size"
	keyCacheSize = "storage.cache_size"
	keyLimits    = "limits"

	keyNodesPerHost = "nodes_per_host"
)

// Keys are all keys, in the order in which they are best read.
func Keys() []Key {
	return []Key{
		{Name: "cluster.name", Flag: "cluster-name", Usage: "cluster `name`; must match on all nodes",
			Doc:   "Cluster name. Nodes with a different cluster name cannot join.",
			value: func(c *Config) Value { return label{&c.ClusterName} }},
		{Name: "node.name", Flag: "node-name", Usage: "display `name` of this node",
			Doc:   "Display name of this node. Without one, the node is shown by its id.",
			value: func(c *Config) Value { return label{&c.NodeName} }},
		{Name: "node.zone", Flag: "node-zone", Usage: "`name` of this node's failure domain",
			Doc:   "Failure domain of this node, such as a rack or an availability zone.",
			value: func(c *Config) Value { return label{&c.NodeZone} }},
		{Name: keyDataDir, Flag: "data-dir", Usage: "data `directory` (default: a temporary one)", Alone: true,
			Doc: "Data directory, used by one node at a time. Required. " +
				"A relative path starts at the working directory.",
			value: func(c *Config) Value { return localPath{text{&c.DataDir}} }},
		{Name: keyAPI, Flag: "listen", Usage: "API listen address; port 0 picks a free port", Alone: true,
			Doc:   "Listen address for gRPC, JSON, metrics and health checks. Port 0 picks a free port.",
			value: func(c *Config) Value { return address{&c.Listen.API, false} }},
		{Name: "listen.peer", Flag: "listen-peer", Usage: "peer listen address",
			Doc:   "Listen address for traffic between nodes.",
			value: func(c *Config) Value { return address{&c.Listen.Peer, false} }},
		{Name: "listen.gossip", Flag: "listen-gossip", Usage: "gossip listen address (TCP and UDP)",
			Doc:   "Listen address for gossip, TCP and UDP.",
			value: func(c *Config) Value { return address{&c.Listen.Gossip, false} }},
		{Name: "advertise.api", Flag: "advertise-api", Usage: "API address to advertise to clients",
			Doc:   "API address advertised to clients. Defaults to listen.api.",
			value: func(c *Config) Value { return address{&c.Advertise.API, true} }},
		{Name: "advertise.peer", Flag: "advertise-peer", Usage: "peer address to advertise to other nodes",
			Doc:   "Peer address advertised to other nodes. Defaults to listen.peer.",
			value: func(c *Config) Value { return address{&c.Advertise.Peer, true} }},
		{Name: "advertise.gossip", Flag: "advertise-gossip", Usage: "gossip address to advertise to other nodes",
			Doc:   "Gossip address advertised to other nodes. Defaults to listen.gossip.",
			value: func(c *Config) Value { return address{&c.Advertise.Gossip, true} }},
		{Name: keyJoin, Flag: "join", Usage: "gossip `HOST:PORT` of nodes to join; comma-separated or repeated",
			Doc: "Gossip addresses of seed nodes, which may include this node. One reachable seed is enough. " +
				"A node with seeds never bootstraps a cluster alone. Required on every node of a cluster with several.",
			value: func(c *Config) Value { return addresses{&c.Join, new(bool)} }},
		{Name: keyExpect, Flag: "bootstrap-expect",
			Usage: "`number` of nodes that bootstrap a new cluster; 0 with --join joins an existing one",
			Doc: "Number of empty nodes that wait for each other to bootstrap a cluster; use the same value on " +
				"each. With join, 0 joins an existing cluster. Without join, 0 or 1 creates a single-node cluster. " +
				"Ignored once the node is a member.",
			value: func(c *Config) Value { return number{&c.BootstrapExpect} }},
		{Name: keyGossipKey, Flag: "gossip-key-file", Usage: "gossip key `file`, from granary key generate",
			Doc: "File with the gossip encryption keys, one per line, the same on all nodes. " +
				"Create it with granary key generate FILE. Defaults to gossip.key in certs_dir.",
			value: func(c *Config) Value { return localPath{text{&c.GossipKeyFile}} }},
		{Name: keyCertsDir, Flag: "certs-dir", Usage: "certificate `directory`, from granary cert init",
			Doc: "Directory with ca.crt, node.crt and node.key, reloaded every second. " +
				"Enables TLS and authentication. Create it with granary cert init DIR.",
			value: func(c *Config) Value { return localPath{text{&c.CertsDir}} }},
		{Name: keyTLSMode, Flag: "tls-mode", Usage: "TLS migration `mode`: allow, prefer or require",
			Doc: "With certs_dir, require refuses plaintext. A running plaintext cluster first moves to allow " +
				"(accept both, dial plaintext), then to prefer (accept both, dial TLS).",
			value: func(c *Config) Value { return choice{&c.TLSMode, []string{"allow", "prefer", tlsRequire}} }},
		{Name: keyRateLimit, Flag: "auth-rate-limit", Usage: "default `number` of calls and events per second per credential",
			Doc: "Calls and events per second on this node for each credential without its own limit. " +
				"Administrators and nodes are exempt. 0 means no limit.",
			value: func(c *Config) Value { return number{&c.Auth.RateLimit} }},
		{Name: keyStaleness, Flag: "auth-max-staleness", Usage: "how long to trust cached credentials in an outage",
			Doc:   "How long cached API keys and revocations are trusted while their shard is unavailable, at least 5s.",
			value: func(c *Config) Value { return period{&c.Auth.MaxStaleness} }},
		{Name: keyIssuer, Flag: "oidc-issuer", Usage: "`URL` of an OpenID Connect provider",
			Doc:   "URL of the OpenID Connect provider whose tokens are accepted. Needs certs_dir and oidc.audience.",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.Issuer} }},
		{Name: keyAudience, Flag: "oidc-audience", Usage: "required `audience` of OIDC tokens",
			Doc:   "Value that the aud claim of an OIDC token must contain.",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.Audience} }},
		{Name: "oidc.roles_claim", Flag: "oidc-roles-claim", Usage: "`claim` with the roles of an OIDC token",
			Doc:   "Claim that lists a token's roles as granary:ROLE. Dots lead into nested objects.",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.RolesClaim} }},
		{Name: keySubjects, Flag: "oidc-subject-roles", Usage: "`role`s of OIDC subjects, as SUBJECT=ROLE entries",
			Doc:   "Roles by a token's subject, as SUBJECT=ROLE,ROLE entries separated by spaces or line breaks.",
			value: func(c *Config) Value { return roleMap{&c.Auth.OIDC.SubjectRoles, "SUBJECT"} }},
		{Name: keyGroups, Flag: "oidc-group-roles", Usage: "`role`s of OIDC groups, as GROUP=ROLE entries",
			Doc: "Roles by a value of the roles claim, as GROUP=ROLE,ROLE entries separated by spaces or line breaks. " +
				"Put a group with spaces or commas in double quotes.",
			value: func(c *Config) Value { return roleMap{&c.Auth.OIDC.GroupRoles, "GROUP"} }},
		{Name: keyClients, Flag: "oidc-client-ids", Usage: "further client `id`s for OIDC access tokens without aud",
			Doc:   "Comma-separated client ids, besides oidc.audience, whose access tokens need no aud claim (Cognito).",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.ClientIDs} }},
		{Name: keyConsole, Flag: "oidc-console-client-id", Usage: "OIDC client `id` of the console",
			Doc:   "Id of an OIDC client. With it, the console has a sign-in button.",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.ConsoleClientID} }},
		{Name: keySecret, Flag: "oidc-secret-file", Usage: "`file` with the console's OIDC client secret",
			Doc:   "File with the secret of the console's client, unless that is public. Read on each use.",
			value: func(c *Config) Value { return localPath{text{&c.Auth.OIDC.ConsoleClientSecretFile}} }},
		{Name: keyScopes, Flag: "oidc-console-scopes", Usage: "`names` of the console's scopes",
			Doc:   "Scopes that the console requests, separated by spaces.",
			value: func(c *Config) Value { return text{&c.Auth.OIDC.ConsoleScopes} }},
		{Name: "insecure", Flag: "insecure", Alone: true,
			Usage: "allow non-loopback addresses without TLS or authentication, and unencrypted gossip",
			Doc: "Allow non-loopback listen addresses without TLS, and gossip without a key. " +
				"Without TLS, anyone who can reach a port can read and write all data.",
			value: func(c *Config) Value { return flag{&c.Insecure} }},
		{Name: keyFactor, Flag: "replication-factor",
			Usage: "`number` of replicas per shard, set at bootstrap: 1, 3 or 5",
			Doc: "Replicas per shard: 1, 3 or 5. Fixed at bootstrap; a node with another value does not start. " +
				"A cluster with fewer nodes keeps one replica on each.",
			value: func(c *Config) Value { return number{&c.ReplicationFactor} }},
		{Name: keyShards, Flag: "shards",
			Usage: "initial `number` of shards, a power of two (default: based on CPU count)", Alone: true,
			Doc: "Number of shards at bootstrap, a power of two up to 65536; only splits change it later. The " +
				"default is 4 per CPU (8 to 64) or, when 3 or more nodes bootstrap, " +
				"1 per CPU across all nodes (16 to 256). Each node counts as at least 4 CPUs.",
			value: func(c *Config) Value { return number{&c.Shards} }},
		{Name: "memory_budget", Flag: "memory", Usage: "memory budget for active grains", Alone: true,
			Doc: "Memory for active grains, shared by the node's shards. auto is up to a quarter of the node's " +
				"memory. The process uses up to about twice this, plus storage.cache_size and 192 MiB.",
			value: func(c *Config) Value { return automatic[int64]{Size{&c.MemoryBudget}, &c.MemoryBudget} }},
		{Name: "cpus", Flag: "cpus", Usage: "`number` of CPUs that this node can count on",
			Doc: "CPUs that the node can count on, such as a pod's request: 2, 0.5 or 500m. The load metrics and " +
				"automatic sizes follow it, but the node may use more. auto is the machine's CPUs or the cgroup quota.",
			value: func(c *Config) Value { return cpus{&c.CPUs} }},
		{Name: keyNodesPerHost, Flag: "nodes-per-host", Usage: "`number` of nodes that share this machine's memory",
			Doc:   "Number of nodes that share the machine's or container's memory. Automatic sizes use an equal part.",
			Alone: true, value: func(c *Config) Value { return number{&c.NodesPerHost} }},
		{Name: keyStateSize, Flag: "max-state-size", Usage: "maximum `size` of a grain's state, 1MiB to 256MiB",
			Doc: "The largest encoded state that a grain may grow to, 1MiB to 256MiB. An event that would grow it " +
				"further becomes a dead letter. Use the same value on all nodes.",
			Alone: true, value: func(c *Config) Value { return Size{&c.MaxStateSize} }},
		{Name: keyCacheSize, Flag: "cache-size", Usage: "`size` of the store's block cache", Alone: true,
			Doc: "Memory for the store's block cache and memtables, at least 192MiB. " +
				"auto is 1/16 of the node's memory, and at least 320MiB.",
			value: func(c *Config) Value { return automatic[int64]{Size{&c.Storage.CacheSize}, &c.Storage.CacheSize} }},
		{Name: "storage.max_compactions", Flag: "max-compactions", Usage: "maximum `number` of concurrent compactions",
			Doc:   "Compactions that may run at once when the store has a backlog. auto is half of the CPUs, 1 to 8.",
			Alone: true, value: func(c *Config) Value {
				return automatic[int]{number{&c.Storage.MaxCompactions}, &c.Storage.MaxCompactions}
			}},
		{Name: keyArchive, Flag: "archive", Usage: "`URL` of a shared archive: a path or s3://BUCKET/PREFIX",
			Doc: "Shared archive for sealed history, the same on all nodes: a path, file:///PATH or s3://BUCKET/PREFIX. " +
				"Without it, every replica keeps the segments in its data directory.",
			Alone: true, value: func(c *Config) Value { return text{&c.Archive.URL} }},
		{Name: keySealSize, Flag: "seal-size", Usage: "`size` of the log that is sealed into one segment",
			Doc:   "Amount of a shard's log that is sealed into one segment, 64KiB to 1GiB.",
			Alone: true, value: func(c *Config) Value { return Size{&c.Archive.SealSize} }},
		{Name: keySealAge, Flag: "seal-age", Usage: "time after which a smaller log is sealed",
			Doc:   "Time after which a shard's new events are sealed, however few they are.",
			Alone: true, value: func(c *Config) Value { return period{&c.Archive.SealAge} }},
		{Name: keyRetentionInterval, Flag: "retention-interval", Usage: "how often to apply retention and free space",
			Doc:   "How often nodes apply retention policies and delete unused segments.",
			Alone: true, value: func(c *Config) Value { return period{&c.Archive.RetentionInterval} }},
		{Name: "archive.erase_delay", Flag: "erase-delay", Usage: "time before a deleted grain's records are erased",
			Doc:   "Time before a deleted grain's records are erased. A longer one lets a rewrite serve more deletions.",
			Alone: true, value: func(c *Config) Value { return period{&c.Archive.EraseDelay} }},
		{Name: keyLatencyGoal, Flag: "latency-goal", Usage: "goal for the p99 of commit latency; enables self-tuning",
			Doc:   "Goal for the 99th percentile of commit latency, 1ms to 10s. Enables self-tuning.",
			Alone: true, value: func(c *Config) Value { return latencyGoal{period{&c.Tuning.LatencyGoal}} }},
		{Name: keyCommitDelay, Flag: "commit-delay", Usage: "pin the group commit delay",
			Doc:   "Pins the group commit delay, 0s to 10ms. auto is learned, or 600µs without a latency goal.",
			Alone: true, value: func(c *Config) Value {
				return automatic[time.Duration]{commitDelay{period{&c.Tuning.CommitDelay}}, &c.Tuning.CommitDelay}
			}},
		{Name: keyBatchSize, Flag: "batch-size", Usage: "pin the `size` at which a shard closes a log entry",
			Doc: "Pins the size at which a shard closes a log entry, 16KiB to 256KiB. " +
				"auto is learned, or 64KiB without a latency goal.",
			Alone: true,
			value: func(c *Config) Value { return automatic[int64]{Size{&c.Tuning.BatchSize}, &c.Tuning.BatchSize} }},
		{Name: keyBackgroundBudget, Flag: "background-budget", Usage: "pin the most background work per second, as a `size`",
			Doc: "Pins the most bytes per second of background work, at least 8MiB. " +
				"auto is learned, or unlimited without a latency goal.",
			Alone: true, value: func(c *Config) Value {
				return automatic[int64]{Size{&c.Tuning.BackgroundBudget}, &c.Tuning.BackgroundBudget}
			}},
		{Name: keyLimits, Flag: "limit", Usage: "set a gateway limit; may be repeated", Alone: true,
			Doc:   "Gateway limits on connections, timeouts and requests in flight. granary start --help lists them.",
			value: func(c *Config) Value { return limits{&c.Limits} }},
		{Name: keyTurnLimit, Flag: "turn-limit", Usage: "time limit for an event handler", Alone: true,
			Doc:   "Time limit for an event handler, at least 10ms. An event that exceeds it becomes a dead letter.",
			value: func(c *Config) Value { return period{&c.TurnLimit} }},
		{Name: "shutdown_delay", Flag: "shutdown-delay", Usage: "time to keep serving, but not ready, before stopping",
			Doc: "How long a node keeps serving after SIGTERM while it reports that it is not ready, so that load " +
				"balancers stop using it first. A drained node waits at least 10s.",
			value: func(c *Config) Value { return delay{period{&c.ShutdownDelay}} }},
		{Name: "max_connection_age", Flag: "max-connection-age", Usage: "time after which clients are asked to reconnect",
			Doc: "Time after which a client is asked to reconnect, so that a load balancer can spread connections to " +
				"new nodes. Open calls and streams continue. 0 means never.",
			value: func(c *Config) Value { return delay{period{&c.MaxConnectionAge}} }},
		{Name: "kubernetes_dir", Flag: "kubernetes-dir", Usage: "service account `directory`; enables drains on scale-in",
			Doc: "Directory with the token, ca.crt and namespace of a Kubernetes service account. The node, which must " +
				"have its pod's name, then drains when its StatefulSet shrinks, and stops only when it can be spared.",
			value: func(c *Config) Value { return localPath{text{&c.KubernetesDir}} }},
		{Name: "hold_upgrade", Flag: "hold-upgrade", Alone: true,
			Usage: "keep new versions inactive until granary upgrade finalize",
			Doc: "Keep the versions that this binary adds inactive until granary upgrade finalize, so that nodes can " +
				"be rolled back. Without effect if it adds none.",
			value: func(c *Config) Value { return flag{&c.HoldUpgrade} }},
		{Name: "retired_kinds", Flag: "retired-kinds", Alone: true,
			Usage: "comma-separated `names` of kinds that this binary lacks on purpose",
			Doc: "Comma-separated kinds that this binary lacks on purpose. Their grains stay stored, and their sends " +
				"and reminders become dead letters.",
			value: func(c *Config) Value { return kinds{&c.RetiredKinds} }},
		{Name: "redefined_kinds", Flag: "redefined-kinds", Alone: true,
			Usage: "comma-separated `names` of kinds whose changed fields are accepted",
			Doc: "Comma-separated kinds whose fields may have other types or numbers than before. Stored values of " +
				"such fields are lost or misread. Remove the setting after the deploy.",
			value: func(c *Config) Value { return kinds{&c.RedefinedKinds} }},
		{Name: "supervise", Flag: "supervise", Usage: "run the node as a child process and restart it after a crash",
			Alone: true,
			Doc:   "Run the node as a child process and restart it after a crash.",
			value: func(c *Config) Value { return flag{&c.Supervise} }},
		{Name: "metrics", Flag: "metrics", Usage: "serve Prometheus metrics at /metrics", Alone: true,
			Doc:   "Serve Prometheus metrics at /metrics on the API port.",
			value: func(c *Config) Value { return flag{&c.Metrics} }},
		{Name: "profiles", Flag: "profiles", Usage: "serve profiles at /debug/pprof/",
			Alone: true,
			Doc:   "Serve CPU and memory profiles at /debug/pprof/ on the API port. With TLS, they need the admin role.",
			value: func(c *Config) Value { return flag{&c.Profiles} }},
		{Name: "trusted_origins", Flag: "trusted-origins", Usage: "origin `URL`s that may call the API from a browser",
			Doc: "Comma-separated origins, such as http://granary.internal:7080, whose pages may call this node. " +
				"The console needs it only at a host name without HTTPS.",
			Alone: true, value: func(c *Config) Value { return origins{&c.TrustedOrigins} }},
		{Name: "tracing.endpoint", Flag: "tracing-endpoint", Usage: "`URL` of an OTLP/HTTP collector; enables tracing",
			Doc:   "URL of an OTLP/HTTP collector, such as http://collector:4318. Tracing is off without it.",
			Alone: true, value: func(c *Config) Value { return collectorURL{&c.TracingEndpoint} }},
		{Name: "tracing.ratio", Flag: "tracing-ratio", Usage: "`fraction` of requests without a traceparent to trace",
			Doc:   "Fraction of requests without a traceparent that start a trace, 0 to 1.",
			Alone: true, value: func(c *Config) Value { return fraction{&c.TracingRatio} }},
		{Name: "connectors_file", Flag: "connectors", Usage: "YAML `file` that enables webhooks and Kafka",
			Doc:   "YAML file with the allowed webhook URLs and the Kafka brokers and sources, the same on all nodes.",
			Alone: true, value: func(c *Config) Value { return localPath{text{&c.ConnectorsFile}} }},
		{Name: "log.level", Flag: "log-level", Usage: "log `level`: debug, info, warn or error", Alone: true,
			Doc:   "Minimum log level: debug, info, warn or error. Logs go to standard error.",
			value: func(c *Config) Value { return level{&c.LogLevel} }},
		{Name: "log.format", Flag: "log-format", Usage: "log `format`: text or json", Alone: true,
			Doc:   "Log format: text or json.",
			value: func(c *Config) Value { return choice{&c.LogFormat, []string{"text", "json"}} }},
	}
}

// Bind adds the flags of all keys, or those of a node on its own, to a set. Their values are for [Load].
func Bind(fs *pflag.FlagSet, alone bool) {
	c := Default()
	for _, k := range Keys() {
		if alone && !k.Alone {
			continue
		}
		v := k.value(&c)
		f := fs.VarPF(v, k.Flag, "", k.Usage)
		if _, ok := v.(flag); ok {
			f.NoOptDefVal = "true"
		}
	}
}
