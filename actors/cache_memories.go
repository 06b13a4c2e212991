package actors

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
)

// memory is a grain's [grains.Served.Memory], with the journal time of its last call.
type memory struct {
	value  any
	served int64
}

// A spendable memory can tell that it has no more use. Most then need not outlast their activation.
type spendable interface {
	Spent(c *grains.Served, state proto.Message) bool
}

// memories has those of the grains that are not resident, in two generations, so that idle ones are freed.
type memories struct {
	current, previous map[grains.Ref]memory
	started           int64 // journal time at which current began
}

func (m *memories) age(now int64) {
	if now-m.started >= grains.ServedMemory.Microseconds() {
		m.current, m.previous, m.started = nil, m.current, now
	}
}

// take removes the memory of a grain that becomes resident.
func (m *memories) take(name grains.Ref) memory {
	for _, generation := range [...]map[grains.Ref]memory{m.current, m.previous} {
		if found, ok := generation[name]; ok {
			delete(generation, name)
			return found
		}
	}
	return memory{}
}

// keepMemory precedes the passivation of a grain.
func (c *grainCache) keepMemory(a *activation) {
	if c.memoryOf(a) == nil {
		return
	}
	served := c.servedOf(a)
	if s, ok := served.Memory.(spendable); ok && a.state != nil && s.Spent(&served, a.state) {
		return
	}
	if c.memories.current == nil {
		c.memories.current = map[grains.Ref]memory{}
	}
	c.memories.current[a.name] = a.memory
}

func (c *grainCache) memoryOf(a *activation) any {
	if c.journal.time-a.memory.served > grains.ServedMemory.Microseconds() {
		a.memory.value = nil
	}
	return a.memory.value
}

func (c *grainCache) servedOf(a *activation) grains.Served {
	return grains.Served{Seq: a.seq, Time: time.UnixMicro(a.time), Now: time.UnixMicro(c.journal.time),
		Memory: c.memoryOf(a)}
}

// noteCall follows a call that took [grainCache.servedOf].
func (c *grainCache) noteCall(a *activation, served *grains.Served) {
	a.memory = memory{served.Memory, c.journal.time}
}
