// Package config merges a node's configuration from flags, the environment, a file and the defaults, checks it and
// prints it. [Keys] lists what can be set.
//
// Invariant: a value is in force, overridden, or refused with its origin. None is dropped silently.
package config

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/bits"
	"runtime"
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

// Storage tunes the store. Zero values follow the machine.
type Storage struct {
	CacheSize      int64
	MaxCompactions int
}

// Archive says where and when history is sealed.
type Archive struct {
	URL                                    string
	SealSize                               int64
	SealAge, RetentionInterval, EraseDelay time.Duration
}

const (
	// manyNodes is how many nodes must be expected for a cluster to begin with more shards than one node does.
	manyNodes = 3
	maxShards = 1 << 16
	// leastTurnLimit: below it a busy processor would be taken for a handler that hangs.
	leastTurnLimit = 10 * time.Millisecond
	// leastStaleness outlasts an ordinary election.
	leastStaleness = 5 * time.Second
	tlsRequire     = "require"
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
		ClusterName: "granary",
		Listen:      Addresses{API: "127.0.0.1:7080", Peer: "127.0.0.1:7081", Gossip: "127.0.0.1:7082"},
		TLSMode:     tlsRequire,
		Auth: auth.Options{
			MaxStaleness: auth.DefaultMaxStaleness,
			OIDC:         auth.OIDC{RolesClaim: auth.DefaultRolesClaim, ConsoleScopes: auth.DefaultConsoleScopes},
		},
		Archive: Archive{SealSize: 64 << 20, SealAge: time.Hour, RetentionInterval: 10 * time.Minute,
			EraseDelay: time.Hour},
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
func (e *Effective) Origin(key string) Origin { return cmp.Or(e.origins[key], byDefault) }

// SetsReplicationFactor reports whether the replication factor is more than a default.
func (e *Effective) SetsReplicationFactor() bool { return e.Origin("replication_factor") != byDefault }

// SetsShards reports whether the number of shards is more than a default.
func (e *Effective) SetsShards() bool { return e.Origin(keyShards) != byDefault }

// Limit is one of the limits that "limits.NAME" sets.
type Limit struct {
	// Name, Default value as it is written, and what it is.
	Name, Default, Doc string
}

// Problems are the faults of a configuration, each after its origin and key.
type Problems []string

func (p Problems) Error() string { return strings.Join(p, "\n") }

const (
	// maxProblems shortens the list for a file that is not a configuration.
	maxProblems = 20
	// maxProblem bounds a description, which may quote a value.
	maxProblem = 400
)

// add notes a problem. The key is empty if a whole source is at fault.
func (p *Problems) add(where Origin, key, format string, args ...any) {
	var parts []string
	if where != byDefault {
		parts = append(parts, string(where))
	}
	namesKey := strings.HasPrefix(string(where), variablePrefix) ||
		strings.HasPrefix(string(where), "--") && !strings.HasPrefix(key, keyLimits+".")
	if key != "" && !namesKey {
		parts = append(parts, rejectedValue(key))
	}
	parts = append(parts, excerpt.Message(excerpt.Redact(fmt.Sprintf(format, args...)), maxProblem))
	if len(*p) < maxProblems {
		*p = append(*p, strings.Join(parts, ": "))
	}
}
