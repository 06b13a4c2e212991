// Package sim runs the code of a node, its clients and the network between them in one goroutine, on virtual time, and lets
// everything go wrong that a seed draws: power cuts in the middle of a sync, disks that cannot sync or are full, messages
// that are lost, late, doubled or overtaken, streams that break, clocks that jump.
//
// Here live the world (time, disks, network), the drivers of the machines of one node, and the faults. What the clients do
// is drawn by package workload, and whether what they saw was right is for package judge to say. Here never live rules of
// the node itself: what is driven is production code, from the gateway's sessions to Pebble.
//
// Invariant: one seed is one run. Nothing is drawn from anything but the seed, and nothing depends on which goroutine of
// the store is faster: the world goes on only when all of them wait.
package sim

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/loadtest/judge"
	"github.com/granary-dev/granary/loadtest/workload"
	"github.com/granary-dev/granary/messaging/subscription"
	"github.com/granary-dev/granary/persistence"
)

// Options of a run. The zero value of a field means its default.
type Options struct {
	// Seed of everything.
	Seed uint64
	// Virtual is how long faults happen; 60 s by default, of several nodes 20 s. Healing and reading back come after it.
	Virtual time.Duration
	// Nodes of the cluster, at most 5; one by default, which is then on its own.
	Nodes int
	// Shards of the cluster; 8 by default, of several nodes 4.
	Shards int
	// Clients, half of them producers; 8 by default, of several nodes 32.
	Clients int
	// Operations that must be acknowledged before the faults end; by default 2,200 for each minute of them, of several nodes 2,100
	// for each 20 s. Faults may go on for four times Virtual until there are so many.
	Operations int
	// Catalog of kinds; must hold probe, and may hold [NoteKinds].
	Catalog *grains.Catalog
	// Raised are the catalogs of newer binaries, each with the logic of those before it. A restart may bring the next one.
	Raised []*grains.Catalog
	// Faults that happen; drawn from the seed by default.
	Faults *Faults
	// Tables lets bits flip in the store's tables as well. Which table that is, and who reads it first, is the store's
	// affair: such a run is not the same twice, and has to end well all the same.
	Tables bool
	// Ranking runs an app that ranks items instead of the one that decides. The catalog needs the kinds of apps.
	Ranking bool
	// Timeline is how many of its last lines a run keeps for people.
	Timeline int
	// Verify reads a data folder at the end, as an independent reader.
	Verify func(disk *Disk, dir string) error

	// script, if set, replaces the workloads, the faults and their checks. It runs once the nodes have started.
	script func(*world)
}

// usual fills in what is not set. What several nodes do in their time costs more than what one does, and changes of leaders come
// soon enough: their worlds are shorter, and busier.
func (o *Options) usual() {
	set := func(v *int, usual int) {
		if *v == 0 {
			*v = usual
		}
	}
	set(&o.Nodes, 1)
	full, operations, clients, shards := time.Minute, 2200, 8, 8
	if o.Nodes > 1 {
		full, operations, clients, shards = 20*time.Second, 2100, 32, 4
	}
	set(&o.Shards, shards)
	if o.Virtual == 0 {
		o.Virtual = full
	}
	set(&o.Clients, clients)
	set(&o.Operations, int(time.Duration(operations)*o.Virtual/full))
}

