package actors_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// divisions are the splits of each shard, in order. A map is never changed: machines keep the one that they were told of.
type divisions map[uint64][]entry.Division

// owner is the shard that has a grain.
func (ds divisions) owner(kind string, key []byte) uint64 {
	id, hash := shardOf(kind, key), persistence.GrainHash("", kind, key)
	for i := 0; i < len(ds[id]); i++ {
		if d := ds[id][i]; hash >= d.Middle {
			id, i = d.Shard, -1
		}
	}
	return id
}

// all are what machines hear of the splits, in their order.
func (ds divisions) all() (list []actors.Reroute) {
	for from, some := range ds {
		for _, d := range some {
			list = append(list, actors.Reroute{Route: ds.owner, From: from, To: d.Shard})
		}
	}
	slices.SortFunc(list, func(a, b actors.Reroute) int { return cmp.Compare(a.To, b.To) })
	return list
}

// family is the shard that there was in the beginning of which one was made.
func (w *world) family(id uint64) uint64 {
	for from, ds := range w.divisions {
		if slices.ContainsFunc(ds, func(d entry.Division) bool { return d.Shard == id }) {
			return w.family(from)
		}
	}
	return id
}

// owner is the shard that has a book.
func (w *world) owner(key string) uint64 { return w.divisions.owner("book", []byte(key)) }

// split is called by a shard that was split.
func (r *replica) split(d entry.Division, index uint64) error {
	w := r.world
	if int(d.Shard) <= len(w.shards) {
		return nil // the entry is replayed
	}
	c, err := w.store.Clone(r.id, d.Shard, nil)
	if err == nil {
		err = c.Follow(index)
	}
	if err != nil {
		return err
	}
	if !c.Born() {
		return fmt.Errorf("shard %d is not there behind index %d", d.Shard, index)
	}
	w.divisions = maps.Clone(w.divisions)
	w.divisions[r.id] = append(slices.Clip(w.divisions[r.id]), d)
	delete(w.planned, r.id)
	n := &replica{world: w, id: d.Shard, model: r.model.children[d.Shard], conf: r.conf, confs: maps.Clone(r.confs), term: r.term, committed: index}
	w.shards = append(w.shards, n)
	n.open()
	for _, o := range w.shards[:len(w.shards)-1] {
		route := w.divisions.owner
		o.reroutes = append(o.reroutes, actors.Reroute{Route: route, From: r.id, To: d.Shard})
	}
	return nil
}

// planSplit asks a shard to give the upper half of its grains to the next one.
func (w *world) planSplit(r *replica, middle uint64) {
	d, planned := w.planned[r.id]
	if !planned {
		if len(w.shards)+len(w.planned) > 5 {
			return
		}
		first, last := r.index.Splits.Range()
		d = entry.Division{First: first, Middle: middle, Last: last}
		if d.Middle <= first || d.Middle > last {
			d.Middle = first + (last-first)/2 + 1
		}
		d.Shard = uint64(len(w.shards) + len(w.planned) + 1)
		if len(w.planned) > 0 || first == last {
			return // ids are given in the order of splits here
		}
		w.planned[r.id] = d
		if err := w.store.SplitOff(d.Shard); err != nil {
			w.t.Fatalf("%v", err)
		}
	}
	r.step(actors.Split(d))
	r.idle()
}

// reroute tells the shards of splits that they have not heard of.
func (w *world) reroute() (some bool) {
	for _, r := range w.shards {
		for _, in := range r.reroutes {
			r.step(in)
			some = true
		}
		r.reroutes = nil
	}
	return some
}

// release lets shards send that wait for the one that they were made of.
func (w *world) release() (some bool) {
	for _, r := range w.shards {
		if from, upto, waits := r.shard.Waits(); waits && r.failed == nil &&
			w.shards[from-1].index.Outbox.Delivered() >= upto {
			r.step(actors.Deliver{})
			some = true
		}
	}
	return some
}

