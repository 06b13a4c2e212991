package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/tuning"
	"github.com/granary-dev/granary/cluster/lifecycle/bootstrap"
	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/clusterclock"
	"github.com/granary-dev/granary/internal/resources"
	"github.com/granary-dev/granary/persistence"
)

// Options of a node. The zero value of a field means its default.
type Options struct {
	// DataDir holds the store.
	DataDir string
	// FS is the file system; the operating system's by default.
	FS vfs.FS
	// Catalog of kinds.
	Catalog *grains.Catalog
	// Shards of a store that is made, a power of two; by default four for each core, 8 to 64.
	Shards int
	// DefaultShards is set if Shards is only a default, so that a cluster with fewer causes no warning.
	DefaultShards bool
	// CPUs is the share of the machine against which the node measures its load and sizes its defaults. By default it
	// is what the machine and its cgroups allow.
	CPUs float64
	// MemoryBudget is the pool that the activations of all shards share; 256 MiB by default, because the process may
	// have other work. The commands size it from the machine.
	MemoryBudget int64
	// CheckpointRecords of a shard; see actors.Config. By default 131,072 for all shards together, of which each has 4,096
	// to 16,384: a node has about as much to replay after a crash however many shards it has.
	CheckpointRecords int
	// ReserveBytes of disk space; see persistence.Options.
	ReserveBytes uint64
	// CacheBytes and MaxCompactions of the store; see persistence.Options.
	CacheBytes     int64
	MaxCompactions int
	// Archive configures sealed history.
	Archive ArchiveOptions
	// Tuning is off by default.
	Tuning TuningOptions
	// TurnLimit is how long the handler of an event may run before it is given up and the event dead-lettered; 10 s by
	// default.
	TurnLimit time.Duration
	// MinLookupTimeout extends the shorter timeouts of lookups, so that a slow machine degrades no turn of a test.
	MinLookupTimeout time.Duration
	// MaxStateBytes is the largest encoded state that a grain may grow to; 64 MiB by default.
	MaxStateBytes int64
	// Waiting is called with the reason while Start waits for other nodes; may be nil.
	Waiting func(reason string)
	// Tracer observes the turns of traced events; may be nil.
	Tracer actors.Tracer
	// Logger; silent by default.
	Logger *slog.Logger
	// Now is the clock; time.Now by default.
	Now func() time.Time
	// Cluster says how the node is one of several; nil: it is on its own, and opens no port for others.
	Cluster *ClusterOptions
	// APIAddress is where clients reach the node, for other nodes to know.
	APIAddress string
	// Version of Granary, which clients and other nodes are told. Nodes of a cluster may differ by one minor version.
	Version string
	// HoldUpgrade keeps the versions that this binary adds inactive until the upgrade is finalized.
	HoldUpgrade bool
	// RetiredKinds may have grains although the catalog lacks them. With any other such kind, the node leads no shard.
	RetiredKinds []string
	// RedefinedKinds may have fields that conflict with the recorded ones. With any other such kind, the start fails.
	RedefinedKinds []string
	// Fatal is called when the store cannot go on, such as after a failed fsync. It must not return. By default it
	// panics, which ends the process.
	Fatal func(msg string)

	gatherBytes uint64 // of the store; tests set it
}

// TuningOptions set the latency goal of self-tuning and pin its settings. A negative CommitDelay means no delay.
type TuningOptions = tuning.Options

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.MemoryBudget = cmp.Or(o.MemoryBudget, 256<<20)
	o.DefaultShards = o.DefaultShards || o.Shards == 0
	o.Shards = cmp.Or(o.Shards, defaultShards(resources.Current().WithCPUs(o.CPUs).Cores()))
	o.TurnLimit = cmp.Or(o.TurnLimit, 10*time.Second)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Waiting == nil {
		o.Waiting = func(string) {}
	}
	if o.Fatal == nil {
		o.Fatal = func(msg string) {
			fmt.Fprintln(os.Stderr, "granary: storage failed; stopping the node:", msg)
			os.Exit(1)
		}
	}
}

func (o *Options) storeOptions() persistence.Options {
	return persistence.Options{Dir: o.DataDir, FS: o.FS, Shards: o.Shards, ReserveBytes: o.ReserveBytes,
		CacheBytes: o.CacheBytes, MaxCompactions: o.MaxCompactions,
		GatherBytes: o.gatherBytes, Logger: o.Logger, Fatal: o.Fatal,
		Accept: func(id persistence.Identity) error { return versions.FloorOf(o.Catalog).CheckHold(id, o.HoldUpgrade) }}
}

func (o *Options) bootstrapConfig() bootstrap.Config {
	cfg := bootstrap.Config{DataDir: o.DataDir, FS: o.FS, Waiting: o.Waiting, Logger: o.Logger}
	if c := o.Cluster; c != nil {
		cfg.Founders, cfg.ReplicationFactor = c.founders(), cmp.Or(c.ReplicationFactor, 3)
		cfg.NameTimeout, cfg.Alone = cmp.Or(c.namePatience, time.Minute), c.alone()
	}
	return cfg
}

// peerConfig returns nil for a standalone node.
func (o *Options) peerConfig() *peer.Config {
	c := o.Cluster
	if c == nil {
		return nil
	}
	gossip := membership.Options{Cluster: c.Name, Insecure: c.Insecure, Bind: c.ListenGossip, Seeds: c.Seeds,
		Advertise: c.advertisedGossip(), Joins: c.founders() == 0, APIAddress: o.APIAddress, Zone: c.Zone,
		Version: o.Version, Logger: o.Logger, Encryption: c.Gossip}
	if c.GossipKey != nil {
		gossip.Keys = [][]byte{c.GossipKey}
	}
	return &peer.Config{Gossip: gossip, NodeName: c.NodeName, GOARCH: cmp.Or(c.goarch, runtime.GOARCH),
		Listen: c.ListenPeer, ExpectsPeers: c.Several(), Clock: clusterclock.New(o.Now), LocalTime: o.Now,
		Credentials: c.TLS.PeerCredentials(),
		Advertise:   func(bound string) string { return c.advertised(c.AdvertisePeer, bound) }}
}
