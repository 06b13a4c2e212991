package ledger

import (
	"fmt"
	"strconv"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// NoteEvent is the note of an event of any kind whose id is a decimal number.
func NoteEvent(grain uint32, id uint64) Note { return Note{key: id, owner: grain} }

// Events checks the notes of [NoteEvent]. It verifies that each event is journaled once and in order, but knows nothing
// of payloads, states or sends. name maps a grain's number to its name, or to "" to skip the grain.
func Events(name func(uint32) string) Workload { return anyKind{name} }

// anyKind is a workload without partners, and its own empty recount.
type anyKind struct{ name func(uint32) string }

func (w anyKind) words() words { return words{name: w.name} }

func (anyKind) identify(r *granaryv1.HistoryRecord) (uint64, bool) {
	id, err := strconv.ParseUint(r.GetId(), 10, numberBits)
	return id, err == nil
}

func (anyKind) describe(n *Note) string                                    { return fmt.Sprintf("event %d", n.id()) }
func (w anyKind) newOwner() ownerRecount                                   { return w }
func (anyKind) newPartner(string) partnerRecount                           { return nil }
func (anyKind) numbers(r *Report, owners, _ int)                           { r.Grains = owners }
func (anyKind) read(*granaryv1.HistoryRecord) error                        { return nil }
func (w anyKind) state() unmarshaler                                       { return w }
func (anyKind) UnmarshalVT([]byte) error                                   { return nil }
func (anyKind) wrong() string                                              { return "" }
func (anyKind) altered(*Note) string                                       { return "" }
func (anyKind) fold(*granaryv1.HistoryRecord, *Note) (string, int64, bool) { return "", 0, false }
func (anyKind) settle()                                                    {}
