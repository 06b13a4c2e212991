package placement

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Limits of the machine.
const (
	maxCommand  = 64 << 10  // bytes of one command
	maxVersions = 1 << 20   // bytes of a command with versions, which include the fields of users' kinds
	maxEntry    = 256 << 10 // bytes of commands in one entry, about
	maxWaiting  = 16 << 10  // commands
)

// Effects are what a step wants done, in the order of each list. The caller empties them.
type Effects struct {
	// Proposals for the meta group.
	Proposals []actors.Proposal
	// Commands that have come to their end: their Done is to be called.
	Commands []*Command
	// Leading tells that the replica began to lead in this step.
	Leading bool
	// Changed tells that there is a new table.
	Changed bool
}

// Reset empties the effects and keeps their memory.
func (fx *Effects) Reset() {
	clear(fx.Proposals)
	clear(fx.Commands)
	*fx = Effects{Proposals: fx.Proposals[:0], Commands: fx.Commands[:0]}
}

// Machine is one replica of the meta group: a pure machine like actors.Shard, and driven in the same way.
type Machine struct {
	state       *State
	term, round uint64 // of its leadership; 0: it follows
	leading     bool
	next        uint64 // index of the next proposal
	flights     []flight
	open        []*Command // not proposed yet
}

// flight is an entry that was proposed.
type flight struct {
	index    uint64
	kind     raftpb.EntryType
	data     []byte
	commands []*Command
}

// NewMachine returns the machine behind a state, following. It owns the state from then on.
func NewMachine(s *State) *Machine { return &Machine{state: s} }

// State behind the last entry applied. It changes with the next step.
func (m *Machine) State() *State { return m.state }

// Table as of the last entry applied.
func (m *Machine) Table() *Table { return m.state.table }

// Leading tells whether the machine takes commands.
func (m *Machine) Leading() bool { return m.leading }

// Quiet tells whether no command and no entry is under way.
func (m *Machine) Quiet() bool { return len(m.open) == 0 && len(m.flights) == 0 }

// Step takes one input at a time (Unix microseconds) and appends what it wants done to fx. Inputs are *Command,
// actors.Reconfigure, *actors.Committed, actors.Lead, actors.Lost and actors.Tick. An error ends the replica: ErrCorrupt
// or ErrTooNew is at the root of those that an operator can do something about.
func (m *Machine) Step(now int64, input any, fx *Effects) error {
	switch in := input.(type) {
	case *Command:
		m.command(in, fx)
	case actors.Reconfigure:
		if m.leading && !m.changing() && (in.For == nil || m.state.conf.Equivalent(in.For) == nil) {
			f := flight{index: m.next, kind: raftpb.EntryConfChangeV2, data: in.Change}
			m.flights = append(m.flights, f)
			m.next++
			fx.Proposals = append(fx.Proposals, actors.Proposal{Term: m.term, Round: m.round, Index: f.index, Conf: f.data})
		}
	case *actors.Committed:
		for _, e := range in.Entries {
			if err := m.apply(e, in.Confs[e.GetIndex()], fx); err != nil {
				return err
			}
		}
	case actors.Lead:
		m.lose(fx)
		m.term, m.round = in.Term, in.Round
	case actors.Lost:
		m.lose(fx)
	case actors.Tick:
	default:
		return fmt.Errorf("meta group: unknown input %T", input)
	}
	return m.propose(now, fx)
}

// changing tells whether a change of the configuration is under way.
func (m *Machine) changing() bool {
	return slices.ContainsFunc(m.flights, func(f flight) bool { return f.kind != raftpb.EntryNormal })
}

