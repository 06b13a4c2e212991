package actors

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
)

// maxSuspended bounds the suspended grains that a shard lists. Further ones are replayed, and fail, at each use.
const maxSuspended = 64 << 10

// Suspension is a grain whose state this binary cannot restore although its journal is intact.
//
// Suspension is not journaled. It follows from the binary, so each leader finds it again, and it ends by itself when
// the right handlers are back.
type Suspension struct {
	// Grain as "kind/key".
	Grain  string
	Reason string
}

// kindFault reports whether an error from restoring a grain is due to its kind rather than to storage.
func kindFault(err error) bool { return err != nil && outcomeOf(err) == LogicMissing }

// Suspended returns the number of suspended grains that this leader has found.
func (s *Shard) Suspended() int { return len(s.cache.suspended) }

// suspend takes a grain out of service if its kind caused the error. It returns the error for callers.
func (c *grainCache) suspend(name grains.Ref, cause error) error {
	if !kindFault(cause) {
		return cause
	}
	if c.suspended[name] == nil && len(c.suspended) < maxSuspended {
		c.suspended[grains.Ref{Kind: name.Kind, Key: strings.Clone(name.Key)}] = cause
		c.unreported = append(c.unreported, Suspension{name.String(), cause.Error()})
		c.audit.blame(name, cause)
	}
	return failf(LogicMissing, "%v is suspended (see granary grain repair --help): %w", name, cause)
}

// discard drops the state of a resident grain. The activation stays, because it may have uncommitted records.
func (c *grainCache) discard(a *activation, cause error) error {
	a.state, a.fault = nil, c.suspend(a.name, cause)
	a.undo = nil
	c.resize(a, 0)
	return a.fault
}

// Suspensions returns the suspended grains whose names follow after, in order. An empty kind means all kinds.
func (s *Shard) Suspensions(kind, after string, limit int) (found []Suspension) {
	for name, cause := range s.cache.suspended {
		if grain := name.String(); (kind == "" || kind == name.Kind) && grain > after {
			found = append(found, Suspension{grain, excerpt(cause.Error())})
		}
	}
	slices.SortFunc(found, func(a, b Suspension) int { return strings.Compare(a.Grain, b.Grain) })
	return found[:min(len(found), limit)]
}

// excerpt bounds a reason, which may quote a handler's error.
func excerpt(reason string) string { return strings.ToValidUTF8(reason[:min(len(reason), 1024)], "?") }

// loadSuspects makes a new leader list suspended grains before a client meets them.
func (c *grainCache) loadSuspects() {
	suspects := c.audit.suspects
	c.audit.suspects = nil
	for _, name := range suspects {
		if kind, ok := c.cfg.Catalog.Kind(name.Kind); ok && !c.gave(name.Kind, []byte(name.Key)) {
			_, _ = c.activate(kind, name.Key) // the next caller gets the error
		}
	}
}
