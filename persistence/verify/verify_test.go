package verify

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// fill puts into the records of all shards what follows from their order. It comes before anything is spoiled.
func (w *world) fill() *world {
	for _, s := range w.shards {
		s.fill()
	}
	return w
}

func none(t *testing.T, r *Report) {
	t.Helper()
	for _, f := range r.Findings {
		t.Errorf("found in a store that is as it should be: %v", f)
	}
}

// TestSound: nothing is found in stores that are as they should be, and everything is counted.
func TestSound(t *testing.T) {
	w := rich(t).fill()
	var stages []string
	r := w.check(func(o *Options) {
		o.Progress = func(p Progress) {
			if len(stages) == 0 || stages[len(stages)-1] != p.Stage {
				stages = append(stages, p.Stage)
			}
		}
	})
	none(t, r)
	if want := "files levels"; !strings.HasPrefix(strings.Join(stages, " "), want) {
		t.Errorf("stages %q, want them to begin with %q", stages, want)
	}
	var entries, records, turns, sends uint64
	grains := map[string]bool{}
	for _, s := range w.shards {
		entries += uint64(len(s.entries))
		for _, e := range s.entries {
			for _, rec := range e.records {
				records++
				if rec.kindOf == input {
					turns++
				}
				sends += uint64(len(rec.effects))
				if rec.kind != "" {
					grains[rec.kind+string(rec.key)] = true
				}
			}
		}
	}
	var counted uint64
	for _, n := range r.Records {
		counted += n
	}
	if r.Entries != entries || counted != records || r.Turns != turns || r.SendsMatched != sends || r.Grains != uint64(len(grains)) ||
		r.Snapshots != 4 || r.SendsPending != 0 || r.Void != 0 || r.Empty != 8 || r.Shards != 4 || r.NodeID != 7 || len(r.Unrun) != 0 || r.Keys == 0 {
		t.Errorf("%+v\nwant %d entries, %d records, %d turns, %d sends, %d grains", r, entries, records, turns, sends, len(grains))
	}
	if r.Records["void"] != 2 || r.Records["snapshot"] != 6 || r.Records["session"] != 8 || r.Records["expiry"] != 4 {
		t.Errorf("records %v", r.Records)
	}

	t.Run("states stored before a snapshot at the same seq", func(t *testing.T) {
		w.t = t
		if _, _, snap := w.find(func(_ *testShard, _ *testEntry, r *record) bool { return r.kindOf == snapshot && string(r.key) == "c1" }); snap.seq != w.kept[0].seq {
			t.Fatal("no snapshot at the seq of the state")
		}
		none(t, w.check(nil))
		w.stateKeyWith("c1", func(f []uint64) { f[2], f[3], f[4], f[5] = 0, 0, 0, 0 })
		none(t, w.check(nil))
		w.after = nil
	})
	t.Run("in parts", func(t *testing.T) {
		w.t = t
		parts := w.check(func(o *Options) { o.MaxGrains = 2 })
		none(t, parts)
		parts.Seconds, r.Seconds = 0, 0
		if got, want := fmt.Sprintf("%+v", parts), fmt.Sprintf("%+v", r); got != want {
			t.Errorf("read in parts:\n got %s\nwant %s", got, want)
		}
	})
	t.Run("derived keys behind", func(t *testing.T) {
		for lag := range 6 {
			w.t = t
			for _, s := range w.shards {
				s.lag = lag
			}
			none(t, w.check(nil))
		}
	})
	t.Run("never applied", func(t *testing.T) {
		w.t = t
		for _, s := range w.shards {
			s.lag = len(s.entries)
		}
		none(t, w.check(nil))
	})
	t.Run("one shard", func(t *testing.T) {
		w := newWorld(t, 1)
		for i := range 10 {
			w.charge(fmt.Sprint(i), "m", 1)
		}
		w.flush()
		w.deliver()
		none(t, w.fill().check(nil))
	})
	t.Run("empty", func(t *testing.T) {
		w := newWorld(t, 4)
		for _, s := range w.shards {
			s.entries = nil
		}
		none(t, w.check(nil))
	})
}

// TestOutstanding: sends beyond what the target has are pending, many or few, and no finding.
func TestOutstanding(t *testing.T) {
	for _, many := range []int{1, 50, 3 * keepNewest} {
		w := newWorld(t, 2)
		for i := range 20 {
			w.charge("c", "m", int64(i))
		}
		w.flush()
		w.deliver()
		for i := range many {
			w.charge("c", "m", int64(i))
		}
		w.flush()
		r := w.fill().check(nil)
		none(t, r)
		if r.SendsMatched != 20 || r.SendsPending != uint64(many) {
			t.Errorf("%d matched, %d pending; want 20 and %d", r.SendsMatched, r.SendsPending, many)
		}
		// the outbox must not say that they were taken in
		s := w.shardOf("counter", "c")
		s.cursor = uint64(len(s.entries))
		if r := w.check(nil); !strings.Contains(fmt.Sprint(r.Findings), "but the outbox marks") {
			t.Errorf("%d pending below the outbox cursor: %v", many, r.Findings)
		}
	}
}