// Faults are the chances of what can go wrong.
type Faults struct {
	// Drop, Duplicate and Delay of a message between shards.
	Drop, Duplicate, Delay float64
	// Cut of a stream during its life, and of a call.
	Cut float64
	// Crashes is the mean time between two; 0: none. SyncFails is the share of them that are failing syncs.
	Crashes   time.Duration
	SyncFails float64
	// ClockJumps and DiskFulls: the mean times between two; 0: none.
	ClockJumps, DiskFulls time.Duration
	// Lost is the chance that a batch is lost between gateway and shard, while those behind it arrive.
	Lost float64
	// Refused is the chance that Raft takes a proposal for nothing, and with it all that the shard did meanwhile.
	Refused float64
	// Flip is the chance that a bit of a log flips at a crash; or of a table, where those may.
	Flip float64
	// Raise is the chance that a node comes back with a newer binary.
	Raise float64
	// Partitions, Wipes, Transfers, Moves and Blackouts are the mean times between two, where there are several nodes; 0: none.
	// A node that is wiped comes back as another one. A blackout is a power cut of all nodes. A spoil lets a replica differ. Splits are
	// those of shards. A drain takes a node out, whose machine comes back as another one.
	Partitions, Wipes, Transfers, Moves, Blackouts, Spoils, Splits, Drains time.Duration
	// ArchiveFaults is the mean time between outages of a shared archive, or between damaged local segments; 0: none.
	ArchiveFaults time.Duration
	// ArchiveErrors scales the chances that an archive fails a request or corrupts an upload.
	ArchiveErrors float64
}

// drawFaults draws which faults a run has: at least three kinds, and crashes always.
func drawFaults(rnd *rand.Rand) *Faults {
	some := func(most float64) float64 {
		if rnd.IntN(3) == 0 {
			return 0
		}
		return most * rnd.Float64()
	}
	f := &Faults{Drop: some(0.05), Duplicate: some(0.05), Delay: some(0.01), Cut: some(0.5), Lost: some(0.02), Refused: some(0.02), Flip: some(0.5), Raise: some(0.5),
		Crashes: time.Duration(2+rnd.IntN(10)) * time.Second, SyncFails: some(0.4)}
	if rnd.IntN(2) == 0 {
		f.ClockJumps = time.Duration(3+rnd.IntN(20)) * time.Second
	}
	if rnd.IntN(3) == 0 {
		f.DiskFulls = time.Duration(10+rnd.IntN(30)) * time.Second
	}
	if f.ArchiveErrors = 0.1 * rnd.Float64(); rnd.IntN(3) > 0 {
		f.ArchiveFaults = time.Duration(3+rnd.IntN(10)) * time.Second
	}
	kinds := 0
	for _, chance := range []float64{f.Drop, f.Duplicate, f.Delay, f.Cut, f.Lost, f.Refused} {
		if chance > 0 {
			kinds++
		}
	}
	if kinds < 3 {
		return drawFaults(rnd)
	}
	return f
}

// Report is what a run did.
type Report struct {
	// Seed of the run, and Hash of all that happened in it.
	Seed, Hash uint64
	// Nodes that it had.
	Nodes int
	// Virtual time that went by.
	Virtual time.Duration
	// Totals of the operations; Duplicates are events that the node knew already.
	workload.Totals
	Duplicates int
	// Crashes, and all Faults by kind.
	Crashes int
	// LeaderChanges are how often another replica began to lead a shard, Images how many were installed. Both are 0 for one node.
	LeaderChanges, Images int
	// Rivals are how often a replica began to lead while another one did not know yet that it leads no more.
	Rivals int
	// Segments that were committed, Deletions of grains, and ExpiredReads of histories with an expired prefix.
	Segments, Deletions, ExpiredReads int
	Faults                            map[string]int
	// Violations found; none in a good run.
	Violations []string
	// Story is what clients did with the grain of the first violation, for people.
	Story string
	// Timeline is the end of the run for people.
	Timeline []string
	// History of the operations.
	History *workload.History
}

