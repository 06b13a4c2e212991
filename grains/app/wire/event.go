package wire

import "github.com/granary-dev/granary/internal/pbwire"

// Event is an encoded granary.entity.v1.Event.
type Event []byte

// HoldsEvent reports whether an owner's records with a message hold an [Event].
func HoldsEvent(message string) bool { return message == EventMessage || message == RecheckMessage }

// EventOf takes the payload of a record for which [HoldsEvent] is true.
func EventOf(message string, payload []byte) Event {
	if message == RecheckMessage {
		return pbwire.Bytes(payload, RecheckEvent)
	}
	return payload
}

// Type returns the name of its type. A mark has that of the event that it marks.
func (e Event) Type() []byte { return pbwire.Bytes(e, EventType) }

// JSON returns its object.
func (e Event) JSON() []byte { return pbwire.Bytes(e, EventJSON) }

// IsMark reports whether it only says something about an earlier event.
func (e Event) IsMark() bool { return pbwire.Bytes(e, EventMark) != nil }

// Is reports whether it is an event of a type, and not a mark of one.
func (e Event) Is(eventType string) bool { return string(e.Type()) == eventType && !e.IsMark() }

// IsHistory reports whether it was sent as history.
func (e Event) IsHistory() bool { return pbwire.Bool(e, EventHistory) }

// Ranking returns its encoded list, or nil.
func (e Event) Ranking() []byte { return pbwire.Bytes(pbwire.Bytes(e, EventRanked), rankedRanking) }
