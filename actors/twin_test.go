package actors_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// elsewhere is the shard of grains that a twin gave away. It acknowledges every send.
const elsewhere = 99

// twin is a shard on a disk of its own, for comparing two shards that get the same requests.
type twin struct {
	t       *testing.T
	rng     *rand.Rand
	system  *actor.ActorSystem
	catalog *grains.Catalog
	now     int64

	id      uint64
	fs      *vfs.MemFS
	store   *persistence.Store
	log     *persistence.Log
	index   *persistence.Index
	shard   *actors.Shard
	clone   *persistence.Clone
	entries []*raftpb.Entry
	fx      actors.Effects
}

func (w *twin) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *twin) openStore(fs *vfs.MemFS) *persistence.Store {
	store, err := persistence.Open(persistence.Options{Dir: "/", FS: fs, Shards: 1, CacheBytes: 1 << 20,
		GatherBytes: 1 << 20})
	w.must(err)
	w.must(store.SplitOff(2))
	return store
}

// replaceStore continues on another disk.
func (w *twin) replaceStore(fs *vfs.MemFS, store *persistence.Store) {
	if w.store != nil {
		w.must(w.store.Close())
	}
	w.fs, w.store, w.clone = fs, store, nil
	w.restart()
}

func (w *twin) powerCut() {
	fs := w.fs.CrashClone(vfs.CrashCloneCfg{})
	w.replaceStore(fs, w.openStore(fs))
}

// move continues on a new replica that starts from a Raft snapshot.
func (w *twin) move() {
	w.must(w.shard.Step(w.now, actors.Checkpoint{}, &w.fx))
	fs := vfs.NewCrashableMem()
	store := w.openStore(fs)
	image, err := w.store.Image(w.id)
	w.must(err)
	in, err := store.NewIncoming(w.id)
	w.must(err)
	w.must(errors.Join(image.Write(in.Write), in.Install(1, 1), image.Close()))
	w.replaceStore(fs, store)
}

func (w *twin) restart() {
	var err error
	w.index, err = w.store.OpenIndex(w.id, 1)
	w.must(err)
	w.log, err = w.store.OpenLog(w.id, 1)
	w.must(err)
	w.fx.Reset()
	w.shard = actors.NewShard(actors.Config{Shard: w.id, Shards: elsewhere, Catalog: w.catalog, Index: w.index,
		System: w.system, Route: w.route, MemoryBudget: 1 << (10 + w.rng.IntN(8)),
		CheckpointRecords: 1 + w.rng.IntN(60), FloorStepBytes: 1 + w.rng.IntN(2000)})
	replay := &actors.Committed{Entries: w.entries[w.shard.Applied():]}
	w.run(replay, actors.Lead{Term: 1, Round: 1}, w.commit(nil))
	w.rest(actors.Deliver{})
}

func (w *twin) route(kind string, key []byte) uint64 {
	if w.index.Splits.Owns(persistence.AppendGrain(nil, "", kind, key)) {
		return w.id
	}
	return elsewhere
}

func (w *twin) commit(data []byte) *actors.Committed {
	index := uint64(len(w.entries) + 1)
	w.entries = append(w.entries, &raftpb.Entry{Term: proto.Uint64(1), Index: &index, Data: data})
	b := w.store.NewBatch()
	w.must(errors.Join(w.log.Append(b, w.entries[index-1:]), w.log.SetHard(b, 1, 1, index), b.Commit(pebble.Sync)))
	w.log.Applied(index)
	return &actors.Committed{Entries: w.entries[index-1:]}
}

// run finishes the inputs but leaves background work half done. rest finishes that too.
func (w *twin) run(inputs ...any)  { w.drive(true, inputs) }
func (w *twin) rest(inputs ...any) { w.drive(false, inputs) }