// Run runs one seed. It must be called from a test that is not parallel: the randomness of the whole process is the
// seed's meanwhile.
func Run(t *testing.T, o Options) *Report {
	t.Helper()
	o.usual()
	w := &world{o: o, rnd: rand.New(rand.NewPCG(o.Seed, 0)),
		report: &Report{Seed: o.Seed, Nodes: o.Nodes, Faults: map[string]int{}}}
	w.nodes, w.skews = make([]*node, o.Nodes), make([]time.Duration, o.Nodes)
	for range o.Nodes {
		w.disks = append(w.disks, NewDisk())
	}
	if w.o.Faults == nil {
		w.o.Faults = drawFaults(w.rnd)
		if o.Nodes > 1 {
			w.o.Faults.several(w.rnd)
		}
	}
	if o.Nodes > 1 {
		w.cluster = w.newCluster()
	}
	w.install(o.Catalog)
	w.storage = w.newStorage()
	w.notes = w.newNotes()
	w.journal = journal{ends: map[uint64]journalEnd{}, grains: map[string]*incarnation{}}
	w.workload = workload.New(workload.Options{Seed: o.Seed, Clients: o.Clients, More: true})
	w.hash.Reset()
	cryptotest.SetGlobalRandom(t, o.Seed)
	synctest.Test(t, func(*testing.T) { w.run() })
	w.report.Hash, w.report.Virtual, w.report.Timeline = w.hash.Sum64(), w.now, w.lines
	w.report.Totals, w.report.History = w.history.Totals(), &w.history
	return w.report
}

// run is the life of the world.
func (w *world) run() {
	// one for all lives, as making it costs more than starting a node: nobody finds an actor in it but by what its shard holds
	w.system = actorsystem.New()
	defer w.system.Shutdown()
	defer func() {
		for _, n := range w.nodes {
			if n != nil {
				n.bury()
			}
		}
	}()
	for i := range w.nodes {
		w.start(i)
	}
	if w.o.script != nil {
		w.o.script(w)
		return
	}
	for i := range w.workload.Clients() {
		if w.workload.IsProducer(i) {
			w.clients = append(w.clients, w.newProducer(i))
		} else {
			w.clients = append(w.clients, &caller{world: w, id: i})
		}
		w.works(i)
	}
	w.subscribers = append(w.subscribers, w.newSubscriber(subscription.Config{Kind: workload.Kind}), w.newSubscriber(subscription.Config{Stream: announcements}))
	w.notes.work()
	w.browse()
	messaging := w.startMessaging()
	defer messaging.stop()
	apps := w.startApps()
	defer apps.stop()
	ranking := w.startRanking()
	defer ranking.stop()
	w.trouble()
	w.until(w.o.Virtual, never)
	w.until(4*w.o.Virtual, func() bool {
		return w.acked >= w.o.Operations && w.report.Crashes > 0 && len(w.report.Faults) >= 3 && (w.cluster == nil || w.report.LeaderChanges > 0)
	})
	w.heal()
	if messaging.drain() && apps.drain() && ranking.drain() && w.settle() && w.askAgain() && w.forget() &&
		apps.verify() && ranking.verify() && w.storage.compact() {
		w.finish()
	}
}

// settle waits until what has no outcome has one, and what is on its way has arrived.
func (w *world) settle() bool {
	w.until(w.now+time.Minute, w.settled)
	if w.over {
		return false
	}
	if why := w.unsettled(); why != "" {
		if w.now < w.lookAgain+time.Second {
			why = w.missing // not what just happens to be under way
		}
		w.fail("no progress: after a minute without faults, %s", why)
	}
	return !w.over
}

// askAgain puts all questions again that may have been taken. The reply is the one that is there already.
func (w *world) askAgain() bool {
	asked := map[uint64]bool{}
	var again []workload.Operation
	for _, r := range w.history.Records() {
		if r.Action == workload.Ask && r.Outcome != workload.Failed && !asked[r.Value] {
			asked[r.Value] = true
			again = append(again, r.Operation)
		}
	}
	left, until := len(again), w.now+5*time.Second
	var ask func(op *workload.Operation)
	ask = func(op *workload.Operation) {
		w.askOnce(*op, patience, func(outcome workload.Outcome, _ *actors.Result) {
			switch {
			case outcome == workload.OK:
				left--
			case w.now < until: // shards are still handed over, to spread their leaders
				w.after(w.between(0, time.Second), func() { ask(op) })
			default:
				w.fail("%s of %s has no reply although all was healed and settled", op, op.Key)
			}
		})
	}
	for i := range again {
		again[i].Repeat = true
		w.after(w.between(0, time.Second), func() { ask(&again[i]) })
	}
	w.until(w.now+10*time.Second, func() bool { return left == 0 })
	return !w.over && w.settle()
}