// divide moves the grains of the upper half into the model of the new shard.
func (m *model) divide(index uint64, rec *entry.Record) error {
	d, err := entry.ReadDivision(rec.Payload)
	if err != nil {
		return err
	}
	if index != m.lastData || rec.Ordinal != 0 {
		return fmt.Errorf("a split that is not alone in its entry")
	}
	child := newModel(d.Shard)
	child.lastData, child.lastTime, child.logic, child.since = m.lastData, m.lastTime, m.logic, index
	child.inbox, child.producers, child.ids = maps.Clone(m.inbox), maps.Clone(m.producers), maps.Clone(m.ids)
	upper := func(name string) bool {
		name, _, _ = strings.Cut(name, " ")
		name, _, _ = strings.Cut(name, "#")
		kind, key, _ := strings.Cut(name, "/")
		return persistence.GrainHash("", kind, key) >= d.Middle
	}
	if m.gone == nil {
		m.gone = map[string][]modelRecord{}
	}
	for name, records := range m.grains {
		if upper(name) {
			m.gone[name] = slices.Clone(records)
		}
	}
	move(m.grains, child.grains, upper)
	move(m.covered, child.covered, upper)
	move(m.letters, child.letters, upper)
	move(m.pending, child.pending, upper)
	maps.Copy(child.fired, m.fired)
	maps.Copy(child.answers, m.answers)
	if m.children == nil {
		m.children = map[uint64]*model{}
	}
	m.children[d.Shard] = child
	return nil
}

func move[V any](from, to map[string]V, which func(string) bool) {
	for name, v := range from {
		if which(name) {
			to[name] = v
			delete(from, name)
		}
	}
}

// checkOrder: what one grain sent to another is there in the order in which it was sent, whatever shards they were in.
func (w *world) checkOrder() {
	w.t.Helper()
	depth := func(lineage uint64) (n int) {
		for id := lineage; id != w.family(id); n++ {
			for from, ds := range w.divisions {
				if slices.ContainsFunc(ds, func(d entry.Division) bool { return d.Shard == id }) {
					id = from
					break
				}
			}
		}
		return n
	}
	for _, r := range w.shards {
		for _, name := range sortedKeys(r.model.grains) {
			newest := map[string]modelRecord{}
			for _, rec := range r.model.grains[name] {
				if rec.sender == "" || rec.cause.Index == 0 {
					continue
				}
				last, ok := newest[rec.sender]
				if ok && (depth(rec.lineage) < depth(last.lineage) || rec.lineage == last.lineage && !last.cause.Less(rec.cause)) {
					w.t.Fatalf("%s has seq %d from %s behind seq %d: %d %v behind %d %v", name, rec.seq, rec.sender, last.seq, rec.lineage, rec.cause, last.lineage, last.cause)
				}
				newest[rec.sender] = rec
			}
		}
	}
}

// TestSplit: the grains of the upper half are another shard's behind the split, with all that they were, and nothing is lost
// that was on its way.
func TestSplit(t *testing.T) {
	w := newWorld(t, 2, 1<<20, 8)
	defer w.close()
	for _, r := range w.shards {
		r.lead()
	}
	keys := []string{"a", "b", "c", "d", "e", "f@2", "g@2"}
	publish := func(words string) (refused int) {
		for i, key := range keys {
			b := &actors.Batch{Events: []actors.Event{w.event(key, fmt.Sprintf("%s >%s:+from%s", words, keys[(i+3)%len(keys)], key), words)}}
			b.Done = func(b *actors.Batch) {
				if b.Refused != actors.Folded {
					refused++
				}
			}
			w.publish(b)
		}
		w.settle()
		return refused
	}
	if n := publish("+one"); n > 0 {
		t.Fatal(n)
	}
	w.planSplit(w.shards[0], 1<<63)
	stale := &actors.Batch{}
	for _, key := range keys[:5] {
		if persistence.GrainHash("", "book", key) >= 1<<63 {
			stale.Events = append(stale.Events, w.event(key, "+never", "n"))
		}
	}
	if len(stale.Events) == 0 || len(stale.Events) == 5 {
		t.Fatalf("%d of 5 grains are to go", len(stale.Events))
	}
	w.publish(stale)
	if stale.Refused != actors.Moved {
		t.Fatalf("an event for a grain that is to go: %v %s", stale.Refused, stale.Why)
	}
	w.settle()
	if len(w.shards) != 3 {
		t.Fatalf("%d shards", len(w.shards))
	}
	if n := publish("+two"); n > 0 {
		t.Fatal(n)
	}
	if n := publish("+one"); n > 0 { // again
		t.Fatal(n)
	}
	for _, r := range w.shards {
		if first, last := r.index.Splits.Range(); r.id == 1 && last != 1<<63-1 || r.id == 3 && (first != 1<<63 || last != math.MaxUint64) {
			t.Fatalf("shard %d has the hashes from %x to %x", r.id, first, last)
		}
	}
	w.checkAnswered()
	w.checkSends()
	w.checkOrder()
	w.checkStates()
}

