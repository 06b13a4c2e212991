package split

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/persistence"
)

// maxLag is how many entries a copy may lack when the split is proposed. The shard pauses while they are copied.
const maxLag = 64

// State is the progress of a copy.
type State int

// States of a copy.
const (
	Lagging State = iota
	Ready
	// Overtaken means that the copy reached the split and its parent skipped it with a Raft snapshot.
	Overtaken
	// Closed means completed or discarded.
	Closed
)

// Copy is the data of a future shard. A background task advances it until the parent replica completes it.
type Copy struct {
	Parent, Child uint64

	store  *persistence.Store
	urgent atomic.Bool // the parent is blocked on the copy
	closed atomic.Bool
	mu     sync.Mutex // held during I/O
	clone  *persistence.Clone
}

// NewCopy returns an empty copy.
func NewCopy(store *persistence.Store, parent, child uint64) *Copy {
	return &Copy{Parent: parent, Child: child, store: store}
}

// Active reports whether a copy exists and still owns the child's keys.
func (c *Copy) Active() bool { return c != nil && !c.closed.Load() }

// Urgent reports whether the copy must no longer be throttled.
func (c *Copy) Urgent() bool { return c.urgent.Load() }

// Advance copies what the parent has applied. It calls proceed between chunks, which may block or cancel. After an
// error, the next call starts over.
func (c *Copy) Advance(applied func() uint64, proceed func() bool) (State, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.Active() {
		return Closed, nil
	}
	if c.clone == nil {
		if err := Reset(c.store, c.Child); err != nil {
			return Lagging, err
		}
	}
	switch err := c.follow(applied(), proceed); {
	case err != nil:
		c.clone = nil
		return Lagging, err
	case c.clone.Born():
		return Overtaken, nil
	case c.clone.Applied()+maxLag < applied():
		return Lagging, nil
	}
	return Ready, nil
}

func (c *Copy) follow(index uint64, proceed func() bool) (err error) {
	if c.clone == nil {
		if err := c.store.SplitOff(c.Child); err != nil {
			return err
		}
		if c.clone, err = c.store.Clone(c.Parent, c.Child, proceed); err != nil {
			return err
		}
	}
	return c.clone.Follow(index)
}

// Complete makes the copy a durable shard, given the index of the split entry. It also works on a discarded copy.
func (c *Copy) Complete(index uint64, proceed func() bool) error {
	c.urgent.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.close()
	if err := c.follow(index, proceed); err != nil {
		return err
	}
	if !c.clone.Born() {
		return fmt.Errorf("shard %d does not exist after index %d", c.Child, index)
	}
	return nil
}

// Discard deletes the copy unless it is closed.
func (c *Copy) Discard() error {
	c.urgent.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.Active() {
		return nil
	}
	defer c.close()
	return c.store.Unmake(c.Child)
}

func (c *Copy) close() {
	c.clone = nil
	c.closed.Store(true)
}

// Reset registers a shard id with the store and deletes any unfinished copy under it.
func Reset(store *persistence.Store, shard uint64) error {
	return errors.Join(store.SplitOff(shard), store.Unmake(shard))
}
