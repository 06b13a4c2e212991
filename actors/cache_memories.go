package actors

import (
	"time"

	"github.com/granary-dev/granary/grains"
)

// memories holds [grains.Served.Memory] in two generations, so that the memory of idle grains is freed.
type memories struct {
	current, previous map[grains.Ref]any
	started           int64 // journal time at which current began
}

func (m *memories) age(now int64) {
	if now-m.started >= grains.ServedMemory.Microseconds() {
		m.current, m.previous, m.started = nil, m.current, now
	}
}

func (m *memories) get(a *activation) any {
	if memory, ok := m.current[a.name]; ok {
		return memory
	}
	return m.previous[a.name]
}

func (m *memories) put(a *activation, memory any) {
	if m.current == nil {
		m.current = map[grains.Ref]any{}
	}
	m.current[a.name] = memory
}

func (m *memories) forget(name grains.Ref) {
	delete(m.current, name)
	delete(m.previous, name)
}

func (c *grainCache) servedOf(a *activation) grains.Served {
	return grains.Served{Seq: a.seq, Time: time.UnixMicro(a.time), Now: time.UnixMicro(c.journal.time),
		Memory: c.memories.get(a)}
}
