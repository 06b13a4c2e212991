//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/crowd"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// fleet is the processes of a cluster, with a disk, a place in the network and a configuration file each.
type fleet struct {
	net   *network
	nodes []*member
}

// member is a node of a fleet.
type member struct {
	*process
	number int // from 0 on; node ids are the cluster's own
	name   string
	disk   *disk
	conn   *grpc.ClientConn // to this node alone
	down   atomic.Bool      // it is meant to be
}

// fleetOptions of a cluster. All but memory and flags must be given.
type fleetOptions struct {
	binary, dir, subnet string
	nodes, shards       int
	// memory of a node; its default without.
	memory string
	// flags are added to each node's command line.
	flags []string
	// tmpfs is how many nodes, the last ones, have a disk that can be filled; it is quicker than a real one.
	tmpfs int
}

// healthyTime is how long a cluster may take until it is healthy, with every node well.
const healthyTime = 60 * time.Second

// newFleet makes the disks, the network and the files; nothing runs yet. What it returns must be closed, also with an error.
func newFleet(ctx context.Context, o fleetOptions) (f *fleet, err error) {
	f = &fleet{}
	if f.net, err = newNetwork(ctx, o.subnet, o.nodes); err != nil {
		return f, err
	}
	key := filepath.Join(o.dir, "gossip.key")
	if out, err := exec.CommandContext(ctx, o.binary, "key", "generate", key).CombinedOutput(); err != nil {
		return f, fmt.Errorf("key generate: %w: %s", err, out)
	}
	var peers, gossips []string
	for i := range o.nodes {
		api, peer, gossip, err := f.net.addresses(i)
		if err != nil {
			return f, err
		}
		peers, gossips = append(peers, peer), append(gossips, gossip)
		m := &member{number: i, name: fmt.Sprintf("n%d", i+1)}
		if m.disk, err = newDisk(ctx, filepath.Join(o.dir, m.name), i >= o.nodes-o.tmpfs); err != nil {
			return f, err
		}
		file := filepath.Join(o.dir, m.name+".yaml")
		m.process = &process{binary: o.binary, dir: filepath.Join(m.disk.dir, "data"), listen: api, syncs: filepath.Join(o.dir, m.name+".syncs"),
			args: append([]string{"start", "--config", file}, o.flags...), by: f.net.by(i)}
		f.nodes = append(f.nodes, m)
		if m.conn, err = crowd.Dial("passthrough:" + api); err != nil {
			return f, err
		}
	}
	join := `"` + strings.Join(gossips, `", "`) + `"`
	if o.nodes == 1 {
		join = ""
	}
	for i, m := range f.nodes {
		text := fmt.Sprintf(`cluster: {name: chaos}
node: {name: %s}
data_dir: %s
listen: {api: "%s", peer: "%s", gossip: "%s"}
join: [%s]
bootstrap_expect: %d
gossip_key_file: %s
insecure: true
shards: %d
supervise: false
log: {level: warn}
`, m.name, m.dir, m.listen, peers[i], gossips[i], join, o.nodes, key, o.shards)
		text += fmt.Sprintln("nodes_per_host:", o.nodes)
		if o.memory != "" {
			text += "memory_budget: " + o.memory + "\n"
		}
		if err := os.WriteFile(strings.TrimSuffix(m.disk.dir, "/")+".yaml", []byte(text), 0o600); err != nil {
			return f, err
		}
	}
	return f, nil
}

// close ends and removes all that is left; for the way out.
func (f *fleet) close() error {
	var err error
	for _, m := range f.nodes {
		if m.process != nil {
			m.end()
		}
		if m.conn != nil {
			_ = m.conn.Close() // nobody waits for an answer
		}
		if m.disk != nil {
			err = errors.Join(err, m.disk.close())
		}
	}
	if f.net != nil {
		err = errors.Join(err, f.net.close())
	}
	return err
}

// apis are where clients call.
func (f *fleet) apis() (all []string) {
	for _, m := range f.nodes {
		all = append(all, m.listen)
	}
	return all
}

// up are the nodes that are meant to be there.
func (f *fleet) up() (all []*member) {
	for _, m := range f.nodes {
		if !m.down.Load() {
			all = append(all, m)
		}
	}
	return all
}

// start starts nodes at once, and waits until they serve.
func (f *fleet) start(ctx context.Context, nodes ...*member) error {
	for _, m := range nodes {
		if err := m.launch(nil); err != nil {
			return err
		}
	}
	var err error
	for _, m := range nodes {
		if e := m.serves(ctx); e != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", m.name, e))
			continue
		}
		m.down.Store(false)
	}
	return err
}

// healthy waits until all nodes that are meant to be there say that the cluster is healthy, and says how long that took.
func (f *fleet) healthy(ctx context.Context, patience time.Duration) (time.Duration, error) {
	begin := time.Now()
	for {
		last := ""
		for _, m := range f.up() {
			if ended, how := m.hasEnded(); ended {
				return 0, fmt.Errorf("%s ended although nothing was done to it: %s", m.name, how)
			}
			call, cancel := context.WithTimeout(ctx, 2*time.Second)
			s, err := granaryv1.NewClusterServiceClient(m.conn).Status(call, &granaryv1.StatusRequest{})
			cancel()
			switch {
			case err != nil:
				last = fmt.Sprintf("%s: %v", m.name, err)
			case s.GetHealth() != granaryv1.ClusterHealth_CLUSTER_HEALTH_HEALTHY:
				last = fmt.Sprintf("%s says: %s", m.name, s.GetSentence())
			case int(s.GetNodesUp()) < len(f.up()):
				last = fmt.Sprintf("%s sees %d nodes", m.name, s.GetNodesUp())
			default:
				continue
			}
			break
		}
		switch {
		case last == "":
			return time.Since(begin), nil
		case time.Since(begin) > patience:
			return 0, fmt.Errorf("not healthy after %v: %s", patience, last)
		case !retry.Sleep(ctx, 50*time.Millisecond):
			return 0, ctx.Err()
		}
	}
}

// shards are all shards, as a node sees them.
func (m *member) shards(ctx context.Context) ([]*granaryv1.Shard, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, err := granaryv1.NewClusterServiceClient(m.conn).ListShards(ctx, &granaryv1.ListShardsRequest{PageSize: 1000})
	return r.GetShards(), err
}

// id is a node's in its cluster, as it says itself.
func (m *member) id(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, err := granaryv1.NewClusterServiceClient(m.conn).Status(ctx, &granaryv1.StatusRequest{})
	return r.GetNodeId(), err
}

// names of nodes, for people.
func names(nodes []*member) string {
	var all []string
	for _, m := range nodes {
		all = append(all, m.name)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
