// Package fleet runs several nodes on this machine for a while, each a process of this same program with a configuration
// file, a data folder and ports of its own.
//
// Here live their folders, ports and files, their start and their end, and the door by which another process of the same user
// asks for these ([Control]). Here never lives what nodes do together, and none that died is started again unless somebody asks
// for it: whoever looks on is to see what the others make of it.
//
// Invariant: no process outlives its [Fleet]: Stop and Kill return when all are gone, and where the system can, it ends
// them when this process dies.
package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/cli/config"
	"github.com/granary-dev/granary/cli/supervise"
	"github.com/granary-dev/granary/internal/freeport"
)

// Options of a fleet.
type Options struct {
	// Path of the program, whose `start --config FILE` runs a node.
	Path string
	// Environ of the processes; it must not set what the files set.
	Environ []string
	// Dir takes everything. It must exist.
	Dir string
	// Nodes is how many, at least one. Most is how many may run at a time, those that are added too.
	Nodes, Most int
	// Listen is the API address of the first node; empty for a free port.
	Listen string
	// Shards of the cluster.
	Shards int
	// Patience is how long a node that is restarted may take to end in order; then it is killed.
	Patience time.Duration
	// Gone is called when a process ends that nobody asked to, from a goroutine of its own. May be nil.
	Gone func(n *Node, how string)
}

// Fleet is the nodes.
type Fleet struct {
	o   Options
	key string
	wg  sync.WaitGroup

	mu       sync.Mutex
	nodes    []*Node // the oldest first
	stopping bool
}

// New writes what the nodes of a fleet need, and starts none.
func New(ctx context.Context, o Options) (*Fleet, error) {
	f := &Fleet{o: o, key: filepath.Join(o.Dir, "gossip.key")}
	if err := config.GenerateKey(f.key); err != nil {
		return nil, err
	}
	ports, err := freeport.Addresses(ctx, 3*o.Nodes)
	if err != nil {
		return nil, err
	}
	ports[0] = cmp.Or(o.Listen, ports[0])
	var seeds []string
	for i := range o.Nodes {
		f.nodes = append(f.nodes, newNode(o.Dir, i, ports[3*i:]))
		seeds = append(seeds, f.nodes[i].Gossip)
	}
	if o.Nodes == 1 {
		seeds = nil // it has nobody to wait for
	}
	for _, n := range f.nodes {
		if err := f.configure(n, seeds, len(seeds)); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// configure writes the configuration of a node that joins others; expect is how many form the cluster, 0 if it is there.
func (f *Fleet) configure(n *Node, seeds []string, expect int) error {
	c := config.Default()
	c.ClusterName, c.NodeName = "demo", n.Name
	c.DataDir, c.GossipKeyFile = n.Data, f.key
	c.Listen = config.Addresses{API: n.API, Peer: n.Peer, Gossip: n.Gossip}
	c.Shards, c.NodesPerHost = f.o.Shards, max(f.o.Most, f.o.Nodes)
	c.Supervise = false // who kills a process is to see it gone
	c.Join, c.BootstrapExpect = seeds, expect
	return os.WriteFile(n.Config, []byte(config.File(c)), 0o600)
}

// Nodes are all that there ever were, the oldest first.
func (f *Fleet) Nodes() []*Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.nodes)
}

// Named is the node of a name, or nil.
func (f *Fleet) Named(name string) *Node {
	for _, n := range f.Nodes() {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// Start starts all nodes. On an error, call Kill.
func (f *Fleet) Start() error {
	for _, n := range f.Nodes() {
		if err := f.start(n); err != nil {
			return fmt.Errorf("cannot start %s: %w", n.Name, err)
		}
	}
	return nil
}

// Add starts one more node, which joins those that run.
func (f *Fleet) Add(ctx context.Context) (*Node, error) {
	ports, err := freeport.Addresses(ctx, 3)
	if err != nil {
		return nil, err
	}
	f.mu.Lock()
	var seeds []string
	for _, n := range f.nodes {
		if _, ended := n.Ended(); !ended {
			seeds = append(seeds, n.Gossip)
		}
	}
	switch {
	case len(seeds) == 0:
		err = errors.New("no running node to join; restart one first")
	case len(seeds) >= f.o.Most:
		err = fmt.Errorf("the maximum of %d nodes is already running", len(seeds))
	}
	if err != nil {
		f.mu.Unlock()
		return nil, &Refused{err.Error()}
	}
	n := newNode(f.o.Dir, len(f.nodes), ports)
	f.nodes = append(f.nodes, n)
	f.mu.Unlock()
	if err := f.configure(n, seeds, 0); err != nil {
		return nil, err
	}
	return n, f.start(n)
}

// Restart ends a node in order, if it runs, and starts it again.
func (f *Fleet) Restart(n *Node) error {
	n.end(supervise.Stop, f.o.Patience)
	return f.start(n)
}

func (f *Fleet) start(n *Node) error {
	log, err := os.OpenFile(n.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopping {
		return &Refused{"the demo is shutting down"}
	}
	cmd := exec.Command(f.o.Path, "start", "--config", n.Config)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = f.o.Environ, log, log, supervise.Attributes()
	l, err := n.begin(cmd)
	if err != nil {
		return err
	}
	f.wg.Go(func() {
		if asked := l.wait(); !asked && f.o.Gone != nil {
			f.o.Gone(n, l.how)
		}
	})
	return nil
}

// Stop asks all processes to stop, and kills those that have not when ctx is done. It returns when all are gone, with the
// names of those that had to be killed.
func (f *Fleet) Stop(ctx context.Context) (killed []string) {
	f.signal(supervise.Stop)
	all := make(chan struct{})
	go func() {
		f.wg.Wait()
		close(all)
	}()
	select {
	case <-all:
	case <-ctx.Done():
		for _, n := range f.Nodes() {
			if _, ended := n.Ended(); !ended {
				killed = append(killed, n.Name)
			}
		}
		f.signal((*os.Process).Kill)
		<-all
	}
	return killed
}

// Kill ends all processes at once, and returns when they are gone.
func (f *Fleet) Kill() {
	f.signal((*os.Process).Kill)
	f.wg.Wait()
}

func (f *Fleet) signal(send func(*os.Process) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stopping = true
	for _, n := range f.nodes {
		n.signal(send)
	}
}
