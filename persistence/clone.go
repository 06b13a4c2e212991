package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Clone is a shard that is being made of another one, for the split that will give it half of its grains. It has the keys,
// manifest and log of the other up to that split, so that a grain is found, read and deduplicated as before.
//
// It belongs to one goroutine. Nobody else uses the new shard before it is [Clone.Born].
type Clone struct {
	store    *Store
	from, to uint64
	index    *Index
}

// cloneBytes of entries are taken on by a clone between two checkpoints.
const cloneBytes = 8 << 20

// handOn gives a key and its value the form that they have in another shard.
func handOn(from, to uint64, k, v []byte) (key, value []byte, err error) {
	key = append(binary.BigEndian.AppendUint64(make([]byte, 0, len(k)), to), k[8:]...)
	if k[8] != keyLog || len(k) != 17 {
		return key, v, nil
	}
	index := binary.BigEndian.Uint64(k[9:])
	term, typ, data, err := entry.Frame(from, index, v)
	if err != nil {
		return nil, nil, err
	}
	return key, entry.AppendFrame(make([]byte, 0, len(v)), to, index, term, typ, data), nil
}

// Clone begins to make a shard of what the store has of another one, or goes on with what it was before the node ended. It
// takes as long as copying the shard, and may be called beside all that uses it. Between two parts it calls goOn, if that is given, which
// may rest, and ends the copy if it says no.
func (s *Store) Clone(from, to uint64, goOn func() bool) (*Clone, error) {
	if err := s.holds(to); err != nil {
		return nil, err
	}
	at, err := s.loadApplied(to)
	if err != nil {
		return nil, err
	}
	if at.index == 0 {
		if err := s.copyShard(from, to, goOn); err != nil {
			return nil, fmt.Errorf("cannot create shard %d from shard %d: %w", to, from, err)
		}
	}
	c := &Clone{store: s, from: from, to: to}
	if c.index, err = s.OpenIndex(to, 0); err != nil {
		return nil, err
	}
	return c, nil
}

func (s *Store) copyShard(from, to uint64, goOn func() bool) error {
	image, err := s.Image(from)
	if err != nil {
		return err
	}
	image.to = to
	in, err := s.NewIncoming(to)
	if err == nil {
		in.Rest = func() error {
			if goOn != nil && !goOn() {
				return ErrImageClosed
			}
			return nil
		}
		if err = image.Write(in.Write); err == nil {
			err = in.Install(0, 0)
		}
		err = errors.Join(err, in.Abort())
	}
	return errors.Join(err, image.Close())
}

// Born tells whether the split is behind it: it is a shard of its own.
func (c *Clone) Born() bool { return c.index.Lineage() == c.to }

// Applied is the index up to which it has what the other shard has.
func (c *Clone) Applied() uint64 { return c.index.at.index }

// Follow takes on the entries that the other shard has applied up to an index, and ends behind the split. What it has then is
// durable, and the shard may be opened.
func (c *Clone) Follow(upto uint64) error {
	for c.index.at.index < upto && !c.Born() {
		err := c.some(upto)
		if errors.Is(err, errOvertaken) {
			err = c.restart()
		}
		if err != nil {
			return fmt.Errorf("shard %d, split from shard %d: %w", c.to, c.from, err)
		}
	}
	return nil
}

// errOvertaken means that the parent has truncated entries that its clone lacks.
var errOvertaken = errors.New("overtaken by truncation")

// restart copies the parent again.
func (c *Clone) restart() error {
	if err := c.store.Unmake(c.to); err != nil {
		return err
	}
	fresh, err := c.store.Clone(c.from, c.to, nil)
	if err == nil {
		*c = *fresh
	}
	return err
}

// some takes on as many entries as lie between two checkpoints.
func (c *Clone) some(upto uint64) error {
	s, x := c.store, c.index
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: logKey(nil, c.from, x.at.index+1), UpperBound: logKey(nil, c.from, upto+1)})
	if err != nil {
		return damage(err)
	}
	defer it.Close()
	if start, err := s.Truncated(c.from); err != nil { // after the iterator has fixed its view
		return err
	} else if start.Index > x.at.index {
		return errOvertaken
	}
	size := 0
	for ok := it.First(); ok && size < cloneBytes && !c.Born(); ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return damage(err)
		}
		size += len(v) + 24
		k, v, err := handOn(c.from, c.to, it.Key(), v)
		if err != nil {
			return err
		}
		if err := s.db.Set(k, v, pebble.NoSync); err != nil { // before Apply, which may checkpoint
			return err
		}
		e, err := decodeEntry(c.to, binary.BigEndian.Uint64(k[9:]), v)
		if err != nil {
			return err
		}
		if err := x.Apply(e, nil); err != nil && !errors.Is(err, ErrFenced) {
			return err
		}
	}
	if err := it.Error(); err != nil {
		return damage(err)
	}
	if size == 0 {
		return fmt.Errorf("index %d: %w: not in the log", x.at.index+1, entry.ErrCorrupt)
	}
	x.set(key(c.to, keyHard), appendUvs(nil, x.at.term, 0, x.at.index))
	if err := x.Checkpoint(x.Outbox.delivered, 0); err != nil { // behind the entries: a crash never leaves it without them
		return err
	}
	if c.Born() {
		return s.Sync()
	}
	return nil
}

// Sync makes durable what was written without a sync.
func (s *Store) Sync() error { return pebbledb.Unwrap(s.db).LogData(nil, pebble.Sync) }

// SplitOff is a shard that a split made of another one.
type SplitOff struct {
	// Shard that it is, and From, which it was made of at Index of both journals.
	Shard, From, Index uint64
	// First hash of its grains.
	First uint64
}

// SplitsOff are the shards of the store that were made by splits, by their ids. What was to become one and is not is deleted:
// its making begins anew with the split. It must be called before any shard is opened.
func (s *Store) SplitsOff() (all []SplitOff, err error) {
	id := s.Identity()
	for shard := uint64(id.Shards) + 1; shard <= uint64(id.Shards+id.SplitOff); shard++ {
		at, err := s.loadApplied(shard)
		if err != nil {
			return nil, err
		}
		if at.index == 0 {
			continue
		}
		if at.lineage != shard {
			if err := s.Unmake(shard); err != nil {
				return nil, err
			}
			continue
		}
		d, err := s.loadDescent(shard)
		if err != nil {
			return nil, fmt.Errorf("shard %d: %w", shard, err)
		}
		if len(d.before) == 0 {
			return nil, fmt.Errorf("shard %d: %w: its parent shard is not recorded", shard, entry.ErrCorrupt)
		}
		from := d.before[len(d.before)-1]
		all = append(all, SplitOff{Shard: shard, From: from.lineage, Index: from.last, First: d.first})
	}
	return all, nil
}

// Unmake deletes what was made of a shard that did not come to be. It does nothing to one that did, or that has nothing yet: that may
// have voted.
func (s *Store) Unmake(shard uint64) error {
	at, err := s.loadApplied(shard)
	if err != nil || at.lineage == shard || at.index == 0 {
		return err
	}
	lower, upper := span(shard)
	if err := s.db.DeleteRange(lower, upper, pebble.Sync); err != nil {
		return fmt.Errorf("shard %d: %w", shard, err)
	}
	if err := s.excise(nil, lower, upper); err != nil {
		return fmt.Errorf("shard %d: cannot reclaim disk space: %w", shard, damage(err))
	}
	return nil
}
