package node_test

import (
	"math/rand/v2"
	"strconv"

	"github.com/granary-dev/granary/actors"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// probeEvents makes events with random padding for 10,000 probes.
type probeEvents struct {
	random *rand.Rand
	events []actors.Event
}

func newProbeEvents(padding int) *probeEvents {
	kind, _ := builtin.Kind("probe")
	typ, _ := kind.Event("Measured")
	source := rand.NewChaCha8([32]byte{})
	m := &probeEvents{random: rand.New(source)}
	for i := range 10000 {
		msg := &probev1.Measured{Amount: 1, Padding: make([]byte, padding)}
		_, _ = source.Read(msg.Padding)
		payload, _ := typ.Append(nil, msg)
		m.events = append(m.events, actors.Event{Kind: kind, Key: strconv.Itoa(i), Type: typ, Message: msg, Payload: payload})
	}
	return m
}

func (m *probeEvents) next() actors.Event { return m.events[m.random.IntN(len(m.events))] }
