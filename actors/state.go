package actors

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Limits on encoded states, in bytes.
const (
	// tinyState is the size up to which measuring a state after every turn costs next to nothing.
	tinyState = 256
	// largeState is the size from which a state is reported, and measured at least every measureEvery turns.
	largeState      = 1 << 20
	measureEvery    = 16
	defaultMaxState = 64 << 20
	// maxSnapshot is the largest state that one Raft entry carries.
	maxSnapshot = 256 << 20
)

// Encoding a state costs more than most turns, so a shard checks turns from a token bucket of state bytes. Beyond a
// burst and checksPerSecond, it checks only one turn in checkEvery: the bytes alone would cover nearly all at moderate
// rates.
const (
	checkEvery, checkBurstTurns, checksPerSecond = 64, 256, 2

	checkBytesPerSecond = 256 << 10
	checkBurst          = 1 << 20
	// checkOverhead is the fixed cost of one check.
	checkOverhead = 256
)

// LargeState reports a grain whose encoded state has reached 1 MiB and the size that its kind expects, or has doubled
// since the last report.
type LargeState struct {
	Grain        grains.Ref
	Bytes, Limit int64
}

// sampler chooses the turns whose resulting state is validated and digested.
type sampler struct {
	credit   int64
	refilled int64 // journal time
	debt     int64 // turns that must pass before the burst is available again
	// first holds, per handler, the name hashes of the first grains it ran on since the last checkpoint.
	first  map[handlerID]*[changedAfter]uint64
	digest [8]byte
}

// picks reports whether a turn at a journal time is checked.
func (p *sampler) picks(a *activation, e *grains.EventType, now int64) bool {
	h := handlerID{a.kind.Name, e.Name, a.logic}
	first := p.first[h]
	if first == nil {
		first = new([changedAfter]uint64)
		p.first[h] = first
	}
	for i := 0; i < len(first) && first[i] != a.nameHash(); i++ {
		if first[i] == 0 {
			first[i] = a.nameHash()
			return true
		}
	}
	if elapsed := min(now-p.refilled, 60e6); elapsed >= 1e3 {
		p.credit, p.refilled = min(checkBurst, p.credit+elapsed*checkBytesPerSecond/1e6), now
		p.debt -= elapsed * checksPerSecond * checkEvery / 1e6
	}
	cost := a.encoded + a.added + checkOverhead
	p.debt = max(0, p.debt-1)
	if p.credit < cost || p.debt >= checkEvery*checkBurstTurns {
		return false
	}
	p.credit -= cost
	p.debt += checkEvery
	return true
}

// sizeIsCurrent reports whether a state far from the limit may go unmeasured after the present turn. Payloads only hint
// at its growth: most states keep little of them.
func (a *activation) sizeIsCurrent(limit int64) bool {
	medium := a.encoded > tinyState && a.encoded+a.added < min(largeState, limit/2)
	large := a.encoded >= largeState && a.encoded+a.added < limit/8 && a.seq%measureEvery != 0
	return (medium || large) && a.added < a.encoded/2 && !a.mayBeDue(a.since+1)
}

// checkState examines the state after the successful turn in s.rec and may add its digest to that record. An error
// fails the turn.
func (s *Shard) checkState(a *activation, e *grains.EventType, fx *Effects) error {
	rec, p, limit := &s.rec, &s.sampler, s.cfg.MaxStateBytes
	a.added += int64(len(rec.Payload))
	changed := s.changed(rec)
	only := a.kind.OneEvent && rec.Seq == 1
	measured := only || s.coversTurn(a, a.encoded)
	picked := changed || !measured && p.picks(a, e, rec.Time)
	if !picked && !measured && a.sizeIsCurrent(limit) {
		return nil
	}
	size := a.kind.StateSize(a.state)
	if size > limit && size > a.encoded { // a state that is already too large may still shrink
		return fmt.Errorf("the state of %v would grow to %d bytes, over the limit of %d: "+
			"keep less in the state or raise max_state_size", a.name, size, limit)
	}
	covered := s.coversTurn(a, size)
	picked = picked || measured && !covered // a covered turn is never replayed
	var data []byte
	if picked || covered {
		var err error
		data, err = s.encode(a.kind, a.state)
		if err != nil {
			return err
		}
	}
	s.covering, s.covered = data, covered
	if picked {
		binary.LittleEndian.PutUint64(p.digest[:], xxhash.Sum64(data))
		s.extend(entry.ExtensionStateDigest, p.digest[:])
		if changed {
			s.extend(entry.ExtensionChangedHandler, encodeWitnesses(s.audit.contradicted[handlerOf(rec)]))
		}
	}
	a.size(s, size)
	if size >= largeState && (!a.kind.OneEvent || rec.Seq > 1) { // a single event needs no snapshot
		s.reportLarge(a, fx)
	}
	return nil
}

// maxReported bounds the large grains that a shard remembers having reported.
const maxReported = 4096

func (s *Shard) reportLarge(a *activation, fx *Effects) {
	expected := min(a.kind.ExpectedStateBytes, s.cfg.MaxStateBytes/2)
	if a.encoded < expected || a.encoded < 2*s.reported[a.nameHash()] {
		return
	}
	if len(s.reported) >= maxReported {
		clear(s.reported)
	}
	s.reported[a.nameHash()] = a.encoded
	fx.LargeStates = append(fx.LargeStates, LargeState{a.name, a.encoded, s.cfg.MaxStateBytes})
}

// encode returns the wire form of a state, valid until the next call. It fails for a state that could not be decoded
// again, so that no such state is stored, shared or served.
func (s *Shard) encode(kind *grains.Definition, state proto.Message) ([]byte, error) {
	data, err := kind.AppendState(s.stateBuf[:0], state)
	if err == nil {
		err = kind.CheckState(data)
	}
	if err != nil {
		return nil, failf(LogicMissing, "the state cannot be stored: %w", err)
	}
	if cap(data) <= 2*largeState {
		s.stateBuf = data
	}
	return data, nil
}
