//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/crowd"
)

// severalShards is how many shards a tortured cluster has: enough that each node leads some.
const severalShards = 8

// severalRound is one cluster, from empty folders to judged.
type severalRound struct {
	*round
	fleet *fleet
}

func (r *severalRound) run(ctx context.Context) (err error) {
	r.begin = time.Now()
	folder, err := os.MkdirTemp(r.o.Dir, "round-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(folder)) }()
	mounted := 0
	if r.tools.tmpfs && r.number%2 == 0 {
		mounted = r.o.Nodes
	}
	r.fleet, err = newFleet(ctx, fleetOptions{binary: r.o.Binary, dir: folder, subnet: r.tools.subnet, nodes: r.o.Nodes, shards: severalShards,
		memory: "1MiB", flags: sealOften, tmpfs: mounted})
	defer func() {
		for _, m := range r.fleet.nodes {
			r.report.Lives += m.lives
		}
		err = errors.Join(err, r.fleet.close())
	}()
	if err != nil {
		return err
	}
	if err := r.fleet.start(ctx, r.fleet.nodes...); err != nil {
		r.violated("the cluster does not form: %v", err)
		return nil
	}
	if !r.well(ctx) {
		return nil
	}
	conns, err := crowd.DialEach(r.fleet.apis(), 2*r.o.Nodes, grpc.WithContextDialer(r.wires.dial))
	if err != nil {
		return err
	}
	var plain []grpc.ClientConnInterface
	for _, c := range conns {
		defer c.Close()
		plain = append(plain, c)
	}
	clients, err := crowd.New(crowd.Options{Conns: plain, Run: fmt.Sprintf("round%d", r.number+1), Seed: r.rnd.Uint64(),
		Clients: r.o.Clients, Pause: 5 * time.Millisecond})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	finishWorkload := func() error { return nil }
	if r.o.workload != nil {
		finishWorkload = r.o.workload(ctx, r.fleet)
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	worked := make(chan error, 1)
	go func() { worked <- clients.Work(working) }()
	trouble := r.trouble(ctx)
	trouble = errors.Join(trouble, r.fleet.net.heal(ctx))
	if trouble == nil && len(r.report.Violations) == 0 {
		r.well(ctx)
	}
	r.note("all is healed")
	stop()
	if err := errors.Join(trouble, <-worked); err != nil {
		return err
	}
	if len(r.report.Violations) == 0 { // its clients need a healthy cluster to finish
		err = finishWorkload()
		if err != nil {
			r.violated("%v", err)
		}
	}
	return r.finish(ctx, clients)
}

// well waits until the cluster is healthy, and is false when it does not become so.
func (r *severalRound) well(ctx context.Context) bool {
	took, err := r.fleet.healthy(ctx, healthyTime)
	if err != nil {
		r.violated("nothing is wrong any more, but the cluster is not well: %v", err)
		return false
	}
	r.note("the cluster is healthy after %v", took.Round(time.Millisecond))
	return true
}

// trouble lets faults happen until the round is over.
func (r *severalRound) trouble(ctx context.Context) error {
	for until := time.Now().Add(r.length); len(r.report.Violations) == 0; {
		if !retry.Sleep(ctx, r.between(200*time.Millisecond, 1500*time.Millisecond)) {
			return ctx.Err()
		}
		for _, m := range r.fleet.up() {
			if ended, how := m.hasEnded(); ended {
				r.violated("%s ended although nothing was done to it: %s", m.name, how)
				return nil
			}
		}
		if r.isOver(until) {
			return nil
		}
		f := r.draw(severalFaults, r.fleet.nodes[0].disk)
		if err := r.count(f, f.several(ctx, r)); err != nil {
			return err
		}
	}
	return nil
}

// finish lets the judges speak, stops all nodes cleanly and has their data folders read.
func (r *severalRound) finish(ctx context.Context, clients *crowd.Crowd) error {
	found, err := clients.Finish(ctx)
	if err != nil {
		r.violated("after all was healed: %v", err)
	}
	r.take(found)
	ended := make([]error, len(r.fleet.nodes))
	done := make(chan struct{})
	for i, m := range r.fleet.nodes {
		go func() {
			ended[i] = m.stop(ctx)
			done <- struct{}{}
		}()
	}
	for range r.fleet.nodes {
		<-done
	}
	for i, m := range r.fleet.nodes {
		if ended[i] != nil {
			r.violated("%s does not stop cleanly: %v", m.name, ended[i])
		}
		if err := r.fleet.verify(ctx, m.process); err != nil {
			r.violated("verify of %s: %v", m.name, err)
		}
	}
	if len(r.report.Violations) == 0 {
		return nil
	}
	for _, m := range r.fleet.nodes {
		r.lines = append(r.lines, fmt.Sprintf("%s said last:\n%s", m.name, m.said))
	}
	r.tell(found.Story)
	return r.keep(func(kept string) error {
		for _, m := range r.fleet.nodes {
			if err := os.CopyFS(filepath.Join(kept, m.name), os.DirFS(m.dir)); err != nil {
				return err
			}
		}
		return nil
	})
}

// take adds what the judges found to the report.
func (r *round) take(found *crowd.Report) {
	t := r.report
	t.Operations, t.OK, t.Failed, t.Unknown, t.Contended = t.Operations+found.Operations, t.OK+found.OK, t.Failed+found.Failed, t.Unknown+found.Unknown, t.Contended+found.Contended
	t.Known, t.Resent, t.Received = t.Known+found.Known, t.Resent+int(found.Resent), t.Received+found.Received
	for _, v := range found.Violations {
		r.violated("%s", v)
	}
	r.note("%d operations judged: %d ok, %d failed, %d unknown; refusals %v", found.Operations, found.OK, found.Failed, found.Unknown, found.Refusals)
}

// tell puts what happened into the report.
func (r *round) tell(story string) {
	r.report.Story = strings.Join(slices.Concat([]string{"what was done:"}, r.lines, []string{"what clients saw:", story}), "\n")
}

// keep has the data folders of a bad round copied.
func (r *round) keep(copyTo func(kept string) error) error {
	t := r.report
	t.Kept = filepath.Join(os.TempDir(), fmt.Sprintf("granary-chaos-%d-%d", r.o.Seed, r.number+1))
	if err := errors.Join(os.RemoveAll(t.Kept), copyTo(t.Kept)); err != nil {
		t.Kept = fmt.Sprintf("could not be kept: %v", err)
	}
	return nil
}