// forget takes back what repeats, and waits until all other reminders have fired. Those of a journal whose clock was ahead
// come when the clock has caught up.
func (w *world) forget() bool {
	type fate struct{ maybe, forgotten bool }
	repeating := map[uint64]*fate{}
	var all []*workload.Operation
	for _, r := range w.history.Records() {
		switch f := repeating[r.Value]; {
		case r.Action == workload.Remind && r.Every > 0 && f == nil:
			repeating[r.Value] = &fate{maybe: r.Outcome != workload.Failed}
			all = append(all, &r.Operation)
		case r.Action == workload.Remind && r.Every > 0:
			f.maybe = f.maybe || r.Outcome != workload.Failed
		case r.Action == workload.Forget && r.Outcome == workload.OK && repeating[r.Of] != nil:
			repeating[r.Of].forgotten = true
		}
	}
	left := 0
	for _, op := range all {
		if f := repeating[op.Value]; f.maybe && !f.forgotten {
			left++
			w.publish(w.workload.Forget(op, w.clock().UnixNano()), func(_ workload.Outcome, again bool) {
				if left--; again {
					w.fail("%s cannot be forgotten although all was healed and settled", op)
				}
			})
		}
	}
	due, looked := "", time.Duration(0)
	w.until(w.now+2*time.Minute, func() bool {
		if left > 0 || w.now < looked+100*time.Millisecond {
			return false
		}
		looked = w.now
		due = w.due()
		return due == ""
	})
	if !w.over && (left > 0 || due != "") {
		w.fail("no progress: two minutes after all was healed, %d reminders are not forgotten, and %s", left, due)
	}
	return !w.over && w.settle()
}

// due names a reminder that is pending; empty: there is none.
func (w *world) due() string {
	for _, n := range w.nodes {
		if n == nil {
			return "a node is down"
		}
		for _, s := range n.shards {
			if s.Machine() == nil || w.cluster != nil && !s.Machine().Leading() {
				continue
			}
			page, err := s.Index().Timers.Due(math.MaxInt64, &persistence.Timer{}, 1) // behind none, so that nothing is noted of this search
			if err != nil && !w.damaged(n, err.Error()) {
				w.fail("n%d s%d: reminders: %v", n.self, s.Shard, err)
			}
			if len(page) > 0 {
				return fmt.Sprintf("reminder %d of %q is pending in s%d and due at %d", page[0].ID, page[0].Grain, s.Shard, page[0].Due)
			}
		}
	}
	return ""
}

func never() bool { return false }

// busy tells whether clients work now. They come in waves, each until they are ahead of what a run needs by burst, so that
// all of the run has load, and its peaks have much.
func (w *world) busy() bool {
	if w.cluster != nil && w.now < w.cluster.rivals.until {
		return true
	}
	ahead := w.acked - int(float64(w.o.Operations)*w.now.Seconds()/w.o.Virtual.Seconds())
	switch {
	case ahead > burst:
		w.resting = true
	case ahead <= 0:
		w.resting = false
	}
	return !w.resting
}

// burst is how many operations clients do ahead of what a run needs, before they rest.
const burst = 300

// works lets a client do one operation after the other until the faults are over.
func (w *world) works(i int) {
	w.after(w.between(time.Millisecond, 110*time.Millisecond), func() {
		if w.healed {
			return
		}
		if w.clients[i].pending() < 20 && w.busy() {
			w.clients[i].next()
		}
		w.works(i)
	})
}

