package actors

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// dedup recognizes repeated events, by a producer's sequence or by an id. It lays the uncommitted records over the
// index: noteID adds an id, and land removes it once the index has it.
type dedup struct {
	*core
	proposals *proposals

	producers   map[string]*producer
	ids         map[uint64]pendingID // of flights and the open entry
	swept       int64                // journal time of the last sweep
	fingerprint [8]byte
}

// producer is what the shard knows of a producer, with what is not committed yet.
type producer struct {
	*persistence.Producer
	// link is the sequence of the last event received in this epoch. Behind a reconnect it runs behind the watermark
	// while the client repeats what it has no answer for. A new leader takes the watermark: that refuses some batches it
	// could take, and takes none that it must refuse.
	link uint64
}

const (
	// producerIdle is how long a producer may be silent before it is forgotten, in journal time (µs).
	producerIdle = 7 * 24 * 3600 * 1e6
	// sweepEvery is how often idle producers are looked for (µs).
	sweepEvery = 3600 * 1e6
)

// pendingID is an id that an uncommitted record has used or forgotten.
type pendingID struct {
	persistence.Known
	forgotten bool
}

func (d *dedup) idHash(kind, key, source, id string) uint64 {
	d.keyBuf = persistence.AppendGrain(d.keyBuf[:0], "", kind, key)
	return persistence.IDHash(d.keyBuf, source, id)
}

// known looks for an event id in the uncommitted records, and then in the index.
func (d *dedup) known(now int64, hash uint64, kind *grains.Definition) (k persistence.Known, ok bool, err error) {
	if pending, found := d.ids[hash]; found {
		return pending.Known, !pending.forgotten, nil
	}
	now = d.clock(now)
	if kind.Fingerprint != nil {
		k, ok, err = d.index.IDs.FindLong(hash, now)
	}
	if !ok && err == nil {
		k, ok, err = d.index.IDs.Find(hash, now-kind.IDWindow.Microseconds(), now)
	}
	if err != nil {
		err = failf(Corrupt, "shard %d: %w", d.cfg.Shard, err)
	}
	return k, ok, err
}

// repeats reports whether an event equals the one that has its id.
func (e *Event) repeats(known persistence.Known) bool {
	if known.Long {
		return known.Body == e.Kind.Fingerprint(e.Message)
	}
	same := func(name string) bool { return known.Body == persistence.BodyHash(name, e.Payload) }
	return slices.ContainsFunc(e.Type.Names(), same)
}

// addFingerprint gives the id of proposals.rec the long window.
func (d *dedup) addFingerprint(e *Event) {
	if e.Kind.Fingerprint == nil {
		return
	}
	if fingerprint := e.Kind.Fingerprint(e.Message); fingerprint != 0 {
		d.proposals.extend(entry.ExtensionFingerprint, binary.LittleEndian.AppendUint64(d.fingerprint[:0], fingerprint))
	}
}

// forgetIDs journals in proposals.rec that its turn has forgotten some ids.
func (d *dedup) forgetIDs(grain grains.Ref, ids []grains.EventID) {
	name := persistence.AppendGrain(nil, "", grain.Kind, grain.Key) // keyBuf has the record's own id
	var hashes []byte
	for _, id := range ids {
		hash := persistence.IDHash(name, id.Source, id.ID)
		hashes = binary.LittleEndian.AppendUint64(hashes, hash)
		d.noteID(hash, pendingID{Known: persistence.Known{Index: d.proposals.next}, forgotten: true})
	}
	d.proposals.extend(entry.ExtensionForget, hashes)
}

func (d *dedup) noteID(hash uint64, id pendingID) {
	d.ids[hash] = id
	d.proposals.open.ids = append(d.proposals.open.ids, hash)
}

// land drops the ids of an applied entry, which the index now has.
func (d *dedup) land(f *flight) {
	for _, h := range f.ids {
		if d.ids[h].Index == f.index {
			delete(d.ids, h)
		}
	}
}

func (d *dedup) reset() {
	d.producers, d.ids = map[string]*producer{}, map[uint64]pendingID{}
}

// producer returns the speculative state of a producer; one that is not known has epoch 0.
func (d *dedup) producer(id string) (*producer, error) {
	if p := d.producers[id]; p != nil {
		return p, nil
	}
	known, err := d.index.Producers.Get(id)
	if err != nil {
		return nil, fmt.Errorf("shard %d: producer %q: %w", d.cfg.Shard, id, err)
	}
	if known == nil {
		known = &persistence.Producer{}
	}
	p := &producer{Producer: known, link: known.Watermark}
	d.producers[id] = p
	return p, nil
}

// sweep journals the expiry of producers that were idle for too long.
func (d *dedup) sweep(now int64, fx *Effects) error {
	wall, now := now, d.clock(now)
	if !d.leading || now-d.swept < sweepEvery {
		return nil
	}
	d.swept = now
	ids, err := d.index.Producers.Idle(now - producerIdle)
	if err != nil {
		return fmt.Errorf("shard %d: %w", d.cfg.Shard, err)
	}
	for _, id := range ids {
		if p := d.producers[id]; p != nil && p.Time >= now-producerIdle {
			continue
		}
		d.proposals.rec = entry.Record{Type: entry.Expiry, Producer: id, Time: d.advance(wall, 0)}
		d.proposals.room(fx)
		d.proposals.append(&d.proposals.rec)
		d.producers[id] = &producer{Producer: &persistence.Producer{}} // the index knows it until this is committed
	}
	return nil
}
