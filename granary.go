// Package granary is a whole node and its command line as one function, so that ten lines make a binary with kinds of one's
// own. docs/reference/kinds.md walks through it; examples/ownkind is what comes out.
//
// Here lives the way from the process (arguments, streams, signals) to package commands and back (the exit code), and the
// choice of what a node is made of; nothing else. [Main] adds the system's kinds to those of its caller.
//
// Invariant: the binary that Granary is released as is made by the same function as everyone's own.
package granary

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"syscall"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/cli/supervise"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/resources"
	"github.com/granary-dev/granary/messaging/connector"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive/location"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/verify"
)

// Main runs the command line of the process with these kinds, and ends the process with its exit code. Two kinds of one
// name, or one that is not well defined, are told in a line, with exit code 2.
func Main(own ...*grains.Definition) {
	if os.Getenv("GOGC") == "" {
		paceGC()
	}
	all := slices.Concat(own, queue.Kinds(), kinds.All())
	catalog, err := grains.NewCatalog(append(slices.Clip(all), importlog.Kind.MustDefine(), keyring.Kind.MustDefine(),
		retention.Kind.MustDefine())...)
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: invalid kind definitions: %v\n", err)
		os.Exit(commands.ExitUsage)
	}
	// Room for two: the second signal must not be lost while the first is handled.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // by nohup
		signal.Notify(signals, syscall.SIGHUP) // the terminal is closed
	}
	child, err := supervise.FromEnvironment(func() { os.Exit(commands.ExitFailed) })
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: cannot connect to the supervisor process: %v\n", err)
		os.Exit(commands.ExitFailed)
	}
	executable, err := os.Executable()
	if err != nil { // the program's file is gone; what would start it runs in this process
		executable = ""
	}
	os.Exit(commands.Run(context.Background(), commands.Environment{
		Args:       os.Args[1:],
		In:         os.Stdin,
		Out:        os.Stdout,
		Err:        os.Stderr,
		Getenv:     os.Getenv,
		Environ:    os.Environ(),
		Signals:    signals,
		Exit:       os.Exit,
		Executable: executable,
		Supervised: child,
		Catalog:    catalog,
		StartNode:  startNode,
		Verify:     verify.Run,
		Limits:     limits(),
		CheckLimits: func(values map[string]string) error {
			_, err := gateway.ParseLimits(values)
			return err
		},
	}))
}

// limits are what the help of `granary dev` and `granary start` says of the gateway's limits.
func limits() (all []commands.Limit) {
	for _, l := range gateway.LimitList() {
		all = append(all, commands.Limit{Name: l.Name, Default: l.Default, Doc: l.Doc})
	}
	return all
}

// startNode starts a node with its gateway in this process.
func startNode(ctx context.Context, o commands.NodeOptions) (commands.Node, error) {
	machine := resources.Current().WithCPUs(o.CPUs)
	o.Config = o.ForMachine(machine.Cores(), machine.Memory)
	memory := o.MemoryLimit()
	if node.OutsideHeap != 0 { // with cgo, the cache is outside the Go heap
		memory -= o.Storage.CacheSize
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memory)
	}
	l, err := gateway.ParseLimits(o.Limits)
	if err != nil {
		return nil, err
	}
	cluster, err := clusterOptions(&o.Config)
	if err != nil {
		return nil, err
	}
	if o.DefaultReplicationFactor {
		cluster.ReplicationFactor = 0
	}
	archive, err := archiveOptions(o.Archive)
	if err != nil {
		return nil, err
	}
	if err := enableTLS(ctx, &o, &cluster); err != nil {
		return nil, err
	}
	connectors, err := connector.Load(o.ConnectorsFile, o.Logger)
	if err != nil {
		return nil, err
	}
	return serveTraced(ctx, &o, node.ProcessOptions{
		Limits:     l,
		Auth:       o.Auth,
		Connectors: connectors,
		Options: node.Options{
			DataDir: o.DataDir, Catalog: o.Catalog, Shards: o.Shards, CPUs: o.CPUs, MemoryBudget: o.MemoryBudget,
			MaxStateBytes: o.MaxStateSize, TurnLimit: o.TurnLimit, Logger: o.Logger, Version: o.Version,
			CacheBytes: o.Storage.CacheSize, MaxCompactions: o.Storage.MaxCompactions,
			Archive: archive, Tuning: o.Tuning, HoldUpgrade: o.HoldUpgrade, DefaultShards: o.DefaultShards,
			RetiredKinds: o.RetiredKinds, RedefinedKinds: o.RedefinedKinds,
		},
		Cluster:  cluster,
		Listen:   o.Listen.API,
		Listener: o.Listener,
		Metrics:  o.Metrics,
		Profiles: o.Profiles,

		TrustedOrigins:   o.TrustedOrigins,
		ShutdownDelay:    o.ShutdownDelay,
		MaxConnectionAge: o.MaxConnectionAge,
		KubernetesDir:    o.KubernetesDir,
	})
}

func archiveOptions(c config.Archive) (o node.ArchiveOptions, err error) {
	o.SealBytes, o.SealAge, o.RewriteInterval, o.EraseDelay = c.SealSize, c.SealAge, c.RetentionInterval, c.EraseDelay
	if c.URL != "" {
		o.Shared, err = location.OpenForNode(c.URL)
	}
	return o, err
}

// clusterOptions are what a configuration says of a node among others.
func clusterOptions(c *config.Config) (o node.ClusterOptions, err error) {
	o = node.ClusterOptions{
		Name: c.ClusterName, NodeName: c.NodeName, Zone: c.NodeZone,
		ListenPeer: c.Listen.Peer, ListenGossip: c.Listen.Gossip,
		AdvertiseAPI: c.Advertise.API, AdvertisePeer: c.Advertise.Peer, AdvertiseGossip: c.Advertise.Gossip,
		Seeds: c.Join, Expect: c.BootstrapExpect, Insecure: c.Insecure, ReplicationFactor: c.ReplicationFactor,
	}
	if o.Gossip.KeyFile = c.GossipKeyPath(); o.Gossip.KeyFile != "" {
		o.GossipKey, err = config.ReadKey(o.Gossip.KeyFile)
	}
	return o, err
}
