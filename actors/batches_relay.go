package actors

// relayedHops returns the hops that an event has already made. Granary's own kinds relay stream messages to grains, and
// a cycle through them must reach the hop limit like a cycle of sends.
func relayedHops(e *Event) uint64 {
	if !e.Kind.Reserved() {
		return 0
	}
	if relayed, ok := e.Message.(interface{ GetRelayedHops() uint64 }); ok {
		return relayed.GetRelayedHops()
	}
	return 0
}
