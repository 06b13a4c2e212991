package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
)

// Key is a setting.
type Key struct {
	// Name has a dot between a file's section and its key.
	Name string
	// Flag has no dashes. Its Usage has the word for the value in back quotes.
	Flag, Usage string
	// Doc is the description in the manual.
	Doc string
	// Alone means that granary dev has the flag.
	Alone bool
	Value pflag.Value
}

const (
	variablePrefix = "GRANARY_"
	// keyAnnotation gives a flag the name of its key.
	keyAnnotation = "key"

	keyJoin   = "join"
	keyShards = "shards"
	keyLimits = "limits"
)

// Keys returns all keys with their defaults, in the order of the manual.
func Keys() []Key { return new(Default()).keys() }

// keys returns all keys, bound to the fields of c.
func (c *Config) keys() []Key {
	return []Key{
		{Name: "cluster.name", Flag: "cluster-name", Value: label(&c.ClusterName),
			Usage: "cluster `name`; must match on all nodes",
			Doc:   "Cluster name. Nodes with a different cluster name cannot join."},
		{Name: "node.name", Flag: "node-name", Value: label(&c.NodeName),
			Usage: "display `name` of this node",
			Doc:   "Display name of this node. Without one, the node is shown by its id."},
		{Name: "node.zone", Flag: "node-zone", Value: label(&c.NodeZone),
			Usage: "`name` of this node's failure domain",
			Doc:   "Failure domain of this node, such as a rack or an availability zone."},
		{Name: "data_dir", Flag: "data-dir", Alone: true, Value: localPath(&c.DataDir),
			Usage: "data `directory` (default: a temporary one)",
			Doc: "Data directory, used by one node at a time. Required. " +
				"A relative path starts at the working directory."},
		{Name: "listen.api", Flag: "listen", Alone: true, Value: listenAddress(&c.Listen.API),
			Usage: "API listen address; port 0 picks a free port",
			Doc:   "Listen address for gRPC, JSON, metrics and health checks. Port 0 picks a free port."},
		{Name: "listen.peer", Flag: "listen-peer", Value: listenAddress(&c.Listen.Peer),
			Usage: "peer listen address",
			Doc:   "Listen address for traffic between nodes."},
		{Name: "listen.gossip", Flag: "listen-gossip", Value: listenAddress(&c.Listen.Gossip),
			Usage: "gossip listen address (TCP and UDP)",
			Doc:   "Listen address for gossip, TCP and UDP."},
		{Name: "advertise.api", Flag: "advertise-api", Value: word(&c.Advertise.API, "HOST:PORT", dialAddress),
			Usage: "API address to advertise to clients",
			Doc:   "API address advertised to clients. Defaults to listen.api."},
		{Name: "advertise.peer", Flag: "advertise-peer", Value: word(&c.Advertise.Peer, "HOST:PORT", dialAddress),
			Usage: "peer address to advertise to other nodes",
			Doc:   "Peer address advertised to other nodes. Defaults to listen.peer."},
		{Name: "advertise.gossip", Flag: "advertise-gossip", Value: word(&c.Advertise.Gossip, "HOST:PORT", dialAddress),
			Usage: "gossip address to advertise to other nodes",
			Doc:   "Gossip address advertised to other nodes. Defaults to listen.gossip."},
		{Name: keyJoin, Flag: "join", Value: list(&c.Join, "HOST:PORT", dialAddress),
			Usage: "gossip `HOST:PORT` of nodes to join; comma-separated or repeated",
			Doc: "Gossip addresses of seed nodes, which may include this node. One reachable seed is enough. " +
				"A node with seeds never bootstraps a cluster alone. Required on every node of a cluster with several."},
		{Name: "bootstrap_expect", Flag: "bootstrap-expect", Value: number(&c.BootstrapExpect),
			Usage: "`number` of nodes that bootstrap a new cluster; 0 with --join joins an existing one",
			Doc: "Number of empty nodes that wait for each other to bootstrap a cluster; use the same value on " +
				"each. With join, 0 joins an existing cluster. Without join, 0 or 1 creates a single-node cluster. " +
				"Ignored once the node is a member."},
		{Name: "gossip_key_file", Flag: "gossip-key-file", Value: localPath(&c.GossipKeyFile),
			Usage: "gossip key `file`, from granary key generate",
			Doc: "File with the gossip encryption keys, one per line, the same on all nodes. " +
				"Create it with granary key generate FILE. Defaults to gossip.key in certs_dir."},
		{Name: "certs_dir", Flag: "certs-dir", Value: localPath(&c.CertsDir),
			Usage: "certificate `directory`, from granary cert init",
			Doc: "Directory with ca.crt, node.crt and node.key, reloaded every second. " +
				"Enables TLS and authentication. Create it with granary cert init DIR."},
		{Name: "tls_mode", Flag: "tls-mode", Value: choice(&c.TLSMode, "allow", "prefer", tlsRequire),
			Usage: "TLS migration `mode`: allow, prefer or require",
			Doc: "With certs_dir, require refuses plaintext. A running plaintext cluster first moves to allow " +
				"(accept both, dial plaintext), then to prefer (accept both, dial TLS)."},
		{Name: "auth.rate_limit", Flag: "auth-rate-limit", Value: number(&c.Auth.RateLimit),
			Usage: "default `number` of calls and events per second per credential",
			Doc: "Calls and events per second on this node for each credential without its own limit. " +
				"Administrators and nodes are exempt. 0 means no limit."},
		{Name: "auth.max_staleness", Flag: "auth-max-staleness", Value: atLeast(leastStaleness, delay(&c.Auth.MaxStaleness)),
			Usage: "how long to trust cached credentials in an outage",
			Doc:   "How long cached API keys and revocations are trusted while their shard is unavailable, at least 5s."},
		{Name: "oidc.issuer", Flag: "oidc-issuer", Value: text(&c.Auth.OIDC.Issuer),
			Usage: "`URL` of an OpenID Connect provider",
			Doc:   "URL of the OpenID Connect provider whose tokens are accepted. Needs certs_dir and oidc.audience."},
		{Name: "oidc.audience", Flag: "oidc-audience", Value: text(&c.Auth.OIDC.Audience),
			Usage: "required `audience` of OIDC tokens",
			Doc:   "Value that the aud claim of an OIDC token must contain."},
		{Name: "oidc.roles_claim", Flag: "oidc-roles-claim", Value: text(&c.Auth.OIDC.RolesClaim),
			Usage: "`claim` with the roles of an OIDC token",
			Doc:   "Claim that lists a token's roles as granary:ROLE. Dots lead into nested objects."},
		{Name: "oidc.subject_roles", Flag: "oidc-subject-roles",
			Value: word(&c.Auth.OIDC.SubjectRoles, "SUBJECT=ROLE", roleMap),
			Usage: "`role`s of OIDC subjects, as SUBJECT=ROLE entries",
			Doc:   "Roles by a token's subject, as SUBJECT=ROLE,ROLE entries separated by spaces or line breaks."},
		{Name: "oidc.group_roles", Flag: "oidc-group-roles", Value: word(&c.Auth.OIDC.GroupRoles, "GROUP=ROLE", roleMap),
			Usage: "`role`s of OIDC groups, as GROUP=ROLE entries",
			Doc: "Roles by a value of the roles claim, as GROUP=ROLE,ROLE entries separated by spaces or line breaks. " +
				"Put a group with spaces or commas in double quotes."},
		{Name: "oidc.client_ids", Flag: "oidc-client-ids", Value: text(&c.Auth.OIDC.ClientIDs),
			Usage: "further client `id`s for OIDC access tokens without aud",
			Doc:   "Comma-separated client ids, besides oidc.audience, whose access tokens need no aud claim (Cognito)."},
		{Name: "oidc.console_client_id", Flag: "oidc-console-client-id", Value: text(&c.Auth.OIDC.ConsoleClientID),
			Usage: "OIDC client `id` of the console",
			Doc:   "Id of an OIDC client. With it, the console has a sign-in button."},
		{Name: "oidc.console_client_secret_file", Flag: "oidc-secret-file",
			Value: localPath(&c.Auth.OIDC.ConsoleClientSecretFile),
			Usage: "`file` with the console's OIDC client secret",
			Doc:   "File with the secret of the console's client, unless that is public. Read on each use."},
		{Name: "oidc.console_scopes", Flag: "oidc-console-scopes", Value: text(&c.Auth.OIDC.ConsoleScopes),
			Usage: "`names` of the console's scopes",
			Doc:   "Scopes that the console requests, separated by spaces."},
		{Name: "insecure", Flag: "insecure", Alone: true, Value: boolean(&c.Insecure),
			Usage: "allow non-loopback addresses without TLS or authentication, and unencrypted gossip",
			Doc: "Allow non-loopback listen addresses without TLS, and gossip without a key. " +
				"Without TLS, anyone who can reach a port can read and write all data."},
		{Name: "replication_factor", Flag: "replication-factor", Value: number(&c.ReplicationFactor),
			Usage: "`number` of replicas per shard, set at bootstrap: 1, 3 or 5",
			Doc: "Replicas per shard: 1, 3 or 5. Fixed at bootstrap; a node with another value does not start. " +
				"A cluster with fewer nodes keeps one replica on each."},
		{Name: keyShards, Flag: "shards", Alone: true, Value: number(&c.Shards),
			Usage: "initial `number` of shards, a power of two (default: based on CPU count)",
			Doc: "Number of shards at bootstrap, a power of two up to 65536; only splits change it later. The " +
				"default is 4 per CPU (8 to 64) or, when 3 or more nodes bootstrap, " +
				"1 per CPU across all nodes (16 to 256). Each node counts as at least 4 CPUs."},
		{Name: "memory_budget", Flag: "memory", Alone: true, Value: zeroIs("auto", size(&c.MemoryBudget)),
			Usage: "memory budget for active grains",
			Doc: "Memory for active grains, shared by the node's shards. auto is up to a quarter of the node's " +
				"memory. The process uses up to about twice this, plus storage.cache_size and 192 MiB."},
		{Name: "cpus", Flag: "cpus", Value: zeroIs("auto", cpus(&c.CPUs)),
			Usage: "`number` of CPUs that this node can count on",
			Doc: "CPUs that the node can count on, such as a pod's request: 2, 0.5 or 500m. The load metrics and " +
				"automatic sizes follow it, but the node may use more. auto is the machine's CPUs or the cgroup quota."},
		{Name: "nodes_per_host", Flag: "nodes-per-host", Alone: true, Value: number(&c.NodesPerHost),
			Usage: "`number` of nodes that share this machine's memory",
			Doc:   "Number of nodes that share the machine's or container's memory. Automatic sizes use an equal part."},
		{Name: "max_state_size", Flag: "max-state-size", Alone: true, Value: between(1<<20, 256<<20, size(&c.MaxStateSize)),
			Usage: "maximum `size` of a grain's state, 1MiB to 256MiB",
			Doc: "The largest encoded state that a grain may grow to, 1MiB to 256MiB. An event that would grow it " +
				"further becomes a dead letter. Use the same value on all nodes."},
		{Name: "storage.cache_size", Flag: "cache-size", Alone: true,
			Value: zeroIs("auto", atLeast(minCacheSize, size(&c.Storage.CacheSize))),
			Usage: "`size` of the store's block cache",
			Doc: "Memory for the store's block cache and memtables, at least 192MiB. " +
				"auto is 1/16 of the node's memory, and at least 320MiB."},
		{Name: "storage.max_compactions", Flag: "max-compactions", Alone: true,
			Value: zeroIs("auto", number(&c.Storage.MaxCompactions)),
			Usage: "maximum `number` of concurrent compactions",
			Doc:   "Compactions that may run at once when the store has a backlog. auto is half of the CPUs, 1 to 8."},
		{Name: "archive.url", Flag: "archive", Alone: true, Value: text(&c.Archive.URL),
			Usage: "`URL` of a shared archive: a path or s3://BUCKET/PREFIX",
			Doc: "Shared archive for sealed history, the same on all nodes: a path, file:///PATH or s3://BUCKET/PREFIX. " +
				"Without it, every replica keeps the segments in its data directory."},
		{Name: "archive.seal_size", Flag: "seal-size", Alone: true, Value: between(64<<10, 1<<30, size(&c.Archive.SealSize)),
			Usage: "`size` of the log that is sealed into one segment",
			Doc:   "Amount of a shard's log that is sealed into one segment, 64KiB to 1GiB."},
		{Name: "archive.seal_age", Flag: "seal-age", Alone: true, Value: atLeast(time.Second, delay(&c.Archive.SealAge)),
			Usage: "time after which a smaller log is sealed",
			Doc:   "Time after which a shard's new events are sealed, however few they are."},
		{Name: "archive.retention_interval", Flag: "retention-interval", Alone: true,
			Value: atLeast(time.Second, delay(&c.Archive.RetentionInterval)),
			Usage: "how often to apply retention and free space",
			Doc:   "How often nodes apply retention policies and delete unused segments."},
		{Name: "archive.erase_delay", Flag: "erase-delay", Alone: true,
			Value: atLeast(time.Nanosecond, delay(&c.Archive.EraseDelay)),
			Usage: "time before a deleted grain's records are erased",
			Doc:   "Time before a deleted grain's records are erased. A longer one lets a rewrite serve more deletions."},
		{Name: "tuning.latency_goal", Flag: "latency-goal", Alone: true,
			Value: zeroIs("off", between(tuning.MinGoal, tuning.MaxGoal, delay(&c.Tuning.LatencyGoal))),
			Usage: "goal for the p99 of commit latency; enables self-tuning",
			Doc:   "Goal for the 99th percentile of commit latency, 1ms to 10s. Enables self-tuning."},
		{Name: "tuning.commit_delay", Flag: "commit-delay", Alone: true,
			Value: zeroIs("auto", commitDelay(&c.Tuning.CommitDelay)),
			Usage: "pin the group commit delay",
			Doc:   "Pins the group commit delay, 0s to 10ms. auto is learned, or 600µs without a latency goal."},
		{Name: "tuning.batch_size", Flag: "batch-size", Alone: true,
			Value: zeroIs("auto", between(tuning.MinBatchSize, tuning.MaxBatchSize, size(&c.Tuning.BatchSize))),
			Usage: "pin the `size` at which a shard closes a log entry",
			Doc: "Pins the size at which a shard closes a log entry, 16KiB to 256KiB. " +
				"auto is learned, or 64KiB without a latency goal."},
		{Name: "tuning.background_budget", Flag: "background-budget", Alone: true,
			Value: zeroIs("auto", atLeast(tuning.MinBackgroundBudget, size(&c.Tuning.BackgroundBudget))),
			Usage: "pin the most background work per second, as a `size`",
			Doc: "Pins the most bytes per second of background work, at least 8MiB. " +
				"auto is learned, or unlimited without a latency goal."},
		{Name: keyLimits, Flag: "limit", Alone: true, Value: text(new(string)),
			Usage: "set a gateway limit, as `NAME=VALUE`; may be repeated",
			Doc:   "Gateway limits on connections, timeouts and requests in flight. granary start --help lists them."},
		{Name: "turn_limit", Flag: "turn-limit", Alone: true, Value: atLeast(leastTurnLimit, delay(&c.TurnLimit)),
			Usage: "time limit for an event handler",
			Doc:   "Time limit for an event handler, at least 10ms. An event that exceeds it becomes a dead letter."},
		{Name: "shutdown_delay", Flag: "shutdown-delay", Value: delay(&c.ShutdownDelay),
			Usage: "time to keep serving, but not ready, before stopping",
			Doc: "How long a node keeps serving after SIGTERM while it reports that it is not ready, so that load " +
				"balancers stop using it first. A drained node waits at least 10s."},
		{Name: "max_connection_age", Flag: "max-connection-age", Value: delay(&c.MaxConnectionAge),
			Usage: "time after which clients are asked to reconnect",
			Doc: "Time after which a client is asked to reconnect, so that a load balancer can spread connections to " +
				"new nodes. Open calls and streams continue. 0 means never."},
		{Name: "kubernetes_dir", Flag: "kubernetes-dir", Value: localPath(&c.KubernetesDir),
			Usage: "service account `directory`; enables drains on scale-in",
			Doc: "Directory with the token, ca.crt and namespace of a Kubernetes service account. The node, which must " +
				"have its pod's name, then drains when its StatefulSet shrinks, and stops only when it can be spared."},
		{Name: "hold_upgrade", Flag: "hold-upgrade", Alone: true, Value: boolean(&c.HoldUpgrade),
			Usage: "keep new versions inactive until granary upgrade finalize",
			Doc: "Keep the versions that this binary adds inactive until granary upgrade finalize, so that nodes can " +
				"be rolled back. Without effect if it adds none."},
		{Name: "retired_kinds", Flag: "retired-kinds", Alone: true, Value: list(&c.RetiredKinds, "names", kindName),
			Usage: "comma-separated `names` of kinds that this binary lacks on purpose",
			Doc: "Comma-separated kinds that this binary lacks on purpose. Their grains stay stored, and their sends " +
				"and reminders become dead letters."},
		{Name: "redefined_kinds", Flag: "redefined-kinds", Alone: true, Value: list(&c.RedefinedKinds, "names", kindName),
			Usage: "comma-separated `names` of kinds whose changed fields are accepted",
			Doc: "Comma-separated kinds whose fields may have other types or numbers than before. Stored values of " +
				"such fields are lost or misread. Remove the setting after the deploy."},
		{Name: "supervise", Flag: "supervise", Alone: true, Value: boolean(&c.Supervise),
			Usage: "run the node as a child process and restart it after a crash",
			Doc:   "Run the node as a child process and restart it after a crash."},
		{Name: "metrics", Flag: "metrics", Alone: true, Value: boolean(&c.Metrics),
			Usage: "serve Prometheus metrics at /metrics",
			Doc:   "Serve Prometheus metrics at /metrics on the API port."},
		{Name: "profiles", Flag: "profiles", Alone: true, Value: boolean(&c.Profiles),
			Usage: "serve profiles at /debug/pprof/",
			Doc:   "Serve CPU and memory profiles at /debug/pprof/ on the API port. With TLS, they need the admin role."},
		{Name: "trusted_origins", Flag: "trusted-origins", Alone: true, Value: list(&c.TrustedOrigins, "URL", webOrigin),
			Usage: "origin `URL`s that may call the API from a browser",
			Doc: "Comma-separated origins, such as http://granary.internal:7080, whose pages may call this node. " +
				"The console needs it only at a host name without HTTPS."},
		{Name: "tracing.endpoint", Flag: "tracing-endpoint", Alone: true,
			Value: word(&c.TracingEndpoint, "URL", collectorURL),
			Usage: "`URL` of an OTLP/HTTP collector; enables tracing",
			Doc:   "URL of an OTLP/HTTP collector, such as http://collector:4318. Tracing is off without it."},
		{Name: "tracing.ratio", Flag: "tracing-ratio", Alone: true, Value: fraction(&c.TracingRatio),
			Usage: "`fraction` of requests without a traceparent to trace",
			Doc:   "Fraction of requests without a traceparent that start a trace, 0 to 1."},
		{Name: "connectors_file", Flag: "connectors", Alone: true, Value: localPath(&c.ConnectorsFile),
			Usage: "YAML `file` that enables webhooks and Kafka",
			Doc:   "YAML file with the allowed webhook URLs and the Kafka brokers and sources, the same on all nodes."},
		{Name: "log.level", Flag: "log-level", Alone: true, Value: level(&c.LogLevel),
			Usage: "log `level`: debug, info, warn or error",
			Doc:   "Minimum log level: debug, info, warn or error. Logs go to standard error."},
		{Name: "log.format", Flag: "log-format", Alone: true, Value: choice(&c.LogFormat, "text", "json"),
			Usage: "log `format`: text or json",
			Doc:   "Log format: text or json."},
	}
}

