//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/crowd"
)

// FailoverOptions of a measurement. The zero value of a field means its default, where it has one.
type FailoverOptions struct {
	// Binary is the path of granary, and Dir where data folders are made, and removed.
	Binary, Dir string
	// Seed of what clients do.
	Seed uint64
	// Rounds is how often a node is killed.
	Rounds int
	// Others are the other troubles, once each: stopped, cut one way, disk full.
	Others bool
	// Shards of the cluster of three. Default 64.
	Shards int
	// Every is the pause between the events of a prober; each shard has one. Default 50 ms.
	Every time.Duration
	// Log is told what happens; it may be nil.
	Log func(format string, args ...any)
}

// Gap is how long a shard acknowledged nothing.
type Gap struct {
	Shard uint64
	// Led tells that the node that trouble befell led it.
	Led     bool
	Longest time.Duration
}

// Trouble is what befell a node, and how long its clients waited.
type Trouble struct {
	// What happened to which Node.
	What, Node string
	// During it, and behind its End until the cluster was healthy again: for each shard.
	During, End []Gap
	// Healthy is how long it took behind its end until the cluster was healthy.
	Healthy time.Duration
	// Refusals that probers met during it, by reason.
	Refusals map[string]int
}

// FailoverReport is what was measured.
type FailoverReport struct {
	Troubles []Trouble
	Skipped  []string
	// Probes acknowledged in all.
	Probes int
	// Crowd is what the clients beside the probers did.
	Crowd *crowd.Report
	// Violations found; none in a good run.
	Violations []string
}

// Worst are the median, the 99th percentile and the longest of gaps; of shards that the node led, or of all others.
func Worst(gaps []Gap, led bool) (p50, p99, most time.Duration, n int) {
	var all []time.Duration
	for _, g := range gaps {
		if g.Led == led {
			all = append(all, g.Longest)
		}
	}
	if len(all) == 0 {
		return 0, 0, 0, 0
	}
	slices.Sort(all)
	return all[(len(all)-1)/2], all[(len(all)-1)*99/100], all[len(all)-1], len(all)
}

// Killed are the gaps of all kills.
func (r *FailoverReport) Killed() (all []Gap) {
	for _, t := range r.Troubles {
		if t.What == killNine {
			all = append(all, t.During...)
		}
	}
	return all
}

const killNine = "kill -9"

// String is the report for people.
func (r *FailoverReport) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-14s %-4s %4s | %-26s | %-17s | %-17s | %s\n", "trouble", "node", "led", "led: p50 p99 max ms", "others: p99 max", "its end: p99 max", "healthy after")
	ms := func(d time.Duration) int64 { return d.Milliseconds() }
	for _, t := range r.Troubles {
		p50, p99, most, n := Worst(t.During, true)
		_, other99, otherMost, _ := Worst(t.During, false)
		both := make([]Gap, len(t.End))
		for i, g := range t.End {
			both[i] = Gap{Longest: g.Longest}
		}
		_, end99, endMost, _ := Worst(both, false)
		fmt.Fprintf(&b, "%-14s %-4s %4d | %8d %8d %8d | %8d %8d | %8d %8d | %v  %v\n", t.What, t.Node, n, ms(p50), ms(p99), ms(most),
			ms(other99), ms(otherMost), ms(end99), ms(endMost), t.Healthy.Round(time.Millisecond), t.Refusals)
	}
	p50, p99, most, n := Worst(r.Killed(), true)
	fmt.Fprintf(&b, "of %d shards whose leader was killed: p50 %d ms, p99 %d ms, max %d ms\n", n, ms(p50), ms(p99), ms(most))
	for _, s := range r.Skipped {
		fmt.Fprintf(&b, "skipped %s\n", s)
	}
	fmt.Fprintf(&b, "%d probes, each there once; ", r.Probes)
	if c := r.Crowd; c != nil {
		fmt.Fprintf(&b, "%d operations of %d judged ok beside them, p50 %.1f ms, p99 %.1f ms; ", c.OK, c.Operations, c.Latency.P50, c.Latency.P99)
	}
	fmt.Fprintf(&b, "%d violations\n", len(r.Violations))
	for _, v := range r.Violations {
		fmt.Fprintf(&b, "  %s\n", v)
	}
	return b.String()
}

// failover is a measurement that runs.
type failover struct {
	o       FailoverOptions
	fleet   *fleet
	probers []*prober
	report  *FailoverReport
	again   int
	stalled atomic.Int64 // how long in all this process was not run, of which the cluster is not to blame
}

// stallBeat is how often the process looks whether it is run, and stallNote what counts as a stall.
const (
	stallBeat = 10 * time.Millisecond
	stallNote = time.Second
	mostAgain = 20
)