// TestVoid: an entry whose fence does not match has no effect, and is counted.
func TestVoid(t *testing.T) {
	w := newWorld(t, 2)
	w.charge("c", "", 1)
	w.flush()
	first := proto.Clone(w.states["counter/c"])
	w.charge("c", "", 2)
	w.flush()
	s := w.shardOf("counter", "c")
	s.entries[2].raftTerm++ // executed in the term before
	s.entries = append(s.entries, &testEntry{index: 4, raftTerm: 2, empty: true})
	w.seqs["counter/c"]-- // the void one took no seq
	w.states["counter/c"] = first
	w.charge("c", "", 3)
	w.flush()
	w.snapshot("counter", "c", 1)
	w.flush()
	void := s.entries[2].records
	s.entries[2].records = nil // its records are nobody's entry before
	w.fill()
	s.entries[2].records = void
	r := w.check(nil)
	none(t, r)
	if r.Void != 1 || r.Turns != 2 {
		t.Errorf("%d void, %d turns; want 1 and 2", r.Void, r.Turns)
	}
}

// TestIDWindow: an id may come again when its window is over; keys of buckets that are over may be there or not, but
// must be right.
func TestIDWindow(t *testing.T) {
	const hour = 3600 * 1_000_000
	w := newWorld(t, 2)
	for i := range 60 {
		w.charge("c", "", int64(i), withID("s", fmt.Sprint(i%16)))
		w.flush()
		w.now += 2 * hour
	}
	w.fill()
	r := w.check(nil)
	none(t, r)
	bucketEnd := func(k string) int64 {
		return int64(binary.BigEndian.Uint64([]byte(k[9:]))+1) * bucketMicros
	}
	last := w.shardOf("counter", "c").entries
	lastTime := last[len(last)-1].records[0].time
	w.after = append(w.after, func(keys map[string][]byte) {
		for k := range keys {
			if k[8] == keyID && bucketEnd(k) <= lastTime-24*hour {
				delete(keys, k)
			}
		}
	})
	none(t, w.check(nil))
	w.after = append(w.after, func(keys map[string][]byte) {
		for k := range keys {
			if k[8] == keyID && bucketEnd(k) <= lastTime-16*hour {
				delete(keys, k)
			}
		}
	})
	if r := w.check(nil); r.OK() || !strings.Contains(fmt.Sprint(r.Findings), "is missing, but the log") {
		t.Errorf("ids were dropped too early: %v", r.Findings)
	}
	// one that is over, with a wrong body
	w.after = []func(map[string][]byte){func(keys map[string][]byte) {
		for _, k := range sortedKeys(keys) {
			if k[8] == keyID {
				keys[k][len(keys[k])-1]++
				return
			}
		}
	}}
	if r := w.check(nil); r.Total != 1 ||
		!strings.Contains(r.Findings[0].String(), "the log implies index 2, record 0") {
		t.Errorf("an old id is wrong: %v", r.Findings)
	}
}

// TestRemovedHistory: below the floor the log may be gone. What rests on it cannot be checked and is no finding; what
// comes after a snapshot is checked again.
func TestRemovedHistory(t *testing.T) {
	w := rich(t).fill()
	w.after = append(w.after, func(keys map[string][]byte) {
		for id := range w.shards {
			const floor = 8
			for i := uint64(1); i <= floor; i++ {
				delete(keys, bkey(id, 1, big(i)))
			}
			k := bkey(id, 3)
			keys[k] = numbers(keys[k], 6, func(f []uint64) { f[2] = floor })
		}
	})
	r := w.check(nil)
	none(t, r)
	if r.Unrun["earlier records were removed and no snapshot has followed yet"] == 0 || r.Snapshots == 0 ||
		r.Turns == 0 {
		t.Errorf("%+v", r)
	}
	_, _, rec := w.counterAt(12)
	rec.seq++
	if r := w.check(nil); !strings.Contains(fmt.Sprint(r.Findings), "counter/c1: seq 13 follows 11") {
		t.Errorf("%v", r.Findings)
	}
}

