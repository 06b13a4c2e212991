//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/granary-dev/granary/internal/freeport"
)

// network is where the nodes of a cluster hear each other: a namespace for each, all on one bridge, which this process is
// at too; or loopback, where nothing can be cut.
type network struct {
	subnet string // the first three bytes of all addresses; empty on loopback
	prefix string // of all names; links have at most 15 letters
	nodes  int
}

// hosts is the last byte of the address of node 0; this process has that before.
const hosts = 11

// newNetwork makes a network. Without a subnet it is loopback.
func newNetwork(ctx context.Context, subnet string, nodes int) (*network, error) {
	n := &network{subnet: subnet, prefix: fmt.Sprintf("gc%d", os.Getpid()), nodes: nodes}
	if subnet == "" {
		return n, nil
	}
	err := errors.Join(
		run(ctx, "ip", "link", "add", n.prefix+"b", "type", "bridge"),
		run(ctx, "ip", "addr", "add", fmt.Sprintf("%s.%d/24", subnet, hosts-1), "dev", n.prefix+"b"),
		run(ctx, "ip", "link", "set", n.prefix+"b", "up"),
	)
	for i := 0; i < nodes && err == nil; i++ {
		link, space := fmt.Sprintf("%sv%d", n.prefix, i), n.space(i)
		err = errors.Join(
			run(ctx, "ip", "netns", "add", space),
			run(ctx, "ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", space),
			run(ctx, "ip", "link", "set", link, "master", n.prefix+"b", "up"),
			run(ctx, "ip", "-n", space, "link", "set", "lo", "up"),
			run(ctx, "ip", "-n", space, "addr", "add", n.host(i)+"/24", "dev", "eth0"),
			run(ctx, "ip", "-n", space, "link", "set", "eth0", "up"),
		)
	}
	if err != nil {
		return nil, errors.Join(err, n.close())
	}
	return n, nil
}

// close takes away what was made; what is not there needs no taking.
func (n *network) close() error {
	if n.subnet == "" {
		return nil
	}
	ctx := context.Background()
	for i := range n.nodes {
		_ = run(ctx, "ip", "link", "del", fmt.Sprintf("%sv%d", n.prefix, i)) // now: with the namespace it goes a little later
		_ = run(ctx, "ip", "netns", "del", n.space(i))
	}
	return run(ctx, "ip", "link", "del", n.prefix+"b")
}

func (n *network) space(node int) string { return fmt.Sprintf("%sn%d", n.prefix, node) }

// by is what runs a program as a node's.
func (n *network) by(node int) []string {
	if n.subnet == "" {
		return nil
	}
	return []string{"ip", "netns", "exec", n.space(node)}
}

func (n *network) host(node int) string {
	if n.subnet == "" {
		return "127.0.0.1"
	}
	return fmt.Sprintf("%s.%d", n.subnet, hosts+node)
}

// addresses are three ports of a node that nobody has: for clients, for peers and for gossip.
func (n *network) addresses(node int) (api, peer, gossip string, err error) {
	if n.subnet != "" {
		h := n.host(node)
		return h + ":7080", h + ":7081", h + ":7082", nil
	}
	all, err := freeport.Addresses(context.Background(), 3)
	if err != nil {
		return "", "", "", err
	}
	return all[0], all[1], all[2], nil
}

// cut lets nothing go from one node to another any more: it is lost in silence, or the sender is told that there is no way.
func (n *network) cut(ctx context.Context, from, to int, silent bool) error {
	if silent { // nobody is at that address of the hardware
		return run(ctx, "ip", "-n", n.space(from), "neigh", "replace", n.host(to), "lladdr", "02:00:00:00:00:01", "dev", "eth0", "nud", "permanent")
	}
	return run(ctx, "ip", "-n", n.space(from), "route", "replace", "blackhole", n.host(to)+"/32")
}

// heal lets everything go everywhere.
func (n *network) heal(ctx context.Context) error {
	if n.subnet == "" {
		return nil
	}
	var err error
	for i := range n.nodes {
		err = errors.Join(err, run(ctx, "ip", "-n", n.space(i), "route", "flush", "type", "blackhole"),
			run(ctx, "ip", "-n", n.space(i), "neigh", "flush", "all", "nud", "permanent"))
	}
	return err
}

// narrow makes the way to and from a node so narrow, in kilobits a second, that what does not fit is lost. 0 ends that.
func (n *network) narrow(ctx context.Context, node, kilobits int) error {
	link := fmt.Sprintf("%sv%d", n.prefix, node)
	if kilobits == 0 {
		return errors.Join(run(ctx, "tc", "qdisc", "del", "dev", link, "root"), run(ctx, "ip", "netns", "exec", n.space(node), "tc", "qdisc", "del", "dev", "eth0", "root"))
	}
	queue := []string{"tbf", "rate", fmt.Sprintf("%dkbit", kilobits), "burst", "16kb", "limit", "32kb"}
	return errors.Join(run(ctx, "tc", append([]string{"qdisc", "replace", "dev", link, "root"}, queue...)...),
		run(ctx, "ip", append([]string{"netns", "exec", n.space(node), "tc", "qdisc", "replace", "dev", "eth0", "root"}, queue...)...))
}

// lookAtNetwork finds out by trying whether namespaces can be had, and under which addresses.
func (t *tools) lookAtNetwork(ctx context.Context, r *Report) error {
	subnet := fmt.Sprintf("10.%d.%d", 200+os.Getpid()%50, os.Getpid()/50%250)
	trial, err := newNetwork(ctx, subnet, 2)
	if err == nil {
		err = errors.Join(trial.cut(ctx, 0, 1, true), trial.cut(ctx, 1, 0, false), trial.narrow(ctx, 1, 512), trial.narrow(ctx, 1, 0), trial.heal(ctx))
		if closed := trial.close(); closed != nil {
			return closed
		}
	}
	if err == nil {
		t.subnet = subnet
		return nil
	}
	var names []string
	for _, f := range severalFaults {
		if f.network && t.wants(f) {
			names = append(names, f.name)
		}
	}
	if len(names) > 0 {
		first, _, _ := strings.Cut(err.Error(), "\n")
		r.Skipped = append(r.Skipped, fmt.Sprintf("%s: namespaces of the network cannot be had, run as root on Linux, with ip and tc: %s", strings.Join(names, ", "), first))
	}
	return nil
}
