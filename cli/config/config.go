// Package config is the configuration of a node: its keys, their defaults, and how they come together from flags, the
// environment, a file and the defaults.
//
// Here live the keys with what they mean ([Keys]), the reading of each source with errors that name file and line, the
// rules that hold between values ([Effective.Check]), and the forms in which all of it is printed. Here never lives what a
// node does with a value, and nothing is opened here but the file itself, keys and certificates.
//
// Invariant: a value that was written somewhere is either in force or was refused with its place; none is dropped in
// silence.
package config

import (
	"fmt"
	"log/slog"
	"math/bits"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/excerpt"
)

// Config is all that can be set. The doc of each field is that of its key, see [Keys].
type Config struct {
	ClusterName       string
	NodeName          string
	NodeZone          string
	DataDir           string
	Listen            Addresses
	Advertise         Addresses
	Join              []string
	BootstrapExpect   int
	GossipKeyFile     string
	CertsDir          string
	TLSMode           string
	Auth              auth.Options
	TrustedOrigins    []string
	Insecure          bool
	ReplicationFactor int
	Shards            int
	MemoryBudget      int64   // 0 follows the machine
	CPUs              float64 // 0 follows the machine
	NodesPerHost      int
	MaxStateSize      int64
	Storage           Storage
	Archive           Archive
	Tuning            tuning.Options
	Limits            map[string]string
	TurnLimit         time.Duration
	ShutdownDelay     time.Duration
	MaxConnectionAge  time.Duration
	KubernetesDir     string
	HoldUpgrade       bool
	RetiredKinds      []string
	RedefinedKinds    []string
	Supervise         bool
	Metrics           bool
	Profiles          bool
	TracingEndpoint   string
	TracingRatio      float64
	ConnectorsFile    string
	LogLevel          slog.Level
	LogFormat         string
}

// Addresses of a node, each HOST:PORT: of clients, of other nodes, and of gossip.
type Addresses struct{ API, Peer, Gossip string }

const (
	// manyNodes is how many nodes must be expected for a cluster to begin with more shards than one node does.
	manyNodes = 3
	maxShards = 1 << 16
	// leastTurnLimit: below it a busy processor would be taken for a handler that hangs.
	leastTurnLimit = 10 * time.Millisecond
)

// Bounds of the number of shards that a cluster of several nodes begins with.
const (
	leastPerNode  = 4 // each node still leads two after the cluster has doubled
	mostOfCluster = 256
)

// clusterShards returns the default shard count of a cluster: one per core, rounded up to a power of two. More shards
// would make smaller batches (docs/adr/0052).
func clusterShards(cores, nodes int) int {
	n := max(cores, leastPerNode) * nodes
	return min(1<<bits.Len(uint(n-1)), mostOfCluster)
}

// Default is the configuration of a node that nothing is set of.
func Default() Config {
	return Config{
		ClusterName:       "granary",
		Listen:            Addresses{API: "127.0.0.1:7080", Peer: "127.0.0.1:7081", Gossip: "127.0.0.1:7082"},
		TLSMode:           tlsRequire,
		Auth:              defaultAuth,
		Archive:           defaultArchive,
		ReplicationFactor: 3,
		NodesPerHost:      1,
		MaxStateSize:      64 << 20,
		TurnLimit:         10 * time.Second,
		Supervise:         runtime.GOOS != "windows" && runtime.GOOS != "plan9" && runtime.GOOS != "js",
		Metrics:           true,
		LogLevel:          slog.LevelWarn,
		LogFormat:         "text",
	}
}

// Cluster tells whether the node is to be one of several: it is given others to join, or told how many to wait for.
func (c *Config) Cluster() bool { return len(c.Join) > 0 || c.BootstrapExpect > 1 }

// Origin is where a value came from: "default", "file.yaml:7", "GRANARY_SHARDS" or "--shards".
type Origin string

const byDefault Origin = "default"

// Effective is a configuration with the origin of each value.
type Effective struct {
	Config
	origins map[string]Origin
	limits  []Limit
	form    Form
}

// Origin of a key's value; of a limit by "limits.NAME".
func (e *Effective) Origin(key string) Origin {
	if o, ok := e.origins[key]; ok {
		return o
	}
	return byDefault
}

// SetsReplicationFactor reports whether the replication factor is more than a default.
func (e *Effective) SetsReplicationFactor() bool { return e.Origin(keyFactor) != byDefault }

// SetsShards reports whether the number of shards is more than a default.
func (e *Effective) SetsShards() bool { return e.Origin(keyShards) != byDefault }

// Limit is one of the limits that "limits.NAME" sets.
type Limit struct {
	// Name, Default value as it is written, and what it is.
	Name, Default, Doc string
}

// Problem is one thing that is wrong with a configuration.
type Problem struct {
	// Where is the origin of the value, for example "granary.yaml:7". Empty if the fault is that a value is missing.
	Where Origin
	// Key that is concerned; empty if it is the file as a whole.
	Key string
	// What is wrong, in words that go on behind "KEY: ".
	What string
}

func (p Problem) String() string {
	where := string(p.Where)
	switch {
	case p.Where == byDefault || p.Where == "":
		where = p.Key
	case strings.HasPrefix(where, "--") || strings.HasPrefix(where, variablePrefix):
	case p.Key != "":
		where += ": " + p.Key
	}
	return where + ": " + p.What
}

// Problems are all that is wrong, in the order in which it was met.
type Problems []Problem

func (p Problems) Error() string {
	lines := make([]string, len(p))
	for i := range p {
		lines[i] = p[i].String()
	}
	return strings.Join(lines, "\n")
}

// maxProblem bounds the description of a problem, which may quote a value.
const maxProblem = 400

// add notes that the value of a key is wrong.
func (p *Problems) add(where Origin, key, format string, args ...any) {
	message := excerpt.Redact(fmt.Sprintf(format, args...))
	*p = append(*p, Problem{where, rejectedValue(key), excerpt.Message(message, maxProblem)})
}

// about returns those whose key is one of these or below.
func (p Problems) about(key string) bool {
	return slices.ContainsFunc(p, func(q Problem) bool { return q.Key == key || strings.HasPrefix(q.Key, key+".") })
}