// TestOtherLogic: turns of other logic, or of unknown kinds, are counted, not run and not found fault with.
func TestOtherLogic(t *testing.T) {
	w := newWorld(t, 2)
	old := []*record{w.charge("c", "", 1), w.charge("c", "", 2), w.charge("c", "", 3)}
	w.snapshot("counter", "c", 1)
	w.charge("c", "", 4)
	w.handle(&record{kind: "stranger", key: []byte("x"), event: "some.Event", payload: []byte{1}})
	w.flush()
	w.fill()
	for _, r := range old {
		r.logic = 2
	}
	r := w.check(nil)
	none(t, r)
	if r.Turns != 1 || r.Unrun["kind counter ran with version 2, but the catalog has version 1"] != 3 ||
		r.Unrun["kind stranger is not in the catalog"] != 1 || r.UnrunGrains != 2 {
		t.Errorf("%d turns, unrun %v in %d grains", r.Turns, r.Unrun, r.UnrunGrains)
	}
}

// TestVersions: each turn is run again by the version that ran, and a raise of the version has its snapshots and its mark.
func TestVersions(t *testing.T) {
	first := grains.Logic[*accountv1.Account]{Version: 1, Handlers: grains.Handlers[*accountv1.Account]{grains.On(counted)}}
	two := func(r *record) { r.logic = 2 }
	logicKey := func(kind string) string { return bkey(1, 0x11, []byte(kind)) }
	// fresh is a raise in which "cut" got a snapshot before its first turn by version 2, and "idle" got one because all
	// did; beside it there is a kind that has had one version only
	fresh := func() (w *world, change *record) {
		w = newWorld(t, 1)
		w.catalog = raisedCatalog(t, first)
		w.handle(&record{kind: "tally", key: []byte("m"), event: "granary.merchant.v1.Seen"})
		w.charge("cut", "", 1)
		w.charge("idle", "", 1)
		w.charge("cut", "", 2)
		w.flush()
		w.snapshot("counter", "cut", 1)
		w.charge("cut", "", 3, two)
		w.flush()
		w.snapshot("counter", "idle", 2)
		change = &record{kindOf: logicChange, kind: "counter", logic: 2, time: w.now}
		w.shards[1].open = append(w.shards[1].open, change)
		w.charge("cut", "", 4, two)
		w.charge("new", "", 5, two)
		w.flush()
		return w.fill(), change
	}
	w, _ := fresh()
	r := w.check(nil)
	none(t, r)
	if r.Turns != 7 || r.Snapshots != 2 || len(r.Unrun) != 0 || r.Records["logic change"] != 1 {
		t.Errorf("%+v", r)
	}
	r = w.check(func(o *Options) { o.Catalog = raisedCatalog(t) })
	none(t, r)
	if r.Turns != 4 || r.Unrun["kind counter ran with version 1, but the catalog has version 2"] != 3 ||
		r.UnrunGrains != 2 {
		t.Errorf("without version 1: %+v", r)
	}
	for want, spoil := range map[string]func(w *world, change *record){
		"the snapshot at seq 4 differs from the replayed state": func(w *world, _ *record) {
			w.states["counter/cut"].(*accountv1.Account).Count-- // as version 1 would count
			w.snapshot("counter", "cut", 1)
			w.flush()
			w.fill()
		},
		"kind version 2 follows records of version 1 that no snapshot covers": func(w *world, _ *record) {
			e := w.shards[1].entries[2]
			e.records = e.records[1:]
		},
		"counter/idle has records of version 1 that no snapshot covers": func(w *world, _ *record) {
			e := w.shards[1].entries[3]
			e.records = e.records[2:]
		},
		"changes to version 1 after records of version 2": func(_ *world, change *record) { change.logic = 1 },
		"a logic change record must contain only a kind":  func(_ *world, change *record) { change.logic = 0 },
		"holds version 2 from index 9": func(w *world, _ *record) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[logicKey("counter")] = uvs(nil, 4, 1, 2, 9) })
		},
		"logic counter: is missing": func(w *world, _ *record) {
			w.after = append(w.after, func(keys map[string][]byte) { delete(keys, logicKey("counter")) })
		},
		"has no turn of this kind": func(w *world, _ *record) {
			w.after = append(w.after, func(keys map[string][]byte) { keys[logicKey("stranger")] = uvs(nil, 0, 1, 1, 2) })
		},
	} {
		w, change := fresh()
		spoil(w, change)
		if r := w.check(nil); !strings.Contains(fmt.Sprint(r.Findings), want) {
			t.Errorf("%q is not found: %v", want, r.Findings)
		}
	}
	// a folder that was last written before there were such keys has none, and is whole
	w, _ = fresh()
	w.after = append(w.after, func(keys map[string][]byte) {
		for _, kind := range []string{"counter", "tally"} {
			if _, ok := keys[logicKey(kind)]; !ok {
				t.Errorf("no key to leave out for %s", kind)
			}
			delete(keys, logicKey(kind))
		}
	})
	none(t, w.check(nil))
}

