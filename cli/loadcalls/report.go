package loadcalls

import (
	"maps"
	"slices"
	"sync"

	"github.com/granary-dev/granary/internal/excerpt"
)

// A reason may contain a call's arguments, so the reasons of a method are bounded.
const (
	maxReasons     = 10
	maxReasonBytes = 300
	otherReasons   = "other reasons"
)

// Counts has each call once, including those of the warm-up.
type Counts struct {
	Succeeded uint64 `json:"succeeded"`
	// Rejected counts the calls that ended in the script's reject.
	Rejected uint64 `json:"rejected"`
	// Errors counts the failures of the script, the calls that a node refused, and those without a result.
	Errors uint64 `json:"errors"`
}

// Report has the outcomes of a run's calls.
type Report struct {
	Counts
	// Retries counts the attempts after a call's first, except for those of the connection's own retry policy.
	Retries uint64 `json:"retries"`
	// Methods is ordered by name.
	Methods []*Method `json:"methods"`
}

// Method has the outcomes of one method's calls.
type Method struct {
	// Name is ACTOR.METHOD.
	Name string `json:"name"`
	Counts
	RejectionReasons Reasons `json:"rejection_reasons,omitempty"`
	ErrorReasons     Reasons `json:"error_reasons,omitempty"`
}

// Reasons counts calls by their reason.
type Reasons map[string]uint64

func (r Reasons) add(reason string) {
	reason = excerpt.Message(reason, maxReasonBytes)
	if r[reason] == 0 && len(r) >= maxReasons {
		reason = otherReasons
	}
	r[reason]++
}

type fate int

const (
	succeeded fate = iota
	rejected
	failed
)

// outcome is how a call ended.
type outcome struct {
	fate    fate
	reason  string
	retries uint64
}

// tally is safe for concurrent use.
type tally struct {
	mu      sync.Mutex
	retries uint64
	methods map[string]*Method
}

func (t *tally) add(call Call, o outcome) {
	name := call.Actor + "." + call.Method
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.methods[name]
	if m == nil {
		m = &Method{Name: name, RejectionReasons: Reasons{}, ErrorReasons: Reasons{}}
		t.methods[name] = m
	}
	t.retries += o.retries
	switch o.fate {
	case succeeded:
		m.Succeeded++
	case rejected:
		m.Rejected++
		m.RejectionReasons.add(o.reason)
	case failed:
		m.Errors++
		m.ErrorReasons.add(o.reason)
	}
}

func (t *tally) report() *Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := &Report{Retries: t.retries, Methods: []*Method{}}
	for _, name := range slices.Sorted(maps.Keys(t.methods)) {
		m := t.methods[name]
		r.Methods = append(r.Methods, m)
		r.Succeeded += m.Succeeded
		r.Rejected += m.Rejected
		r.Errors += m.Errors
	}
	return r
}