// TestSplitKeepsOrder: what a grain sent before its shard was split arrives before what it sends as a grain of the new one,
// however late it is.
func TestSplitKeepsOrder(t *testing.T) {
	w := newWorld(t, 2, 1<<20, 8)
	defer w.close()
	for _, r := range w.shards {
		r.lead()
	}
	key := "a"
	for i := 0; persistence.GrainHash("", "book", key) < 1<<63; i++ {
		key = fmt.Sprint("k", i)
	}
	send := func(id string) {
		w.publish(&actors.Batch{Events: []actors.Event{w.event(key, ">x@2:+"+id, id)}})
		r := w.shards[w.owner(key)-1]
		r.idle()
		r.commit(len(r.proposed))
		r.idle()
	}
	send("first")
	w.net = nil // it is lost on its way
	w.planSplit(w.shards[0], 1<<63)
	w.shards[0].commit(len(w.shards[0].proposed))
	if len(w.shards) != 3 {
		t.Fatalf("%d shards", len(w.shards))
	}
	w.shards[2].lead()
	send("second")
	if from, _, waits := w.shards[2].shard.Waits(); !waits || from != 1 || len(w.net) > 0 {
		t.Fatalf("the new shard waits for shard %d: %t, and sends %v", from, waits, w.net)
	}
	w.shards[2].step(actors.Tick{})
	w.now += 11e6 // shard 1 sends again what was not answered
	w.settle()
	w.checkSends()
	w.checkOrder()
	if got := w.shards[1].model.fold("book/x@2", 2); got != "first second " {
		t.Fatal(got)
	}
}

// TestStaleLeader: who leads a shard next may not have heard yet that another one was split, of which the one before knew. What that one
// sent to the new half, and was lost on its way, must arrive, though the old half knows of later sends.
func TestStaleLeader(t *testing.T) {
	w := newWorld(t, 2, 1<<20, 8)
	defer w.close()
	for _, r := range w.shards {
		r.lead()
	}
	keys := map[bool]string{} // one that goes, one that stays
	for i := 0; len(keys) < 2; i++ {
		key := fmt.Sprint("k", i)
		keys[persistence.GrainHash("", "book", key) >= 1<<63] = key
	}
	w.planSplit(w.shards[0], 1<<63)
	w.settle()
	source := w.shards[1]
	send := func(id, to string) {
		w.publish(&actors.Batch{Events: []actors.Event{w.event("s@2", ">"+to+":+"+id, id)}})
		source.idle()
		source.commit(len(source.proposed))
		source.idle()
	}
	send("first", keys[true])
	if len(w.net) != 1 || w.net[0].to != 3 {
		t.Fatal(w.net)
	}
	w.net = nil
	send("second", keys[false])
	for len(w.net) > 0 || len(w.shards[0].proposed) > 0 { // it is taken in
		w.shards[0].commit(len(w.shards[0].proposed))
		w.shards[0].idle()
		for len(w.net) > 0 {
			w.deliver(0)
		}
	}
	w.stale = true
	source.crash(0)
	source.lead()
	for range 10 { // for a while it does not hear of the split
		w.now += 1e6
		source.step(actors.Tick{})
		source.idle()
		for n := len(w.net); n > 0; n-- {
			w.deliver(0)
		}
	}
	w.stale = false
	w.settle()
	w.checkSends()
	w.checkOrder()
}

// TestRandomSplits is TestRandom with shards that are split at any moment.
func TestRandomSplits(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { randomly(t, []string{"a", "b", "c@2", "d@2", "e", "f", "g", "h@2"}, true, false) })
}
