package actors

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// auditPins bounds the pin keys of a kind that an audit reads.
const auditPins = 256 << 10

// checkPinned refuses replayed turns without a digest that are below the floor, unless their handlers reproduce other
// pinned turns. Such turns are pinned only if their grain could not be loaded, perhaps because a handler had changed,
// and the regular audit no longer sees the evidence.
func (u *audit) checkPinned(kind *grains.Definition, unconfirmed []HistoryRecord) error {
	if kind.SmallUpdates { // its turns are pinned routinely, and few have a digest
		return nil
	}
	for i := range unconfirmed {
		r := &unconfirmed[i]
		if !u.belowFloor(r.Index) || !folded(&r.Record) {
			continue
		}
		h := handlerOf(&r.Record)
		if !u.reproduced[h] {
			u.auditPinned(kind)
		}
		if !u.reproduced[h] || u.changed(&r.Record) {
			return failf(LogicMissing, "replay of seq %d: the grain could not be loaded when its history was sealed, "+
				"and no state digest confirms the handler of %s", r.Seq, r.Event)
		}
	}
	return nil
}

// auditPinned replays pinned turns of a kind against their digests, once per floor.
func (u *audit) auditPinned(kind *grains.Definition) {
	floor := u.index.Floor().Index
	if u.pinnedAt == nil {
		u.pinnedAt, u.reproduced = map[string]uint64{}, map[handlerID]bool{}
	}
	if u.pinnedAt[kind.Name] == floor {
		return
	}
	u.pinnedAt[kind.Name] = floor
	tried, previous := map[handlerID]int{}, map[handlerID]string{}
	for index, r := range u.index.Pins.Records(kind.Name, auditPins) {
		h, key := handlerOf(r), string(r.Key)
		_, digested := r.StateDigest()
		_, changed := r.Extension(entry.ExtensionChangedHandler)
		if !digested || changed || tried[h] == auditSamples || previous[h] == key {
			continue
		}
		tried[h], previous[h] = tried[h]+1, key
		if err := u.replayPinned(kind, key, index, r.Seq); err == nil {
			u.reproduced[h] = true
		} else if kindFault(err) {
			u.blame(grains.Ref{Kind: kind.Name, Key: key}, err)
		}
	}
}

func (u *audit) replayPinned(kind *grains.Definition, key string, index, seq uint64) error {
	grain := persistence.AppendGrain(nil, "", kind.Name, key)
	at, _, err := u.index.Snapshots.BySeq(grain, seq-1)
	if err != nil {
		return err
	}
	f := folder{replayer: u.replayer, kind: kind, key: []byte(key), fetch: u.index.Pins.GrainFetch(grain)}
	base, err := f.snapshot(at)
	if err == nil {
		_, _, _, err = f.fold(base, index, seq)
	}
	return err
}