// trouble sets the faults going.
func (w *world) trouble() {
	f := w.o.Faults
	again := func(mean time.Duration, do func()) {
		if mean == 0 {
			return
		}
		var next func()
		next = func() {
			w.after(w.between(mean/4, 2*mean), func() {
				if !w.healed {
					do()
					next()
				}
			})
		}
		next()
	}
	again(f.Crashes, func() {
		n := w.victim()
		if n == nil || w.planned != nil && w.cluster != nil {
			return
		}
		switch draw := w.rnd.Float64(); {
		case draw < f.SyncFails:
			w.planned = &plannedCrash{of: n.disk, in: 1 + w.rnd.IntN(20), fail: true, seed: w.rnd.Uint64(), chance: w.rnd.Float64()}
		case draw < 0.6:
			w.ambush = true
		case draw < 0.85:
			w.planned = &plannedCrash{of: n.disk, in: 1 + w.rnd.IntN(20), after: w.rnd.IntN(2) == 0, seed: w.rnd.Uint64(), chance: w.rnd.Float64()}
		default:
			w.count("crash between syncs")
			synctest.Wait()
			w.crash(n, n.disk.Crash(w.rnd.Uint64(), w.rnd.Float64()))
		}
	})
	again(f.ClockJumps, func() {
		w.count("clock jumps")
		w.skews[w.machine()] = w.between(-time.Minute, time.Minute)
	})
	again(f.DiskFulls, func() {
		w.count("disk full")
		w.disks[w.machine()].free = reserve / 2
		w.after(w.between(time.Second, 5*time.Second), w.room)
	})
	w.storage.trouble(again)
	if w.cluster != nil {
		w.cluster.trouble(again)
	}
}

func (w *world) room() {
	for _, d := range w.disks {
		d.free = 1 << 40
	}
}

// heal ends all faults.
func (w *world) heal() {
	w.trace("all is healed")
	w.healed, w.planned, w.ambush = true, nil, false
	clear(w.skews)
	if w.cluster != nil {
		w.cluster.heal()
	}
	w.room()
}

// settled tells whether every operation has its outcome and every send has arrived. Most often it is asked in vain, so the usual
// reasons come first, without words, and what takes longer to see is looked at only each so often.
func (w *world) settled() bool {
	for _, c := range w.clients {
		if c.pending() > 0 {
			return false
		}
	}
	for _, n := range w.nodes {
		if n == nil || !n.quiet() {
			return false
		}
	}
	if w.now < w.lookAgain {
		return false
	}
	w.lookAgain = w.now + 20*time.Millisecond
	w.missing = w.unsettled()
	return w.missing == ""
}

func (w *world) unsettled() string {
	for i, c := range w.clients {
		if n := c.pending(); n > 0 {
			why := fmt.Sprintf("client %d waits for %d outcomes", i, n)
			for _, n := range w.nodes {
				if n != nil && !n.quiet() {
					why += "; " + n.restless()
				}
			}
			return why
		}
	}
	for _, n := range w.nodes {
		switch {
		case n == nil:
			return "a node is down"
		case w.cluster == nil && n.led < len(n.shards):
			return fmt.Sprintf("%d of %d shards lead", n.led, len(n.shards))
		case !n.quiet():
			return n.restless()
		case n.store.Full():
			return "a node has not seen yet that its disk has room again"
		}
	}
	if w.cluster != nil {
		if why := w.cluster.unsettled(); why != "" {
			return why
		}
	}
	return w.storage.unreplicated()
}

// finish reads everything back, stops the nodes and lets the judges speak.
func (w *world) finish() {
	w.readAllPasts()
	final := w.readBack()
	if w.over {
		return
	}
	feeds := w.hear()
	if w.over {
		return
	}
	if w.cluster != nil {
		w.cluster.compare()
	}
	for i, n := range w.nodes {
		w.nodes[i] = nil
		if err := n.close(); err != nil {
			w.fail("n%d does not close: %v", n.self, err)
			return
		}
		if w.o.Verify == nil {
			continue
		}
		maps.Copy(n.disk.files, w.storage.disk.files)
		if err := w.o.Verify(n.disk, dataDir); err != nil {
			w.fail("verify: %v", err)
		}
	}
	w.judge(final, feeds)
}

