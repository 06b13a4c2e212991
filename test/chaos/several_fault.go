//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

// severalFaults befall a cluster. Fewer than half of its nodes are gone at a time, unless it is all of them.
var severalFaults = []fault{
	{name: "kill -9", several: someKilled},
	{name: "clean restart", several: someRestarted},
	{name: "process stopped", several: someStopped},
	{name: "stuttering node", several: slowed("pauses", stutter)},
	{name: "slow disk", strace: true, several: slowed("fsyncs", delaySyncs)},
	{name: "connections cut", several: func(ctx context.Context, r *severalRound) error { return cut(ctx, r.round, nil) }},
	{name: "partition", network: true, several: partitioned},
	{name: "one-way cut", network: true, several: oneWay},
	{name: "bridge", network: true, several: bridge},
	{name: "loss", network: true, several: loss},
	{name: "narrow link", network: true, several: narrow},
	{name: "disk at its reserve", disk: true, several: oneReserve},
	{name: "disk full", disk: true, several: oneFull},
	{name: "disk wiped", several: wiped},
	{name: "all killed", several: allKilled},
}

// some are up to a minority of the nodes, at least one.
func (r *severalRound) some() []*member {
	n := len(r.fleet.nodes)
	all := make([]*member, 0, n)
	for _, i := range r.rnd.Perm(n)[:1+r.rnd.IntN((n-1)/2)] {
		all = append(all, r.fleet.nodes[i])
	}
	return all
}

// one of the nodes.
func (r *severalRound) one() *member { return r.fleet.nodes[r.rnd.IntN(len(r.fleet.nodes))] }

// back starts nodes again. That they do not come back is a violation, and the end of the run.
func (r *severalRound) back(ctx context.Context, nodes []*member) error {
	start := time.Now()
	if err := r.fleet.start(ctx, nodes...); err != nil {
		r.violated("nodes do not come back: %v", err)
		return nil
	}
	r.note("%s: up again after %v", names(nodes), time.Since(start).Round(time.Millisecond))
	return nil
}

func (r *severalRound) killAll(nodes []*member) error {
	var err error
	for _, m := range nodes {
		m.down.Store(true)
		err = errors.Join(err, m.kill())
	}
	return err
}

func someKilled(ctx context.Context, r *severalRound) error {
	nodes, d := r.some(), r.between(0, 4*time.Second)
	r.note("kill -9 of %s, for %v", names(nodes), d.Round(time.Millisecond))
	if err := r.killAll(nodes); err != nil {
		return err
	}
	retry.Sleep(ctx, d)
	return r.back(ctx, nodes)
}

func someRestarted(ctx context.Context, r *severalRound) error {
	nodes := r.some()
	r.note("SIGTERM to %s", names(nodes))
	for _, m := range nodes {
		m.down.Store(true)
		if err := m.stop(ctx); err != nil {
			r.violated("%s does not stop cleanly: %v", m.name, err)
		}
	}
	return r.back(ctx, nodes)
}

func someStopped(ctx context.Context, r *severalRound) error {
	nodes, d := r.some(), r.between(200*time.Millisecond, 6*time.Second)
	r.note("SIGSTOP of %s for %v", names(nodes), d.Round(time.Millisecond))
	var err error
	for _, m := range nodes {
		err = errors.Join(err, m.cmd.Process.Signal(syscall.SIGSTOP))
	}
	retry.Sleep(ctx, d)
	for _, m := range nodes {
		err = errors.Join(err, m.cmd.Process.Signal(syscall.SIGCONT))
	}
	return err
}

// apart cuts some nodes from all others, in the directions asked for.
func (r *severalRound) apart(ctx context.Context, nodes []*member, out, in, silent bool) error {
	inside := map[int]bool{}
	for _, m := range nodes {
		inside[m.number] = true
	}
	var err error
	for i := range r.fleet.nodes {
		for j := range r.fleet.nodes {
			if inside[i] && !inside[j] && out || !inside[i] && inside[j] && in {
				err = errors.Join(err, r.fleet.net.cut(ctx, i, j, silent))
			}
		}
	}
	return err
}

func partitioned(ctx context.Context, r *severalRound) error {
	nodes, silent, d := r.some(), r.rnd.IntN(2) == 0, r.between(500*time.Millisecond, 8*time.Second)
	r.note("%s cut from the others for %v, in silence %v", names(nodes), d.Round(time.Millisecond), silent)
	err := r.apart(ctx, nodes, true, true, silent)
	retry.Sleep(ctx, d)
	return errors.Join(err, r.fleet.net.heal(ctx))
}

func oneWay(ctx context.Context, r *severalRound) error {
	nodes, out, silent, d := r.some(), r.rnd.IntN(2) == 0, r.rnd.IntN(2) == 0, r.between(500*time.Millisecond, 8*time.Second)
	way := "hear nothing of the others"
	if out {
		way = "are not heard by the others"
	}
	r.note("%s %s for %v, in silence %v", names(nodes), way, d.Round(time.Millisecond), silent)
	err := r.apart(ctx, nodes, out, !out, silent)
	retry.Sleep(ctx, d)
	return errors.Join(err, r.fleet.net.heal(ctx))
}

