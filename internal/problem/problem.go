// Package problem collects the conditions on a node that need an operator, for status, metrics and alerts.
package problem

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
)

// maxTextBytes bounds a node's report to its peers.
const maxTextBytes = 400

// Conditions that degrade the cluster, because a restart is not safe while they last.
const (
	CertificateExpired  = "certificate_expired"
	CertificateUnusable = "certificate_unusable"
)

// KeyOverloaded is the condition for a key whose calls are refused.
const KeyOverloaded = "key_overloaded"

// Problem is shown to every caller with the monitor role, so it must not quote payloads or credentials.
type Problem struct {
	// Condition is a fixed name in snake case, such as "view_failing". It is part of the API.
	Condition string
	// Subject names what is affected, such as a view. It may be empty. It becomes a metric label.
	Subject string
	// Message is a sentence that names the subject. Remedy says what the operator can do.
	Message, Remedy string
}

type key struct{ condition, subject string }

// Board holds the current problems. It is safe for concurrent use, and a nil Board ignores all calls.
type Board struct {
	mu       sync.Mutex
	problems map[key]Problem
}

// Set adds a problem or replaces the one with the same condition and subject. The caller must clear it when it ends
// or when its work moves to another node.
func (b *Board) Set(p Problem) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.problems == nil {
		b.problems = map[key]Problem{}
	}
	p.Subject, p.Message, p.Remedy = text(p.Subject), text(p.Message), text(p.Remedy)
	b.problems[key{p.Condition, p.Subject}] = p
}

// text keeps both ends of a long message, because an error's cause comes last.
func text(s string) string {
	if len(s) > maxTextBytes {
		s = s[:maxTextBytes/2] + "…" + s[len(s)-maxTextBytes/2:]
	}
	return strings.ToValidUTF8(s, "?")
}

// Clear removes a problem, if it exists.
func (b *Board) Clear(condition, subject string) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.problems, key{condition, text(subject)})
}

// List returns the problems ordered by condition and subject.
func (b *Board) List() []Problem {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.problems), func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Condition, b.Condition), cmp.Compare(a.Subject, b.Subject))
	})
}
