package multiraft

import (
	"sync"

	"github.com/granary-dev/granary/actors"
)

const (
	// MaxBacklog is how many bytes may wait for one replica before delivery pauses. Up to 2 MiB more may follow.
	MaxBacklog = 4 << 20
	// maxTotalBacklog is the limit for all replicas together. Each may use minBacklog regardless.
	maxTotalBacklog = 64 << 20
	minBacklog      = 64 << 10
	// Overhead estimates the memory of an entry or a message without its data.
	Overhead = 64
)

// Backlog bounds the committed entries that are delivered and not yet applied. The rest stays on disk. It is safe
// for concurrent use.
type Backlog struct {
	mu     sync.Mutex
	bytes  map[uint64]int64
	paused map[uint64]bool
	total  int64
	pauses uint64
}

// add reports whether delivery must pause.
func (b *Backlog) add(shard uint64, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bytes == nil {
		b.bytes, b.paused = map[uint64]int64{}, map[uint64]bool{}
	}
	b.bytes[shard] += n
	b.total += n
	if !b.paused[shard] && !b.within(shard, MaxBacklog, maxTotalBacklog) {
		b.paused[shard] = true
		b.pauses++
	}
	return b.paused[shard]
}

// Release records applied entries and reports whether the scheduler needs a [Resume].
func (b *Backlog) Release(shard uint64, c *actors.Committed) bool {
	n := Size(c)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes[shard] -= n
	b.total -= n
	return b.resumable(shard)
}

func (b *Backlog) resume(shard uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	ok := b.resumable(shard)
	if ok {
		delete(b.paused, shard)
	}
	return ok
}

func (b *Backlog) resumable(shard uint64) bool {
	return b.paused[shard] && b.within(shard, MaxBacklog/2, maxTotalBacklog*3/4)
}

func (b *Backlog) within(shard uint64, limit, totalLimit int64) bool {
	n := b.bytes[shard]
	return n <= limit && (n <= minBacklog || b.total <= totalLimit)
}

// Stats returns the bytes waiting and how often delivery has paused.
func (b *Backlog) Stats() (waiting int64, pauses uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.total, b.pauses
}

// Size is what committed entries add to the backlog.
func Size(c *actors.Committed) (n int64) {
	for _, e := range c.Entries {
		n += Overhead + int64(len(e.GetData()))
	}
	return n
}