// bridge leaves two halves that hear one node in the middle, and not each other.
func bridge(ctx context.Context, r *severalRound) error {
	order, silent, d := r.rnd.Perm(len(r.fleet.nodes)), r.rnd.IntN(2) == 0, r.between(500*time.Millisecond, 8*time.Second)
	half := (len(order) - 1) / 2
	r.note("only %s hears all others for %v, in silence %v", r.fleet.nodes[order[len(order)-1]].name, d.Round(time.Millisecond), silent)
	var err error
	for _, a := range order[:half] {
		for _, b := range order[half : 2*half] {
			err = errors.Join(err, r.fleet.net.cut(ctx, a, b, silent), r.fleet.net.cut(ctx, b, a, silent))
		}
	}
	retry.Sleep(ctx, d)
	return errors.Join(err, r.fleet.net.heal(ctx))
}

// loss loses what the links of a node carry at moments, again and again: this kernel may have nothing finer.
func loss(ctx context.Context, r *severalRound) error {
	node, d := r.one(), r.between(2*time.Second, 6*time.Second)
	r.note("the links of %s lose what they carry now and then, for %v", node.name, d.Round(time.Millisecond))
	var err error
	for end := time.Now().Add(d); time.Now().Before(end) && err == nil; {
		err = r.apart(ctx, []*member{node}, r.rnd.IntN(4) > 0, r.rnd.IntN(4) > 0, true)
		retry.Sleep(ctx, r.between(5*time.Millisecond, 250*time.Millisecond))
		err = errors.Join(err, r.fleet.net.heal(ctx))
		retry.Sleep(ctx, r.between(5*time.Millisecond, 250*time.Millisecond))
	}
	return errors.Join(err, r.fleet.net.heal(ctx))
}

func narrow(ctx context.Context, r *severalRound) error {
	node, kilobits, d := r.one(), 100<<r.rnd.IntN(5), r.between(2*time.Second, 6*time.Second)
	r.note("the link of %s carries %d kbit/s for %v, and loses the rest", node.name, kilobits, d.Round(time.Millisecond))
	err := r.fleet.net.narrow(ctx, node.number, kilobits)
	retry.Sleep(ctx, d)
	return errors.Join(err, r.fleet.net.narrow(ctx, node.number, 0))
}

// oneReserve leaves a node less than its reserve: it takes no more events, and its cluster goes on.
func oneReserve(ctx context.Context, r *severalRound) error {
	return r.fill(ctx, r.one(), reserveBytes, r.between(time.Second, 5*time.Second))
}

// oneFull takes the last byte of a node's disk.
func oneFull(ctx context.Context, r *severalRound) error {
	return r.fill(ctx, r.one(), r.rnd.Int64N(2<<20), r.between(500*time.Millisecond, 4*time.Second))
}

// fill leaves a node so much room for a while. It may refuse or end by itself, and with room again all must be as it was.
func (r *severalRound) fill(ctx context.Context, node *member, free int64, d time.Duration) error {
	r.note("%d KiB of the disk of %s are left, for %v", free>>10, node.name, d.Round(time.Millisecond))
	if err := node.disk.leave(ctx, free); err != nil {
		return err
	}
	ended := node.ends(d)
	if err := node.disk.room(ctx); err != nil {
		return err
	}
	if !ended && node.ends(300*time.Millisecond) { // it may have met the end of the disk just before
		ended = true
	}
	if !ended {
		return nil
	}
	_, how := node.hasEnded()
	r.note("%s ended by itself: %.400s", node.name, how)
	node.down.Store(true)
	return r.back(ctx, []*member{node})
}

// wiped takes a node's disk away. It comes back under the same name, as another node. Nothing else may go wrong before what
// it held is there again, or what is left would not be a majority.
func wiped(ctx context.Context, r *severalRound) error {
	if !r.well(ctx) {
		return nil
	}
	node := r.one()
	before, err := node.id(ctx)
	if err != nil {
		return err
	}
	r.note("kill -9 of %s, and its disk is wiped", node.name)
	if err := errors.Join(r.killAll([]*member{node}), os.RemoveAll(node.dir)); err != nil {
		return err
	}
	if err := r.back(ctx, []*member{node}); err != nil {
		return err
	}
	if node.down.Load() || !r.well(ctx) {
		return nil
	}
	switch after, err := node.id(ctx); {
	case err != nil:
		return fmt.Errorf("the node that was wiped does not tell its id: %w", err)
	case after == before:
		r.violated("%s was wiped, and is node %d as before", node.name, after)
	default:
		r.note("%s was node %d and is node %d", node.name, before, after)
	}
	return nil
}

func allKilled(ctx context.Context, r *severalRound) error {
	r.note("kill -9 of all")
	if err := r.killAll(r.fleet.nodes); err != nil {
		return err
	}
	return r.back(ctx, r.fleet.nodes)
}
