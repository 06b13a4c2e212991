package actorcalls

import (
	"cmp"
	"slices"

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
	// DeadLetters is the prefix of the actors' grains if they have dead letters, which are failures that no caller sees.
	DeadLetters string `json:"-"`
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

// method returns the outcomes of a call's method, which it adds if they are new.
func (r *Report) method(call Call) *Method {
	name := call.Actor + "." + call.Method
	i, found := slices.BinarySearchFunc(r.Methods, name, func(m *Method, s string) int { return cmp.Compare(m.Name, s) })
	if !found {
		r.Methods = slices.Insert(r.Methods, i, &Method{Name: name, RejectionReasons: Reasons{}, ErrorReasons: Reasons{}})
	}
	return r.Methods[i]
}

// Report returns the outcomes after a run.
func (f *Feed) Report() *Report { return &f.report }
