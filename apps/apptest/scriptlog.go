package apptest

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/excerpt"
)

// Limits of the scripts in one test.
const (
	maxPrintedLines, maxPrintedBytes = 1000, 1000
	// maxWakeups ends a test that runs a frequent timer for years.
	maxWakeups = 100_000
)

// Printed is the output of one print in a script.
type Printed struct {
	// Line is that of the step during which the script ran.
	Line  int    `json:"line"`
	Actor string `json:"actor"`
	Text  string `json:"text"`
}

// scriptLog collects what scripts do besides answering the calls of a test.
type scriptLog struct {
	// step is the one that is running.
	step      *spec.Step
	printed   []Printed
	unprinted int
	// deadLetter is the first failure for which nobody has waited.
	deadLetter error
	wakeups    int
}

func (l *scriptLog) print(name, text string) {
	if len(l.printed) == maxPrintedLines {
		l.unprinted++
		return
	}
	l.printed = append(l.printed, Printed{l.step.Line, name, strings.Clone(excerpt.Message(text, maxPrintedBytes))})
}

func (l *scriptLog) observe(r *entry.Record) {
	switch {
	case r.Kind != app.ActorKind:
	case r.Type == entry.Timer:
		l.wakeups++
	case r.Type == entry.DeadLetter && l.deadLetter == nil:
		_, name, key := actorkind.SplitKey(string(r.Key))
		l.deadLetter = fmt.Errorf("dead letter of %s/%s: %s", name, key, r.Reason)
	}
}

// check returns why the clock must stop, or nil.
func (l *scriptLog) check() error {
	if l.wakeups > maxWakeups {
		return fmt.Errorf("the actors' timers have fired more than %d times; advance the clock less far", maxWakeups)
	}
	return l.deadLetter
}
