package persistence

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
)

// MetaIndex is the applied state of the meta group: one value, which this package does not understand, as of the last
// checkpoint. The group's log is opened with [Store.OpenLog], its image is made and received like that of a shard. It
// belongs to the goroutine that applies the group's entries.
type MetaIndex struct {
	store *Store
	at    applied
	state []byte
}

// OpenMeta opens the applied state of the meta group at its last checkpoint. The entries behind it must be applied next. A
// store without one has an empty state, and no configuration.
func (s *Store) OpenMeta() (*MetaIndex, error) {
	a, err := s.loadApplied(MetaShard)
	if err != nil {
		return nil, fmt.Errorf("meta group: %w", err)
	}
	m := &MetaIndex{store: s, at: a}
	v, err := s.get(key(MetaShard, keyMeta))
	if err != nil {
		return nil, fmt.Errorf("meta group state: %w", err)
	}
	if v == nil && a.conf == nil {
		return m, nil
	}
	digest, state, err := decodeMeta(v)
	if err == nil && digest != a.digest {
		err = fmt.Errorf("%w: digest is %016x, but the applied state has %016x", entry.ErrCorrupt, digest, a.digest)
	}
	if err != nil {
		return nil, fmt.Errorf("meta group: %w", err)
	}
	m.state = state
	return m, nil
}

// decodeMeta reads the value of the meta key. state aliases it.
func decodeMeta(v []byte) (digest uint64, state []byte, err error) {
	if len(v) < 8 {
		return 0, nil, fmt.Errorf("state: %w: truncated to %d bytes", entry.ErrCorrupt, len(v))
	}
	state = v[:len(v)-8]
	digest = binary.LittleEndian.Uint64(v[len(state):])
	if got := xxhash.Sum64(state); got != digest {
		return 0, nil, fmt.Errorf("state: %w: digest is %016x, expected %016x", entry.ErrCorrupt, got, digest)
	}
	return digest, state, nil
}

// State is the one of the last checkpoint. It must not be changed.
func (m *MetaIndex) State() []byte { return m.state }

// Applied is the index of the last entry in the state, and its term.
func (m *MetaIndex) Applied() (index, term uint64) { return m.at.index, m.at.term }

// Conf is the configuration of the group at the applied index; nil where nothing was applied.
func (m *MetaIndex) Conf() *raftpb.ConfState { return m.at.conf }

// Digest is the XXH64 of the state. Replicas at the same index have the same, if a state has one encoding.
func (m *MetaIndex) Digest() uint64 { return m.at.digest }

// Checkpoint writes a state with the index and term of the last entry in it and the configuration at that index, without a
// sync. The indexes of two checkpoints do not fall.
func (m *MetaIndex) Checkpoint(index, term uint64, conf *raftpb.ConfState, state []byte) error {
	switch {
	case index == 0 || index < m.at.index || term < m.at.term:
		return fmt.Errorf("meta group: checkpoint at index %d, term %d is older than the previous one at index %d, "+
			"term %d", index, term, m.at.index, m.at.term)
	case len(conf.GetVoters()) == 0:
		return fmt.Errorf("meta group: checkpoint at index %d has no voters", index)
	}
	a := applied{index: index, term: term, lineage: MetaShard, digest: xxhash.Sum64(state), conf: proto.CloneOf(conf)}
	v, err := a.append(nil)
	if err != nil {
		return err
	}
	b := m.store.NewBatch()
	defer b.Close()
	value := binary.LittleEndian.AppendUint64(append(make([]byte, 0, len(state)+8), state...), a.digest)
	for _, set := range [][2][]byte{{key(MetaShard, keyMeta), value}, {key(MetaShard, keyApplied), v}} {
		if err := b.Set(set[0], set[1], nil); err != nil {
			return err
		}
	}
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("meta group: checkpoint: %w", err)
	}
	m.at, m.state = a, value[:len(state):len(state)]
	return nil
}