// readBack reads the probes that were ever written to.
func (w *world) readBack() judge.Final {
	final := judge.Final{}
	keys := map[string]bool{}
	for _, r := range w.history.Records() {
		keys[r.Key] = true
		if r.To != "" {
			keys[r.To] = true
		}
	}
	read := func(key string) {
		get := &actors.Get{Kind: w.kind, Key: key}
		w.ask(0, get, false, func(r *actors.Read) {
			if r.Failed != actors.Folded {
				w.fail("%s cannot be read: %v: %s", key, r.Failed, r.Why)
				return
			}
			probe := w.decode(get.State)
			g := judge.Grain{Values: probe.GetValues(), Received: probe.GetReceived(), Uncounted: probe.GetUncounted(), Balance: probe.GetBalance(),
				Questions: probe.GetQuestions(), Replies: probe.GetReplies(), Reminded: probe.GetReminded(), RemindedUncounted: probe.GetRemindedUncounted(),
				Unexpected: probe.GetUnexpected(), Early: probe.GetEarly()}
			for _, p := range probe.GetPending() {
				g.Pending = append(g.Pending, p.GetValue())
			}
			final[key] = g
		})
	}
	for {
		crashes := w.report.Crashes
		for _, key := range sorted(keys) {
			if _, known := final[key]; !known {
				read(key)
			}
		}
		w.until(w.now+time.Minute, func() bool { return len(final) == len(keys) || w.report.Crashes > crashes && w.settled() })
		switch left := len(keys) - len(final); {
		case w.over || left == 0:
			return final
		case w.report.Crashes == crashes:
			w.fail("%d final reads have no answer", left)
			return final
		} // else a node was stopped for damage that it met only now, and who waited for an answer got none
	}
}

// judge holds what clients saw against what is there.
func (w *world) judge(final judge.Final, feeds []judge.Feed) {
	for _, v := range append(judge.Check(&w.history, final), judge.CheckFeeds(&w.history, feeds)...) {
		w.fail("%v", v)
		if v.Key != "" && len(w.report.Violations) == 1 {
			w.report.Story = w.history.Timeline(v.Key)
		}
	}
	// a second opinion on some grains, by a checker that knows none of the rules
	for i, key := range sorted(final) {
		if uint64(i)%secondOpinion == w.o.Seed%secondOpinion && !w.over && !judge.Linearizable(&w.history, final, key) {
			w.fail("%s is not linearizable", key)
			w.report.Story = w.history.Timeline(key)
		}
	}
}

// secondOpinion is for one in how many grains porcupine is asked.
const secondOpinion = 20

// Little tells what a run lacks to count as one that tried much, if it was to: 2,000 operations that were acknowledged, three kinds
// of faults, a crash, and with several nodes a change of leaders. Empty: nothing.
func (r *Report) Little() string {
	var lacks []string
	for what, has := range map[string]bool{"2,000 acknowledged operations": r.OK >= 2000, "three kinds of faults": len(r.Faults) >= 3,
		"a crash": r.Crashes > 0, "a change of leaders": r.Nodes == 1 || r.LeaderChanges > 0} {
		if !has {
			lacks = append(lacks, what)
		}
	}
	slices.Sort(lacks)
	return strings.Join(lacks, ", ")
}

// Problem is the report as an error, with all that is needed to run it again; nil for a good run.
func (r *Report) Problem(command string) error {
	if len(r.Violations) == 0 {
		return nil
	}
	faults := make([]string, 0, len(r.Faults))
	for _, f := range sorted(r.Faults) {
		faults = append(faults, fmt.Sprintf("%s %d", f, r.Faults[f]))
	}
	lines := slices.Concat([]string{fmt.Sprintf("seed %d after %v:", r.Seed, r.Virtual)}, r.Violations,
		[]string{"faults: " + strings.Join(faults, ", "), "again: " + command, r.Story, "the end of the run:"}, r.Timeline)
	return errors.New(strings.Join(lines, "\n"))
}
