package config

import (
	"strings"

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
	keyLimits    = "limits"
)

// Keys are all keys, in the order in which they are best read.
func Keys() []Key {
	return []Key{
		{Name: "cluster.name", Flag: "cluster-name", Usage: "`name` of the cluster; nodes of another name are not let in",
			Doc:   "The name of the cluster. Nodes of another name are not let in, so that two clusters on one network stay two.",
			value: func(c *Config) Value { return label{&c.ClusterName} }},
		{Name: "node.name", Flag: "node-name", Usage: "`name` of this node, for people",
			Doc:   "What people call this node. Nothing depends on it; without one it is called after its number.",
			value: func(c *Config) Value { return label{&c.NodeName} }},
		{Name: "node.zone", Flag: "node-zone", Usage: "`name` of what fails together with this node: a rack, a zone",
			Doc:   "What fails together with this node: a rack, a room, a zone of a cloud.",
			value: func(c *Config) Value { return label{&c.NodeZone} }},
		{Name: keyDataDir, Flag: "data-dir", Usage: "`folder` of the journal; without it a temporary one", Alone: true,
			Doc:   "The folder of the journal. Needed; a relative one is below the folder that the program is started in. One node has it at a time.",
			value: func(c *Config) Value { return text{&c.DataDir} }},
		{Name: keyAPI, Flag: "listen", Usage: "`HOST:PORT` to listen at; port 0 takes any that is free", Alone: true,
			Doc:   "Where clients call: gRPC and JSON on one port, with /metrics and health. Port 0 takes any that is free.",
			value: func(c *Config) Value { return address{&c.Listen.API, false} }},
		{Name: "listen.peer", Flag: "listen-peer", Usage: "`HOST:PORT` to listen at for other nodes",
			Doc:   "Where the other nodes of the cluster call.",
			value: func(c *Config) Value { return address{&c.Listen.Peer, false} }},
		{Name: "listen.gossip", Flag: "listen-gossip", Usage: "`HOST:PORT` to listen at for gossip, by TCP and UDP",
			Doc:   "Where nodes find each other, by TCP and UDP on the same port.",
			value: func(c *Config) Value { return address{&c.Listen.Gossip, false} }},
		{Name: "advertise.api", Flag: "advertise-api", Usage: "`HOST:PORT` by which clients reach listen.api, if it is another",
			Doc:   "By which address clients reach listen.api. Empty: as it listens.",
			value: func(c *Config) Value { return address{&c.Advertise.API, true} }},
		{Name: "advertise.peer", Flag: "advertise-peer", Usage: "`HOST:PORT` by which nodes reach listen.peer, if it is another",
			Doc:   "By which address other nodes reach listen.peer. Empty: as it listens.",
			value: func(c *Config) Value { return address{&c.Advertise.Peer, true} }},
		{Name: "advertise.gossip", Flag: "advertise-gossip", Usage: "`HOST:PORT` by which nodes reach listen.gossip, if it is another",
			Doc:   "By which address other nodes reach listen.gossip. Empty: as it listens.",
			value: func(c *Config) Value { return address{&c.Advertise.Gossip, true} }},
		{Name: keyJoin, Flag: "join", Usage: "`HOST:PORT` of the gossip of other nodes, with commas between or again and again; a node that has some never forms a cluster alone",
			Doc:   "Gossip addresses of other nodes, of which one that answers is enough. A node that has some never forms a cluster alone: it joins one, or forms one together with those it was told to expect. Its own address may be among them.",
			value: func(c *Config) Value { return addresses{&c.Join, new(bool)} }},
		{Name: keyExpect, Flag: "bootstrap-expect", Usage: "`number` of empty nodes that form a new cluster together; 0 joins one that is there",
			Doc:   "How many empty nodes form a new cluster together; each is given the same number, and all wait for one another. 0 with join: join a cluster that is there. 0 or 1 without: a cluster of one. A node that is in a cluster already does not look at it.",
			value: func(c *Config) Value { return number{&c.BootstrapExpect} }},
		{Name: keyGossipKey, Flag: "gossip-key-file", Usage: "`file` with the key of the gossip, from: granary key generate FILE",
			Doc:   "The file with the key that gossip is encrypted with, the same on all nodes: granary key generate FILE makes one. Nodes without the key are not heard.",
			value: func(c *Config) Value { return text{&c.GossipKeyFile} }},
		{Name: "insecure", Flag: "insecure", Usage: "allow --listen at an address that other machines can reach, without TLS and authentication", Alone: true,
			Doc:   "Allows addresses that other machines can reach, and gossip without a key, although there is no TLS and no authentication yet: whoever reaches a port may read and write everything.",
			value: func(c *Config) Value { return flag{&c.Insecure} }},
		{Name: keyFactor, Flag: "replication-factor", Usage: "`number` of replicas of a shard, in a cluster that is formed: 1, 3 or 5",
			Doc:   "How many nodes hold each shard of a cluster that is formed: 1, 3 or 5. While there are fewer nodes, as many as there are. A cluster keeps the number it has.",
			value: func(c *Config) Value { return number{&c.ReplicationFactor} }},
		{Name: keyShards, Flag: "shards", Usage: "`number` of shards of a new data folder, a power of two; 0 for what suits the machine", Alone: true,
			Doc:   "How many shards a cluster that is formed has, a power of two up to 65536. 0 takes four for each core, 8 to 64; where 3 nodes or more are expected, two for each core of all of them, 16 to 256. A cluster keeps the number it has, but for shards that are hot and split.",
			value: func(c *Config) Value { return number{&c.Shards} }},
		{Name: "memory_budget", Flag: "memory", Usage: "how much memory activations may take, as a `size`", Alone: true,
			Doc:   "How much memory grains may take while they are loaded. The process takes about twice that and 448 MiB.",
			value: func(c *Config) Value { return Size{&c.MemoryBudget} }},
		{Name: keyStateSize, Flag: "max-state-size", Usage: "largest `size` of a grain's state, 1MiB to 256MiB",
			Doc: "The largest encoded state that a grain may grow to, 1MiB to 256MiB. An event that would grow it " +
				"further becomes a dead letter. Use the same value on all nodes.",
			Alone: true, value: func(c *Config) Value { return Size{&c.MaxStateSize} }},
		{Name: keyLimits, Flag: "limit", Usage: "set a limit by `NAME=VALUE`, again and again; the list is above", Alone: true,
			Doc:   "What clients can make the node do, each by its name: limits.connections: 500. granary start --help lists them.",
			value: func(c *Config) Value { return limits{&c.Limits} }},
		{Name: keyTurnLimit, Flag: "turn-limit", Usage: "how `long` the handler of an event may run", Alone: true,
			Doc:   "How long the handler of an event may run, at least 10ms. Then the event becomes a dead letter.",
			value: func(c *Config) Value { return period{&c.TurnLimit} }},
		{Name: "supervise", Flag: "supervise", Usage: "run the node in a process of its own, and start that again when it dies", Alone: true,
			Doc:   "Whether the node runs in a process of its own that is started again when it dies.",
			value: func(c *Config) Value { return flag{&c.Supervise} }},
		{Name: "metrics", Flag: "metrics", Usage: "serve Prometheus metrics at /metrics on the same port", Alone: true,
			Doc:   "Whether Prometheus metrics are served at /metrics of listen.api.",
			value: func(c *Config) Value { return flag{&c.Metrics} }},
		{Name: "profiles", Flag: "profiles", Usage: "serve the process's CPU and memory profiles at /debug/pprof/ on the same port, for anyone who can reach it", Alone: true,
			Doc:   "Whether the process's CPU and memory profiles are served at /debug/pprof/ of listen.api, for anyone who can reach it.",
			value: func(c *Config) Value { return flag{&c.Profiles} }},
		{Name: "log.level", Flag: "log-level", Usage: "least `level` to log: debug, info, warn or error", Alone: true,
			Doc:   "The least level of log lines: debug, info, warn or error. They go to standard error.",
			value: func(c *Config) Value { return level{&c.LogLevel} }},
		{Name: "log.format", Flag: "log-format", Usage: "`form` of log lines: text or json", Alone: true,
			Doc:   "The form of log lines: text or json.",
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