// keysWith replaces "limits" with a key for each limit.
func (c *Config) keysWith(limits []Limit) []Key {
	var named []Key
	for _, l := range limits {
		named = append(named, Key{Name: keyLimits + "." + l.Name, Value: limitValue{c, l}})
	}
	all := c.keys()
	i := slices.IndexFunc(all, func(k Key) bool { return k.Name == keyLimits })
	return slices.Replace(all, i, i+1, named...)
}

// limitValue is an entry of [Config.Limits], which the gateway parses.
type limitValue struct {
	config *Config
	Limit
}

func (v limitValue) Type() string   { return "number" }
func (v limitValue) String() string { return cmp.Or(v.config.Limits[v.Name], v.Default) }

func (v limitValue) Set(text string) error {
	if v.config.Limits == nil {
		v.config.Limits = map[string]string{}
	}
	v.config.Limits[v.Name] = text
	return nil
}

// Bind adds the flags of all keys, or those of a node on its own, to a set. Their values are for [Load].
func Bind(fs *pflag.FlagSet, alone bool) {
	for _, k := range Keys() {
		switch {
		case alone && !k.Alone:
			continue
		case k.Name == keyJoin, k.Name == keyLimits:
			fs.StringSlice(k.Flag, nil, k.Usage)
		case k.Value.Type() == "bool":
			fs.VarPF(k.Value, k.Flag, "", k.Usage).NoOptDefVal = "true"
		default:
			fs.Var(k.Value, k.Flag, k.Usage)
		}
		fs.Lookup(k.Flag).Annotations = map[string][]string{keyAnnotation: {k.Name}}
	}
}
