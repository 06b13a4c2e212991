package actors_test

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// failer is what a world needs of testing.T and rapid.T.
type failer interface {
	Helper()
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// world is some shards over one store, without goroutines, clocks or a network: the test decides when an entry is
// committed, and when, whether and how often a message arrives. It holds whatever leaves a shard against a model that is
// made of committed entries alone.
type world struct {
	t       failer
	fs      *vfs.MemFS
	store   *persistence.Store
	catalog *grains.Catalog
	system  *actor.ActorSystem
	budget  int64
	now     int64

	checkpoint int             // records, see actors.Config
	cutGrains  int             // the same
	flights    int             // see there
	oneLog     bool            // the same
	log        []*raftpb.Entry // of all shards, in the order in which they were proposed
	gaveUp     bool            // an asker gives up, and may go without a reply
	first      int             // how many shards there were in the beginning
	unchecked  bool            // pages of history may end where they like
	shards     []*replica      // by id - 1
	net        []packet
	trace      func(format string, args ...any) // may be nil

	batches, reads map[any]bool // false: waits for its answer
	settles        map[*actors.Settle]bool
	lettersOf      map[*actors.DeadLetters]uint64 // the shard that is asked
	acked          map[string]uint64
	listed         map[*actors.List]uint64      // the shard that is asked
	remindersOf    map[*actors.Reminders]uint64 // the same
	orphans        map[*actors.Batch]func()     // called when the node of the batch crashes
	divisions      divisions
	planned        map[uint64]entry.Division // splits that are not applied yet, by shard
	stale          bool                      // machines are opened as if no shard had been split
	at             map[any]uint64            // the shard that a batch, a read or a settlement was handed
}

// replica is one shard with what stands for its Raft group.
type replica struct {
	world       *world
	id          uint64
	shard       *actors.Shard
	index       *persistence.Index // of the shard
	log         *persistence.Log
	term, round uint64
	leads       bool
	proposed    []*raftpb.Entry // taken and not yet committed
	committed   uint64
	conf        *raftpb.ConfState // behind the last committed
	confs       map[uint64]*raftpb.ConfState
	confirms    []uint64
	model       *model
	failed      error
	unfit       *actors.Unfit // why it does not lead although it was elected
	again       bool          // it asked for another Idle
	cuts        []actors.Cut
	reroutes    []actors.Reroute
	takenIn     uint64         // what the replicas that follow were told last
	shared      actors.Sharing // by the machine when it led; there is one machine, so it is the next one that takes them
	fx          actors.Effects
}

// packet is a message between shards.
type packet struct {
	from, to uint64
	what     any // *actors.Inbound or *actors.Ack
}

// newWorld makes a world whose shards follow. limits are after how many records a shard writes what it derived, and how
// many small entries it has under way, and the longest state that stands in a head; by default its usual number, one, and
// the usual length.
func newWorld(t failer, shards int, budget int64, snapshotEvery int, limits ...int) *world {
	fs := vfs.NewMem()
	o := persistence.Options{Dir: "data", FS: fs, Shards: shards, CacheBytes: 1 << 20}
	if len(limits) > 2 {
		o.InlineBytes = limits[2]
	}
	store, err := persistence.Open(o)
	if err != nil {
		t.Fatalf("%v", err)
	}
	w := &world{t: t, fs: fs, store: store, catalog: testCatalog(snapshotEvery), budget: budget, now: 1_700_000_000_000_000,
		batches: map[any]bool{}, reads: map[any]bool{}, settles: map[*actors.Settle]bool{}, lettersOf: map[*actors.DeadLetters]uint64{}, acked: map[string]uint64{}, listed: map[*actors.List]uint64{}, remindersOf: map[*actors.Reminders]uint64{}, orphans: map[*actors.Batch]func(){},
		divisions: divisions{}, planned: map[uint64]entry.Division{}, at: map[any]uint64{}}
	w.system = actorsystem.New()
	if w.flights = 1; len(limits) > 0 {
		w.checkpoint = limits[0]
	}
	if len(limits) > 1 {
		w.flights = limits[1]
	}
	w.first = shards
	for id := uint64(1); id <= uint64(shards); id++ {
		w.shards = append(w.shards, &replica{world: w, id: id, model: newModel(id), conf: &raftpb.ConfState{Voters: []uint64{1}}, confs: map[uint64]*raftpb.ConfState{}})
	}
	for _, r := range w.shards {
		r.open()
	}
	return w
}

func (w *world) close() {
	w.system.Shutdown()
	if err := w.store.Close(); err != nil {
		w.t.Fatalf("%v", err)
	}
}

// shardOf is the number behind the last '@' of a key, or 1.
func shardOf(_ string, key []byte) uint64 {
	if _, n, ok := strings.Cut(string(key), "@"); ok {
		if id, err := strconv.ParseUint(n, 10, 64); err == nil {
			return id
		}
	}
	return 1
}

// open makes the machine of a replica from what is stored.
func (r *replica) open() {
	w := r.world
	index, err := w.store.OpenIndex(r.id, 1)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	if r.log, err = w.store.OpenLog(r.id, 1); err != nil {
		w.t.Fatalf("%v", err)
	}
	known := w.divisions
	r.reroutes = nil
	if w.stale { // as on a node that has not heard of the splits yet
		known, r.reroutes = divisions{}, w.divisions.all()
	}
	r.shard = actors.NewShard(actors.Config{Shard: r.id, Shards: uint64(w.first + len(known.all())), Catalog: w.catalog, Index: index, System: w.system,
		Route: known.owner, Split: r.split, MemoryBudget: w.budget, CheckpointRecords: w.checkpoint,
		CutGrains: w.cutGrains, Flights: w.flights, OneLog: w.oneLog})
	r.index = index
	// what is committed and behind the last checkpoint is handed over again
	applied, _ := index.Applied()
	r.leads, r.failed, r.unfit, r.again, r.confirms, r.cuts = false, nil, nil, false, nil, nil
	if r.committed > applied {
		entries, err := r.log.Entries(applied+1, r.committed+1, 1<<40)
		if err != nil {
			w.t.Fatalf("%v", err)
		}
		there := int(min(max(r.shared.Index, applied), r.committed) - applied)
		r.step(&actors.Committed{Entries: entries[:there]})
		r.warm()
		r.step(&actors.Committed{Entries: entries[there:]})
	}
}

// warm gives the machine the states that were shared, if it has the entries they rest on.
func (r *replica) warm() {
	if r.failed == nil && r.shared.Index <= r.shard.Applied() {
		r.shard.TakeStates(r.world.now, r.shared.States)
	}
}

// fall forgets the machine. Of what was proposed, survive entries were written before and will be committed.
func (r *replica) fall(survive int) {
	for b, answered := range r.world.batches {
		if p := b.(*actors.Batch); !answered && r.world.at[b] == r.id {
			r.world.batches[b] = true // its connection died with the node
			if orphaned := r.world.orphans[p]; orphaned != nil {
				orphaned()
			}
		}
	}
	for rd, answered := range r.world.reads {
		if !answered && r.world.at[rd] == r.id {
			r.world.reads[rd] = true
		}
	}
	for in, answered := range r.world.settles {
		if !answered && r.world.at[in] == r.id {
			r.world.settles[in] = true
		}
	}
	kept := r.proposed[:survive]
	r.proposed = nil
	r.write(kept)
	for _, e := range kept {
		r.commitOne(e)
	}
	r.open()
}

// elect begins a term of this replica, with the empty entry that begins it proposed.
func (r *replica) elect() {
	r.term++
	r.begin()
}

func (r *replica) begin() {
	r.round++
	r.unfit = nil
	r.leads = true
	r.step(actors.Lead{Term: r.term, Round: r.round})
	r.append(r.term, nil)
}

func (r *replica) last() uint64 { return r.committed + uint64(len(r.proposed)) }

// append proposes an entry without asking anybody.
func (r *replica) append(term uint64, data []byte) {
	index, typ := r.last()+1, raftpb.EntryNormal
	r.proposed = append(r.proposed, &raftpb.Entry{Term: &term, Index: &index, Type: &typ, Data: data})
	r.world.log = append(r.world.log, r.proposed[len(r.proposed)-1])
}

// lead elects the replica and commits what makes it lead.
func (r *replica) lead() {
	r.elect()
	r.commit(len(r.proposed))
	r.idle()
	for r.again && r.failed == nil && !r.shard.Leading() {
		r.idle()
	}
	if r.failed == nil && r.unfit == nil && !r.shard.Leading() {
		r.world.t.Fatalf("shard %d does not lead", r.id)
	}
}

func (r *replica) lose() {
	r.leads = false
	r.step(actors.Lost{})
	r.idle()
}

// take is what replication.Host does with a proposal.
func (r *replica) take(p actors.Proposal) {
	switch {
	case p.Sent && (!r.leads || p.Term != r.term || p.Round != r.round || p.Index != r.last()+1):
		r.world.t.Fatalf("shard %d: entry %d is not taken, and its sends have left", r.id, p.Index)
	case !r.leads || p.Term != r.term || p.Round != r.round:
	case p.Index != r.last()+1:
		r.step(actors.Lost{})
		r.begin()
	case p.Conf != nil:
		r.change(p)
	default:
		r.append(p.Term, p.Data)
	}
}

// change proposes a change of the configuration, or an empty entry where it is not allowed.
func (r *replica) change(p actors.Proposal) {
	conf := r.conf
	for _, e := range r.proposed {
		if e.GetType() != raftpb.EntryNormal {
			conf = nil // one is under way
		}
	}
	r.append(p.Term, nil)
	if conf == nil {
		return
	}
	if _, err := persistence.NextConf(conf, raftpb.EntryConfChangeV2, p.Conf); err == nil {
		e := r.proposed[len(r.proposed)-1]
		e.Type, e.Data = raftpb.EntryConfChangeV2.Enum(), p.Conf
	}
}

// reach commits the first n proposed entries and hands them over together.
func (r *replica) reach(n int) {
	if n == 0 {
		return
	}
	entries := r.proposed[:n:n]
	r.proposed = r.proposed[n:]
	r.write(entries)
	for _, e := range entries {
		r.commitOne(e)
	}
	r.log.Applied(r.committed)
	r.step(&actors.Committed{Entries: entries, Confs: r.confs})
}

func (r *replica) write(entries []*raftpb.Entry) {
	b := r.world.store.NewBatch()
	err := r.log.Append(b, entries)
	if err == nil {
		err = r.log.SetHard(b, r.term, 1, r.last())
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	if err != nil {
		r.world.t.Fatalf("%v", err)
	}
}

func (r *replica) commitOne(e *raftpb.Entry) {
	r.committed = e.GetIndex()
	if e.GetType() != raftpb.EntryNormal {
		conf, err := persistence.NextConf(r.conf, e.GetType(), e.GetData())
		if err != nil {
			r.world.t.Fatalf("shard %d index %d: %v", r.id, e.GetIndex(), err)
		}
		r.conf, r.confs[e.GetIndex()] = conf, conf
		return
	}
	if err := r.model.commit(e); err != nil {
		r.world.t.Fatalf("shard %d index %d: %v", r.id, e.GetIndex(), err)
	}
}

func (r *replica) idle() {
	r.again = false
	r.step(actors.Idle{})
}

// step lets the machine take an input and does what it wants done, all but what takes time.
func (r *replica) step(input any) {
	if r.failed != nil {
		return
	}
	fx := &r.fx
	if err := r.shard.Step(r.world.now, input, fx); err != nil {
		r.failed = err
		r.shard.Abandon(fx)
		r.tracef("stops: %v", err)
	}
	todo := *fx
	*fx = actors.Effects{}
	r.do(&todo)
}

func (r *replica) tracef(format string, args ...any) {
	if w := r.world; w.trace != nil {
		w.trace("%d: "+format, append([]any{r.id}, args...)...)
	}
}

func (r *replica) do(fx *actors.Effects) {
	w := r.world
	if fx.Leading {
		r.tracef("leads in term %d", r.term)
	}
	r.again = r.again || fx.Again
	if fx.Unfit != nil {
		r.unfit = fx.Unfit
		r.tracef("%v", fx.Unfit)
	}
	for _, c := range fx.Cuts {
		r.cuts = append(r.cuts, c)
		r.tracef("cut %s to version %d, failed=%t", c.Kind, c.Version, c.Failed)
	}
	if fx.TakenIn != 0 {
		r.takenIn = fx.TakenIn
	}
	for _, s := range fx.Suspended {
		r.tracef("suspends %s: %s", s.Grain, s.Reason)
	}
	for _, h := range fx.HeldBack {
		r.tracef("holds reminder %d of %s/%s back: %v", h.Reminder, h.Kind, h.Key, h.Why)
	}
	for _, p := range fx.Proposals {
		r.tracef("proposes %s", describe(p))
	}
	for _, b := range fx.Batches {
		if answered, known := w.batches[b]; answered || !known {
			w.t.Fatalf("shard %d: a batch is answered that does not wait", r.id)
		}
		w.batches[b] = true
		r.checkBatch(b)
		b.Done(b)
	}
	for _, rd := range fx.Reads {
		if answered, known := w.reads[rd]; answered || !known {
			w.t.Fatalf("shard %d: a read is answered that does not wait", r.id)
		}
		w.reads[rd] = true
		r.checkRead(rd)
		rd.Done(rd)
	}
	for _, in := range fx.Settles {
		if answered, known := w.settles[in]; answered || !known {
			w.t.Fatalf("shard %d: a settlement is answered that does not wait", r.id)
		}
		w.settles[in] = true
		r.checkSettle(in)
		in.Done(in)
	}
	for _, in := range fx.Sends {
		r.tracef("sends to %d, behind %s: %s", in.To, mark(in.Previous), sends(in))
		r.checkInbound(in)
		w.net = append(w.net, packet{r.id, in.To, in})
	}
	for _, a := range fx.Acks {
		if a.Refused {
			r.tracef("refuses the sends of %d behind %s", a.To, mark(a.Mark))
		} else {
			r.tracef("has the sends of %d up to %s", a.To, mark(a.Mark))
		}
		if in := r.model.inbox[a.Lineage]; in.Less(a.Mark) {
			w.t.Fatalf("shard %d tells shard %d that it has its sends up to %v; what is committed ends at %v", r.id, a.To, a.Mark, in)
		}
		w.net = append(w.net, packet{r.id, a.To, a})
	}
	if fx.Confirm != 0 {
		r.confirms = append(r.confirms, fx.Confirm)
	}
	for _, p := range fx.Proposals {
		r.take(p)
	}
}

// confirm answers what the shard asked its group.
func (r *replica) confirm() {
	asked := r.confirms
	r.confirms = nil
	for _, token := range asked {
		r.step(actors.Confirmed{Token: token})
	}
	r.idle()
}

// deliver hands the i-th message on the network over and takes it off.
func (w *world) deliver(i int) {
	p := w.net[i]
	w.net = append(w.net[:i:i], w.net[i+1:]...)
	w.hand(p)
}

func (w *world) hand(p packet) {
	if p.to < 1 || p.to > uint64(len(w.shards)) {
		w.t.Fatalf("a message to shard %d", p.to)
	}
	r := w.shards[p.to-1]
	if in, ok := p.what.(*actors.Inbound); ok && r.failed != nil {
		w.net = append(w.net, packet{r.id, p.from, &actors.Ack{From: r.id, To: p.from, Lineage: in.Lineage, Refused: true}}) // as node does
	}
	r.step(p.what)
	r.idle()
}

// settle lets all that is under way come to its end.
func (w *world) settle() {
	for round := 0; w.settleSome(); round++ {
		if round > 2_000 {
			for _, r := range w.shards {
				w.t.Logf("shard %d: leading=%t quiet=%t committed=%d proposed=%d %+v", r.id, r.shard.Leading(), r.shard.Quiet(), r.committed, len(r.proposed), r.shard.Stats)
			}
			w.t.Fatalf("the world does not come to rest: %d messages are on their way", len(w.net))
		}
	}
}

// settleSome commits and delivers what is under way, lets some time pass, and tells whether there is more.
func (w *world) settleSome() (busy bool) {
	for _, r := range w.shards {
		if r.failed != nil {
			continue
		}
		if !r.shard.Leading() && r.unfit == nil {
			r.lead()
			busy = true
		}
		if len(r.proposed) > 0 {
			r.commit(len(r.proposed))
			busy = true
		}
		r.step(actors.Tick{})
		r.idle()
		busy = busy || r.again
		if len(r.confirms) > 0 {
			r.confirm()
			busy = true
		}
	}
	for n := len(w.net); n > 0; n-- {
		w.deliver(0)
		busy = true
	}
	busy = w.reroute() || busy
	busy = w.release() || busy
	for _, r := range w.shards {
		busy = busy || r.failed == nil && !r.shard.Quiet()
	}
	if busy {
		w.now += 60_000 // what was refused is tried again after a while
	}
	return busy
}

// publish hands a batch in.
func (w *world) publish(b *actors.Batch) {
	r := w.shards[w.shardOfBatch(b)-1]
	if b.Done == nil {
		b.Done = func(*actors.Batch) {}
	}
	w.batches[b], w.at[b] = false, r.id
	if r.failed != nil {
		delete(w.batches, b)
		return
	}
	r.step(b)
}

func (w *world) shardOfBatch(b *actors.Batch) uint64 { return w.owner(b.Events[0].Key) }

func (w *world) shardOfRead(rd *actors.Read) uint64 {
	switch {
	case rd.Get != nil:
		return w.owner(rd.Get.Key)
	case rd.History != nil:
		return w.owner(rd.History.Key)
	case rd.DeadLetter != nil:
		return w.owner(rd.DeadLetter.Key)
	case rd.DeadLetters != nil:
		return w.lettersOf[rd.DeadLetters]
	}
	if rd.Reminders != nil {
		return w.remindersOf[rd.Reminders]
	}
	return w.listed[rd.List]
}

// read hands a read in.
func (w *world) read(rd *actors.Read) {
	r := w.shards[w.shardOfRead(rd)-1]
	acked := uint64(0)
	if rd.Get != nil {
		acked = w.acked[rd.Get.Kind.Name+"/"+rd.Get.Key]
	}
	done := rd.Done
	rd.Done = func(rd *actors.Read) {
		if g := rd.Get; g != nil && rd.Failed == actors.Folded && g.AtSeq == 0 && g.AtTime == 0 && g.Seq < acked {
			w.t.Fatalf("%s was read at seq %d, but seq %d was acknowledged before the read began", g.Key, g.Seq, acked)
		}
		if done != nil {
			done(rd)
		}
	}
	w.reads[rd], w.at[rd] = false, r.id
	r.step(rd)
}

// kind returns a kind of the test catalog.
func (w *world) kind(name string) *grains.Definition {
	k, ok := w.catalog.Kind(name)
	if !ok {
		w.t.Fatalf("no kind %q", name)
	}
	return k
}

// event is an event for a book.
func (w *world) event(key, words, id string) actors.Event {
	kind := w.kind("book")
	typ := kind.Events()[0]
	msg := wrapperspb.String(words)
	payload, err := typ.Append(nil, msg)
	if err != nil {
		w.t.Fatalf("%v", err)
	}
	e := actors.Event{Kind: kind, Key: key, Type: typ, Message: msg, Payload: payload, ID: id}
	if id != "" {
		e.Source = "test"
	}
	return e
}

func clip(s string) string {
	if len(s) > 100 {
		return fmt.Sprintf("%s…%s (%d bytes)", s[:40], s[len(s)-10:], len(s))
	}
	return s
}