func (w *twin) drive(interrupt bool, inputs []any) {
	for hold, again := false, true; again || len(inputs) > 0; hold = interrupt && w.rng.IntN(2) == 0 {
		for _, in := range append(inputs, actors.Idle{Hold: hold}) {
			w.must(w.shard.Step(w.now, in, &w.fx))
		}
		inputs, again = nil, w.fx.Again
		for _, p := range w.fx.Proposals {
			inputs = append(inputs, w.commit(p.Data))
		}
		for _, in := range w.fx.Sends {
			if in.To == w.id {
				inputs = append(inputs, in)
			} else {
				inputs = append(inputs, &actors.Ack{From: in.To, Mark: in.Sends[len(in.Sends)-1].Mark})
			}
		}
		for _, ack := range w.fx.Acks {
			inputs = append(inputs, ack)
		}
		if w.fx.Confirm != 0 {
			inputs = append(inputs, actors.Confirmed{Token: w.fx.Confirm})
		}
		if w.fx.Unfit != nil || len(w.fx.HeldBack)+len(w.fx.Suspended) > 0 {
			w.t.Fatalf("unfit: %v, held back: %v, suspended: %v", w.fx.Unfit, w.fx.HeldBack, w.fx.Suspended)
		}
		w.fx.Reset()
	}
}

// sealing lists a segment up to an index. No object exists, so any read of the archive fails.
func sealing(m persistence.Manifest, last uint64) actors.ChangeManifest {
	return actors.ChangeManifest{Change: entry.ManifestChange{Version: m.Version,
		Add: []entry.Segment{{Name: fmt.Sprint(last), First: m.Sealed + 1, Last: last}}}}
}

// copyForSplit brings the clone up to date.
func (w *twin) copyForSplit() {
	if w.clone == nil {
		w.run(actors.Checkpoint{})
		var err error
		w.clone, err = w.store.Clone(1, 2, nil)
		w.must(err)
	}
	w.must(w.clone.Follow(w.shard.Applied()))
}

// split continues as one of the halves.
func (w *twin) split(half uint64) {
	w.rest()
	w.copyForSplit()
	w.must(w.shard.Step(w.now, actors.Split{Shard: 2, Middle: 1 << 63, Last: math.MaxUint64}, &w.fx))
	w.must(w.shard.Step(w.now, w.commit(w.fx.Proposals[0].Data), &w.fx))
	w.copyForSplit()
	w.id = half
	w.restart()
}

// checkPosition checks that a position names the record with a seq.
func (w *twin) checkPosition(at entry.Position, key string, seq uint64) {
	if seq == 0 {
		return
	}
	r, err := entry.Open(w.entries[at.Index-1].GetData())
	w.must(err)
	w.must(r.Skip(int(at.Ordinal)))
	var rec entry.Record
	_, err = r.Next(&rec)
	if err != nil || !rec.Type.Numbered() || rec.Seq != seq || string(rec.Key) != key || at.Lineage != r.Header.Lineage {
		w.t.Fatalf("%s seq %d is said to be at %v, which holds %+v, %v", key, seq, at, rec, err)
	}
}

// digests returns what a consistency check compares.
func (w *twin) digests(store *persistence.Store) (all []uint64) {
	sight, err := store.Sight(w.id)
	w.must(err)
	defer sight.Close()
	part, err := sight.Log(1, uint64(len(w.entries)))
	w.must(err)
	for all = append(all, part.Digest); len(all) == 1 || part.NextKey != nil; all = append(all, part.Digest) {
		part, err = sight.Keys(part.NextKey)
		w.must(err)
	}
	return all
}

// follower applies the twin's whole log on a new store, without turns or truncation.
func (w *twin) follower() *persistence.Store {
	store := w.openStore(vfs.NewMem())
	log, err := store.OpenLog(1, 1)
	w.must(err)
	b := store.NewBatch()
	w.must(errors.Join(log.Append(b, w.entries), b.Commit(pebble.NoSync)))
	index, err := store.OpenIndex(1, 1)
	w.must(err)
	for _, e := range w.entries {
		w.must(index.Apply(e, nil))
	}
	w.must(index.Checkpoint(0, 0))
	return store
}