// TestFindingsAreBounded: a store with more wrong than anyone reads is still told in a few lines, with the count.
func TestFindingsAreBounded(t *testing.T) {
	w := rich(t).fill()
	for _, s := range w.shards {
		for _, e := range s.entries {
			for _, r := range e.records {
				r.digest++
			}
		}
	}
	r := w.check(func(o *Options) { o.MaxFindings = 5 })
	if len(r.Findings) != 5 || r.Total < 100 || r.OK() {
		t.Errorf("%d findings kept, %d in all", len(r.Findings), r.Total)
	}
}

// TestRefusedFolders: what is not a data folder at rest is refused in one line.
func TestRefusedFolders(t *testing.T) {
	run := func(dir string, fs vfs.FS) string {
		t.Helper()
		r, err := Run(t.Context(), Options{Dir: dir, FS: fs})
		if err == nil || r != nil {
			t.Fatalf("%s was read: %+v", dir, r)
		}
		if strings.Contains(err.Error(), "\n") {
			t.Errorf("not one line: %q", err)
		}
		return err.Error()
	}
	dir := t.TempDir()
	if got := run(dir+"/none", nil); !strings.Contains(got, "cannot be read") {
		t.Error(got)
	}
	if got := run(dir, nil); !strings.Contains(got, "is not a Granary data directory") {
		t.Error(got)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("a folder that is none was written to: %v %v", names, err)
	}
	if err := os.WriteFile(dir+"/file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := run(dir+"/file", nil); !strings.Contains(got, "is not a directory") {
		t.Error(got)
	}

	inUse := dir + "/in-use"
	db, err := pebble.Open(inUse, &pebble.Options{FormatMajorVersion: pebble.FormatNewest, Logger: quiet{}})
	if err != nil {
		t.Fatal(err)
	}
	if got := run(inUse, nil); !strings.Contains(got, "is in use by another process") {
		t.Error(got)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	// an empty store is no data folder either, but that is a finding: it may have been one
	r, err := Run(t.Context(), Options{Dir: inUse})
	if err != nil || len(r.Findings) != 1 || !strings.Contains(r.Findings[0].String(), "shard 0 node: is missing") {
		t.Errorf("%v %+v", err, r)
	}
}

func TestCanceled(t *testing.T) {
	w := rich(t).fill()
	fs := write(t, w.keys(), 1, nil, nil)
	for calls := range 12 {
		ctx, cancel := context.WithCancel(t.Context())
		_, err := Run(ctx, Options{Dir: testDir, FS: fs, Catalog: w.catalog, Progress: func(Progress) {
			if calls--; calls < 0 {
				cancel()
			}
		}})
		if calls < 0 && err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		cancel()
	}
}

// TestIndependent: a second reader that shares code with the writer would share its mistakes. The package chunk reads what
// Pebble wrote; nothing of ours writes it. The package datadir is shared on purpose, so that verify and start agree.
// Package segment only unpacks entries, whose CRCs are then checked here.
func TestIndependent(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{join .Imports " "}}`, ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	const module = "github.com/granary-dev/granary/"
	for _, path := range strings.Fields(string(out)) {
		if p, ok := strings.CutPrefix(path, module); ok && p != "persistence/verify" && p != "persistence/chunk" && p != "grains" &&
			p != "persistence/datadir" && p != "persistence/private" && p != "persistence/segment" &&
			!strings.HasPrefix(p, "persistence/archive") {
			t.Errorf("depends on %s", p)
		}
	}
}

// TestChangedHandler: a handler that does something else than it did, under the same version, is told from damage.
func TestChangedHandler(t *testing.T) {
	w := rich(t).fill()
	if r := w.check(nil); !r.OK() || r.OtherLogic() {
		t.Fatalf("%v", r.Findings)
	}
	changed, err := grains.NewCatalog(
		grains.Kind[*accountv1.Account]{Name: "counter", Version: 1, Handlers: grains.Handlers[*accountv1.Account]{
			grains.On(func(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) error {
				s.Count++
				return counted(t, s, e)
			}), grains.On(authorized)}}.MustDefine(),
		grains.Kind[*merchantv1.Merchant]{Name: "tally", Version: 1, Handlers: grains.Handlers[*merchantv1.Merchant]{grains.On(tallied), grains.On(vetted)}}.MustDefine(),
	)
	if err != nil {
		t.Fatal(err)
	}
	with := func(o *Options) { o.Catalog = changed }
	if r := w.check(with); !r.OtherLogic() {
		t.Errorf("%d of %d findings are about handlers: %v", r.Differing, r.Total, r.Findings)
	}
	w.change(w.with(4), 4, set(nil)) // the head of a grain
	if r := w.check(with); r.OtherLogic() {
		t.Error("damage is taken for a changed handler")
	}
}
