package persistence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Ends of a replica: the first field of a quarantine key's value.
const (
	endQuarantined = 1
	endRemoved     = 2
)

// maxReason is how many bytes of the reason of a quarantine are kept.
const maxReason = 1024

// dropsLittle is what a shard may have on disk that is not excised when it is dropped.
const dropsLittle = 64 << 20

// ErrReplicaOver is the error of a replica that must not be opened any more: it was removed, or it is in quarantine. Its
// node gets another replica, under another id.
var ErrReplicaOver = errors.New("this replica must not be reopened")

func quarantineKey(shard, replica uint64) []byte {
	k := key(0, keyBanned)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(k, shard), replica)
}

// Quarantine remembers, durably and for ever, that a replica of a shard must not be opened any more, and why. What it holds
// stays, for whoever wants to look at it, until [Store.Drop].
func (s *Store) Quarantine(shard, replica uint64, reason string) error {
	b := s.NewBatch()
	defer b.Close()
	if err := s.over(b, shard, replica, endQuarantined, reason); err != nil {
		return err
	}
	if err := b.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("shard %d: quarantine of replica %d: %w", shard, replica, err)
	}
	return nil
}

func (s *Store) over(b pebbledb.Batch, shard, replica, how uint64, reason string) error {
	if err := s.holds(shard); err != nil {
		return err
	}
	if replica == 0 {
		return fmt.Errorf("shard %d: the replica id must not be 0", shard)
	}
	return b.Set(quarantineKey(shard, replica), append(appendUvs(nil, how), reason[:min(len(reason), maxReason)]...), nil)
}

// Drop deletes all that the store has of a shard, its hard state too, and remembers that the replica which it was must not
// be opened any more: it would have forgotten its votes. It is durable when Drop returns; a crash leaves the shard as it was
// or without any key. Nothing else may use the shard meanwhile. The reason that a quarantine was given stays.
func (s *Store) Drop(shard, replica uint64) error { return s.drop(shard, replica, dropsLittle) }

func (s *Store) drop(shard, replica, little uint64) error {
	_, why, err := s.overBecause(shard, replica)
	if err != nil {
		return fmt.Errorf("shard %d: quarantine of replica %d: %w", shard, replica, err)
	}
	b := s.NewBatch()
	defer b.Close()
	if err := s.over(b, shard, replica, endRemoved, why); err != nil {
		return err
	}
	lower, upper := span(shard)
	if err := b.DeleteRange(lower, upper, nil); err != nil {
		return err
	}
	if err := b.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("shard %d: replica %d cannot be dropped: %w", shard, replica, err)
	}
	s.opened.take(shard, 0)
	// Gone already. Much is given back at once, without rewriting tables; little is left to the next compactions, because to excise it all
	// that is in memory must be written first. Damaged blocks are taken out of their way.
	db := pebbledb.Unwrap(s.db)
	if size, err := db.EstimateDiskUsage(lower, upper); err == nil && size < little && why == "" && s.Damaged() == nil {
		return nil
	}
	if err := s.excise(nil, lower, upper); err != nil {
		return fmt.Errorf("shard %d: replica %d was dropped, but its disk space cannot be reclaimed: %w", shard,
			replica, damage(err))
	}
	return nil
}

// excise takes a span of keys out of all tables, and puts other tables in their place. What is in memory of it is written first, and one
// comes after the other: otherwise Pebble may flush in the middle, and all writes of the node wait for that.
func (s *Store) excise(tables []string, lower, upper []byte) error {
	s.excising.Lock()
	defer s.excising.Unlock()
	resume := s.pacer.suspend()
	defer resume()
	if err := s.db.Flush(); err != nil {
		return err
	}
	_, err := pebbledb.Unwrap(s.db).IngestAndExcise(context.Background(), tables, nil, nil,
		pebble.KeyRange{Start: lower, End: upper})
	return err
}

// Usable tells, as an [ErrReplicaOver], whether a replica was removed or is in quarantine. It is asked before a replica is
// opened, and before one is made.
func (s *Store) Usable(shard, replica uint64) error {
	how, why, err := s.overBecause(shard, replica)
	if err != nil {
		return fmt.Errorf("shard %d: quarantine of replica %d: %w", shard, replica, err)
	}
	if how == 0 {
		return nil
	}
	what := "was removed"
	if how == endQuarantined {
		what = "is quarantined"
	}
	if why != "" {
		what += ": " + why
	}
	return fmt.Errorf("shard %d: replica %d %s: %w", shard, replica, what, ErrReplicaOver)
}

// overBecause reads how and why a replica ended; how is 0 for one that did not.
func (s *Store) overBecause(shard, replica uint64) (how uint64, why string, err error) {
	v, err := s.get(quarantineKey(shard, replica))
	if err != nil || v == nil {
		return 0, "", err
	}
	f := values{buf: v}
	how = f.uv()
	if f.bad || how == 0 {
		return 0, "", entry.ErrCorrupt
	}
	return how, string(f.buf), nil
}