// watch notes when everything stood still: a machine that was suspended, or processes that somebody stopped.
func (f *failover) watch(ctx context.Context) {
	for last := time.Now(); retry.Sleep(ctx, stallBeat); last = time.Now() {
		if d := time.Since(last); d > stallNote {
			f.stalled.Add(int64(d))
			f.o.Log("everything stood still for %v", d.Round(time.Millisecond))
		}
	}
}

// MeasureFailover lets a node of a cluster of three die again and again under a steady load, and measures how long each shard
// keeps its clients waiting.
func MeasureFailover(ctx context.Context, o FailoverOptions) (report *FailoverReport, err error) {
	if o.Shards == 0 {
		o.Shards = 64
	}
	if o.Every == 0 {
		o.Every = 50 * time.Millisecond
	}
	if o.Log == nil {
		o.Log = func(string, ...any) {}
	}
	f := &failover{o: o, report: &FailoverReport{}}
	var tools tools
	mounted := 0
	if o.Others {
		var have Report
		tools = lookAround(ctx, Options{Dir: o.Dir, Nodes: 3, Faults: []string{"disk full", "one-way cut"}}, &have)
		if err := tools.lookAtNetwork(ctx, &have); err != nil {
			return nil, err
		}
		f.report.Skipped = have.Skipped
		if tools.tmpfs {
			mounted = 1
		}
	}
	f.fleet, err = newFleet(ctx, fleetOptions{binary: o.Binary, dir: o.Dir, subnet: tools.subnet, nodes: 3, shards: o.Shards, tmpfs: mounted})
	defer func() { err = errors.Join(err, f.fleet.close()) }()
	if err != nil {
		return nil, err
	}
	if err := f.fleet.start(ctx, f.fleet.nodes...); err != nil {
		return nil, err
	}
	took, err := f.fleet.healthy(ctx, healthyTime)
	if err != nil {
		return nil, err
	}
	o.Log("three nodes are healthy after %v", took.Round(time.Millisecond))
	return f.report, f.underLoad(ctx, func() error {
		for i := range o.Rounds {
			if err := f.kill(ctx, f.fleet.nodes[i%3]); err != nil {
				return err
			}
		}
		if o.Others {
			return f.others(ctx, tools)
		}
		return nil
	})
}

// underLoad does something while clients work, and judges what they saw.
func (f *failover) underLoad(ctx context.Context, do func() error) error {
	conns, err := crowd.DialEach(f.fleet.apis(), 6)
	if err != nil {
		return err
	}
	var plain []grpc.ClientConnInterface
	for _, c := range conns {
		defer c.Close()
		plain = append(plain, c)
	}
	clients, err := crowd.New(crowd.Options{Conns: plain, Run: "failover", Seed: f.o.Seed, Clients: 12, Pause: 20 * time.Millisecond})
	if err != nil {
		return err
	}
	shards, err := f.fleet.nodes[0].shards(ctx)
	if err != nil {
		return err
	}
	working, stop := context.WithCancel(ctx)
	defer stop()
	var load errgroup.Group
	load.Go(func() error { return clients.Work(working) })
	for _, s := range shards {
		p := &prober{shard: s.GetId(), first: s.GetFirstHash(), last: s.GetLastHash(), every: f.o.Every, targets: f.targets, refused: map[string]int{}}
		f.probers = append(f.probers, p)
		load.Go(func() error { return p.run(working) })
	}
	go f.watch(working)
	retry.Sleep(ctx, time.Second)
	err = do()
	stop()
	if err := errors.Join(err, load.Wait()); err != nil {
		return err
	}
	if f.report.Crowd, err = clients.Finish(ctx); err != nil {
		return err
	}
	f.report.Violations = append(f.report.Violations, f.report.Crowd.Violations...)
	for _, p := range f.probers {
		f.report.Probes += p.events
		if err := p.check(ctx); err != nil {
			f.report.Violations = append(f.report.Violations, err.Error())
		}
	}
	for _, m := range f.fleet.nodes {
		if err := m.stop(ctx); err != nil {
			f.report.Violations = append(f.report.Violations, fmt.Sprintf("%s does not stop cleanly: %v", m.name, err))
		}
		if err := m.verify(ctx); err != nil {
			f.report.Violations = append(f.report.Violations, fmt.Sprintf("verify of %s: %v", m.name, err))
		}
	}
	return nil
}

// targets are connections to the nodes that are up.
func (f *failover) targets() (all []grpc.ClientConnInterface) {
	for _, m := range f.fleet.nodes {
		if !m.down.Load() {
			all = append(all, m.conn)
		}
	}
	return all
}

