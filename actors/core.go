package actors

import (
	"errors"
	"slices"

	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// errGave is what is said of a grain that is not here any more.
const errGave = "the shard was split and the grain now belongs to another shard"

// core is the state that all parts of a shard share: its configuration, its index, its role and its clock. Each part
// embeds a pointer to it. Only [Shard] changes the role.
type core struct {
	cfg      Config
	index    *persistence.Index
	idWindow int64 // the longest of all kinds, µs

	term    uint64 // in which this replica was elected; 0: it follows
	round   uint64 // of that term
	ledTerm uint64 // the last term in which this replica took events
	leading bool

	journal journalClock
	time    int64 // journal time of the last record, committed or not

	gives *entry.Division // a split that is proposed; nil: none is
	// hasDeleted is false if no name was ever reused in this shard.
	hasDeleted bool

	// keyBuf is scratch space for a key. During the turn of a client's event it holds the id of the record.
	keyBuf []byte

	// Stats are the counters of the shard.
	Stats Stats
	// Heat finds the grains that run most turns here.
	Heat heat.Sketch
}

func (c *core) contended() bool { return c.cfg.Pacer != nil && c.cfg.Pacer.Contended() }

func (c *core) belowFloor(index uint64) bool { return index <= c.index.Floor().Index }

func archived(err error) bool { return errors.Is(err, persistence.ErrBelowFloor) }

// Applied is the index of the last entry that was applied.
func (c *core) Applied() uint64 {
	index, _ := c.index.Applied()
	return index
}

// gave tells whether a grain is another shard's by now, or by what is under way.
func (c *core) gave(kind string, key []byte) bool {
	if c.gives == nil && !c.index.Splits.Divided() {
		return false
	}
	c.keyBuf = persistence.AppendGrain(c.keyBuf[:0], "", kind, key)
	return !c.index.Splits.Owns(c.keyBuf) || c.gives != nil && persistence.GrainHash("", kind, key) >= c.gives.Middle
}

// gaveAny tells whether a batch has an event for a grain that is another shard's.
func (c *core) gaveAny(b *Batch) bool {
	return (c.gives != nil || c.index.Splits.Divided()) &&
		slices.ContainsFunc(b.Events, func(e Event) bool { return c.gave(e.Kind.Name, []byte(e.Key)) })
}

// gaveRead tells whether a read asks for such a grain.
func (c *core) gaveRead(r *Read) bool {
	switch {
	case r.Get != nil:
		return c.gave(r.Get.Kind.Name, []byte(r.Get.Key))
	case r.History != nil:
		return c.gave(r.History.Kind.Name, []byte(r.History.Key))
	case r.DeadLetter != nil:
		return c.gave(r.DeadLetter.Kind, []byte(r.DeadLetter.Key))
	}
	return false
}

// gaveSome tells whether a source has sends behind a mark for grains that are another shard's: it is to look again whose they
// are, and go on from there.
func (c *core) gaveSome(in *Inbound, mark persistence.Mark) bool {
	return (c.gives != nil || c.index.Splits.Divided()) &&
		slices.ContainsFunc(in.Sends, func(m Sent) bool { return mark.Less(m.Mark) && c.gave(m.Kind, m.Key) })
}
