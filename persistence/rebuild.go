package persistence

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
)

// Rebuild extends a shard's journal without Raft, for a restore or after the loss of a quorum. No node may be running
// on the store, and it must not rejoin its cluster afterwards; see [Store.Detach].
type Rebuild struct{ *Index }

// soleReplica is the replica that a new cluster's groups start with.
const soleReplica = 1

// Rebuild opens a shard at its last checkpoint, or empty.
func (s *Store) Rebuild(shard uint64) (Rebuild, error) {
	x, err := s.OpenIndex(shard, soleReplica)
	return Rebuild{x}, err
}

// Inboxes returns the last send received from each shard.
func (r Rebuild) Inboxes() map[uint64]Mark { return maps.Clone(r.Inbox.marks) }

// Append stores and applies an entry, after empty ones for any indexes that it skips. A split creates the new shard,
// unless the store has it.
func (r Rebuild) Append(e *raftpb.Entry) error {
	if err := r.PadTo(e.GetIndex() - 1); err != nil {
		return err
	}
	frame := entry.AppendFrame(nil, r.shard, e.GetIndex(), e.GetTerm(), byte(e.GetType()), e.GetData())
	if err := r.store.db.Set(logKey(nil, r.shard, e.GetIndex()), frame, pebble.NoSync); err != nil {
		return err
	}
	if d, ok := entry.SplitIn(e.GetData()); ok && d.Shard != r.shard {
		if err := r.clone(d.Shard, e); err != nil {
			return err
		}
	}
	if err := r.Apply(e, nil); err != nil && !errors.Is(err, ErrFenced) {
		return err
	}
	if r.bytes < cloneBytes && len(r.Entries.recent) < markEntries {
		return nil
	}
	return r.Checkpoint(r.Outbox.delivered, 0)
}

func (r Rebuild) clone(child uint64, split *raftpb.Entry) error {
	reader, err := entry.Open(split.GetData())
	if err != nil || !r.slot(split).Fits(&reader.Header) {
		return err
	}
	if at, err := r.store.loadApplied(child); err != nil || at.index > 0 && at.lineage == child {
		return err
	}
	if err := errors.Join(r.Checkpoint(r.Outbox.delivered, 0), r.store.SplitOff(child), r.store.Clear(child)); err != nil {
		return err
	}
	c, err := r.store.Clone(r.shard, child, nil)
	if err != nil {
		return err
	}
	return c.Follow(split.GetIndex())
}

// PadTo appends empty entries up to an index.
func (r Rebuild) PadTo(index uint64) error {
	for r.at.index < index {
		if err := r.appendNext(raftpb.EntryNormal, nil); err != nil {
			return err
		}
	}
	return nil
}

func (r Rebuild) appendNext(typ raftpb.EntryType, data []byte) error {
	return r.Append(&raftpb.Entry{Index: new(r.at.index + 1), Term: new(max(r.at.term, 1)), Type: &typ, Data: data})
}

// Split appends a split whose original entry is lost. For an empty shard that the split created, parent is the shard
// that it came from; otherwise it is r.
func (r Rebuild) Split(parent Rebuild, d entry.Division, index uint64) error {
	r.at.lineage, r.Splits.descent.before = parent.at.lineage, parent.Splits.descent.before
	if err := r.PadTo(index - 1); err != nil {
		return err
	}
	var b entry.Builder
	b.Reset(r.at.lastTime)
	b.Append(&entry.Record{Type: entry.Split, Time: r.at.lastTime, Payload: d.Append(nil)})
	h := entry.Header{Lineage: r.at.lineage, Term: r.at.term, Index: index, Previous: r.at.lastData}
	return r.appendNext(raftpb.EntryNormal, b.Close(h))
}

// MarkLost records that the entries from an index on stand in for lost ones, so that verify does not expect their
// sends. The mark is a configuration change whose context is "lost" and the index as a varint.
func (r Rebuild) MarkLost(first uint64) error {
	return r.changeConf(raftpb.ConfChangeAddNode, soleReplica, binary.AppendUvarint([]byte("lost"), first))
}

func (r Rebuild) changeConf(typ raftpb.ConfChangeType, replica uint64, context []byte) error {
	if len(r.at.conf.GetVotersOutgoing()) > 0 { // an empty change leaves a joint configuration
		if err := r.appendNext(raftpb.EntryConfChangeV2, nil); err != nil {
			return err
		}
	}
	data, err := proto.Marshal(&raftpb.ConfChangeV2{
		Changes: []*raftpb.ConfChangeSingle{{Type: &typ, NodeId: &replica}}, Context: context})
	if err != nil {
		return err
	}
	return r.appendNext(raftpb.EntryConfChangeV2, data)
}

// Finish makes node 1 the only voter and commits the journal. Sends after the index outbox will be delivered again.
func (r Rebuild) Finish(outbox uint64) error {
	if err := r.changeConf(raftpb.ConfChangeAddNode, soleReplica, nil); err != nil {
		return err
	}
	for _, replica := range slices.Concat(r.at.conf.GetVoters(), r.at.conf.GetLearners()) {
		if replica == soleReplica {
			continue
		}
		if err := r.changeConf(raftpb.ConfChangeRemoveNode, replica, nil); err != nil {
			return err
		}
	}
	db := r.store.db
	return errors.Join(db.DeleteRange(logKey(nil, r.shard, r.at.index+1), key(r.shard, keyLog+1), pebble.NoSync),
		db.Set(key(r.shard, keyHard), appendUvs(nil, r.at.term, 0, r.at.index), pebble.NoSync), r.Checkpoint(outbox, 0))
}

// Clear deletes every key of a shard, in preparation for a [Rebuild].
func (s *Store) Clear(shard uint64) error {
	lower, upper := span(shard)
	return s.db.DeleteRange(lower, upper, pebble.NoSync)
}

// RenameSegments changes the names in a shard's manifest, in preparation for a [Rebuild].
func (s *Store) RenameSegments(shard uint64, rename func(string) string) error {
	m, err := s.Manifest(shard)
	for _, seg := range m.Segments {
		seg.Name = rename(seg.Name)
		err = errors.Join(err, s.db.Set(segmentKey(shard, seg.First), seg.Append(nil), pebble.NoSync))
	}
	return err
}

// Detach durably makes a store with rebuilt shards the first node of a cluster that it forms at its next start.
// It deletes the meta group, replica tombstones and any shard beyond the given number.
func (s *Store) Detach(storeID string, shards int) error {
	if err := checkStoreID(storeID); err != nil {
		return err
	}
	unfinished, _ := span(uint64(shards) + 1)
	_, end := span(MetaShard)
	if err := errors.Join(s.db.DeleteRange(unfinished, end, pebble.NoSync),
		s.db.DeleteRange(key(0, keyBanned), key(0, keyBanned+1), pebble.NoSync)); err != nil {
		return err
	}
	return s.change(func(id *Identity) (bool, error) {
		if id.ClusterID != 0 {
			id.Replaces = id.ClusterID
		}
		id.Format, id.SplitOff, id.NodeID, id.StoreID, id.Restored = StoreFormat, shards-id.Shards, 1, storeID, true
		id.ClusterID, id.ClusterName, id.BirthVote, id.Peers = 0, "", "", nil
		return true, nil
	})
}