// trouble measures one: do lets it begin, and end lets it end.
func (f *failover) trouble(ctx context.Context, what string, node *member, least time.Duration, do, end func() error) error {
	id, err := node.id(ctx)
	if err != nil {
		return err
	}
	led := map[uint64]bool{}
	for deadline := time.Now().Add(healthyTime); len(led) < f.o.Shards/3; { // until leaders are balanced again
		shards, err := node.shards(ctx)
		if err != nil {
			return err
		}
		clear(led)
		for _, s := range shards {
			if s.GetLeader() == id {
				led[s.GetId()] = true
			}
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s leads %d shards of %d, %v after all was well", node.name, len(led), f.o.Shards, healthyTime)
		}
		retry.Sleep(ctx, 50*time.Millisecond)
	}
	for _, p := range f.probers {
		p.begin()
	}
	begin, stalled := time.Now(), f.stalled.Load()
	node.down.Store(true)
	if err := do(); err != nil {
		return err
	}
	for deadline := begin.Add(healthyTime); !f.goesOn(begin); {
		if time.Now().After(deadline) || !retry.Sleep(ctx, 20*time.Millisecond) {
			break
		}
	}
	retry.Sleep(ctx, time.Until(begin.Add(least)))
	t := Trouble{What: what, Node: node.name, During: f.gaps(led), Refusals: map[string]int{}}
	for _, p := range f.probers {
		p.mu.Lock()
		for reason, n := range p.refused {
			t.Refusals[reason] += n
		}
		p.mu.Unlock()
		p.begin()
	}
	f.o.Log("%s of %s: %s", what, node.name, list(t.During))
	if err := end(); err != nil {
		return err
	}
	node.down.Store(false)
	if t.Healthy, err = f.fleet.healthy(ctx, healthyTime); err != nil {
		return fmt.Errorf("behind %s of %s: %w", what, node.name, err)
	}
	retry.Sleep(ctx, 2*time.Second) // leaders go home
	t.End = f.gaps(led)
	if f.stalled.Load() != stalled {
		if f.again++; f.again > mostAgain {
			return fmt.Errorf("the machine stands still again and again: %d times", f.again)
		}
		f.o.Log("it stood still meanwhile, so this does not count")
		return f.trouble(ctx, what, node, least, do, end)
	}
	f.report.Troubles = append(f.report.Troubles, t)
	return nil
}

// goesOn tells whether every shard has acknowledged something that was sent well behind a moment.
func (f *failover) goesOn(since time.Time) bool {
	for _, p := range f.probers {
		if _, acked := p.gap(); acked.Sub(since) < 200*time.Millisecond {
			return false
		}
	}
	return true
}

// gaps of all shards so far.
func (f *failover) gaps(led map[uint64]bool) (all []Gap) {
	for _, p := range f.probers {
		longest, _ := p.gap()
		all = append(all, Gap{p.shard, led[p.shard], longest})
	}
	return all
}

// list is the gaps for people: each shard with its milliseconds, those that the node led first.
func list(gaps []Gap) string {
	var led, others strings.Builder
	for _, g := range gaps {
		b := &others
		if g.Led {
			b = &led
		}
		fmt.Fprintf(b, " %d:%d", g.Shard, g.Longest.Milliseconds())
	}
	return fmt.Sprintf("ms without an answer, by shard; led by it%s; others%s", led.String(), others.String())
}

func (f *failover) kill(ctx context.Context, node *member) error {
	return f.trouble(ctx, killNine, node, 2*time.Second, node.kill, func() error { return f.fleet.start(ctx, node) })
}

// others are the troubles that leave the process alive.
func (f *failover) others(ctx context.Context, tools tools) error {
	signal := func(m *member, s os.Signal) func() error { return func() error { return m.cmd.Process.Signal(s) } }
	a, b, c := f.fleet.nodes[0], f.fleet.nodes[1], f.fleet.nodes[2]
	if err := f.trouble(ctx, "SIGSTOP", a, 8*time.Second, signal(a, syscall.SIGSTOP), signal(a, syscall.SIGCONT)); err != nil {
		return err
	}
	if tools.subnet != "" {
		heal := func() error { return f.fleet.net.heal(ctx) }
		if err := f.trouble(ctx, "is not heard", b, 8*time.Second, func() error {
			return errors.Join(f.fleet.net.cut(ctx, 1, 0, true), f.fleet.net.cut(ctx, 1, 2, true))
		}, heal); err != nil {
			return err
		}
		if err := f.trouble(ctx, "hears nothing", a, 8*time.Second, func() error {
			return errors.Join(f.fleet.net.cut(ctx, 1, 0, true), f.fleet.net.cut(ctx, 2, 0, true))
		}, heal); err != nil {
			return err
		}
	}
	if !tools.tmpfs {
		return nil
	}
	room := func() error {
		if err := c.disk.room(ctx); err != nil {
			return err
		}
		if c.ends(300 * time.Millisecond) {
			return f.fleet.start(ctx, c)
		}
		return nil
	}
	if err := f.trouble(ctx, "disk at reserve", c, 8*time.Second, func() error { return c.disk.leave(ctx, reserveBytes) }, room); err != nil {
		return err
	}
	return f.trouble(ctx, "disk full", c, 8*time.Second, func() error { return c.disk.leave(ctx, 64<<10) }, room)
}