func (m *Machine) command(c *Command, fx *Effects) {
	c.Result, c.Err = nil, nil
	size, limit := c.Request.SizeVT(), maxCommand
	if c.Request.GetSetVersions() != nil || c.Request.GetBirth().GetVersions() != nil {
		limit = maxVersions
	}
	switch {
	case !m.leading:
		c.Err = ErrNotLeading
	case len(c.Request.Id) != idBytes:
		c.Err = fmt.Errorf("%w: its id has %d bytes instead of %d", ErrInvalid, len(c.Request.Id), idBytes)
	case size > limit:
		c.Err = fmt.Errorf("%w: %d bytes exceed the limit of %d", ErrInvalid, size, limit)
	case len(m.open) >= maxWaiting:
		c.Err = ErrOverloaded
	default:
		// a command that replicas would stop at must not get into the journal
		if err := allKnown(c.Request.ProtoReflect()); err != nil {
			c.Err = fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	if c.Err != nil {
		fx.Commands = append(fx.Commands, c)
		return
	}
	m.open = append(m.open, c)
}

// propose makes an entry of the commands that wait, as soon as none is under way: so few entries hold many.
func (m *Machine) propose(now int64, fx *Effects) error {
	if !m.leading || len(m.open) == 0 {
		return nil
	}
	for _, f := range m.flights {
		if f.kind == raftpb.EntryNormal {
			return nil
		}
	}
	e := &Entry{Term: m.term, Index: m.next, Time: max(now, m.state.time)}
	size := 0
	for _, c := range m.open {
		if n := c.Request.SizeVT(); size == 0 || size+n <= maxEntry {
			size += n
			e.Commands = append(e.Commands, c.Request)
			continue
		}
		break
	}
	data, err := AppendEntry(nil, e)
	if err != nil {
		return err
	}
	n := len(e.Commands)
	m.flights = append(m.flights, flight{index: m.next, kind: raftpb.EntryNormal, data: data, commands: m.open[:n:n]})
	m.open = m.open[n:]
	fx.Proposals = append(fx.Proposals, actors.Proposal{Term: m.term, Round: m.round, Index: m.next, Data: data})
	m.next++
	return nil
}

// lose answers all who wait: leadership is lost.
func (m *Machine) lose(fx *Effects) {
	for _, f := range m.flights {
		for _, c := range f.commands {
			c.Err = ErrUnknown
			fx.Commands = append(fx.Commands, c)
		}
	}
	for _, c := range m.open {
		c.Err = ErrNotLeading
		fx.Commands = append(fx.Commands, c)
	}
	m.flights, m.open = nil, nil
	m.term, m.leading = 0, false
}

// Abandon answers all who wait, after a step failed. The machine must not be used again.
func (m *Machine) Abandon(fx *Effects) { m.lose(fx) }

// startOver is for a leader that finds an entry in the log that it did not make: nothing of what it proposed can be relied
// on. The proposal fits nowhere, and so makes the group begin a new round.
func (m *Machine) startOver(fx *Effects) {
	again := actors.Proposal{Term: m.term, Round: m.round}
	m.lose(fx)
	fx.Proposals = append(fx.Proposals, again)
}

// apply takes the next committed entry in.
func (m *Machine) apply(e *raftpb.Entry, conf *raftpb.ConfState, fx *Effects) error {
	s := m.state
	if e.GetIndex() != s.index+1 {
		return fmt.Errorf("meta group: entry %d cannot be applied after %d", e.GetIndex(), s.index)
	}
	before := s.table
	var results []*metav1.Result
	switch e.GetType() {
	case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
		if conf == nil {
			return fmt.Errorf("meta group: entry %d is a configuration change, "+
				"but the resulting configuration is missing", e.GetIndex())
		}
		s.conf = proto.CloneOf(conf) // whoever else has it may encode it, which writes to it
	case raftpb.EntryNormal:
		if len(e.GetData()) == 0 {
			break
		}
		d, err := DecodeEntry(e.GetData())
		if err != nil {
			return fmt.Errorf("meta group index %d: %w", e.GetIndex(), err)
		}
		if d.Term != e.GetTerm() || d.Index != e.GetIndex() {
			break // fenced: it was made for another place
		}
		s.time = max(s.time, d.Time)
		for _, c := range d.Commands {
			results = append(results, s.apply(s.time, c))
		}
	default:
		return fmt.Errorf("meta group index %d: Raft entry type %v: %w", e.GetIndex(), e.GetType(), ErrTooNew)
	}
	s.index, s.term = e.GetIndex(), e.GetTerm()
	fx.Changed = fx.Changed || s.table != before
	switch {
	case m.leading:
		m.land(e, results, fx)
	case m.term != 0 && e.GetTerm() == m.term && e.GetType() == raftpb.EntryNormal && len(e.GetData()) == 0:
		// everything that could be committed before is applied
		m.leading, m.next = true, s.index+1
		fx.Leading = true
	}
	return nil
}

// became tells whether an entry is what the flight became. Raft makes an empty entry of a change that it does not allow.
func (f *flight) became(e *raftpb.Entry) bool {
	if f.kind == raftpb.EntryNormal {
		return e.GetType() == raftpb.EntryNormal && bytes.Equal(f.data, e.GetData())
	}
	return e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0
}

// land matches an entry with what this leader proposed.
func (m *Machine) land(e *raftpb.Entry, results []*metav1.Result, fx *Effects) {
	if len(m.flights) == 0 {
		m.startOver(fx)
		return
	}
	f := m.flights[0]
	if f.index != e.GetIndex() || e.GetTerm() != m.term || !f.became(e) {
		m.startOver(fx)
		return
	}
	m.flights = m.flights[1:]
	for i, c := range f.commands {
		c.Result = results[i]
		fx.Commands = append(fx.Commands, c)
	}
}
