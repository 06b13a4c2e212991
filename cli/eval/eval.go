// Package eval measures fraud decisions and recommendations by replaying a data set through an empty node, using only
// the public API. An app is measured by a backtest instead. Evaluation is prequential: a row is predicted before it
// is learned from.
//
// A plan reads the data once to select the tested rows and compute the baselines. Running it reads the data again.
package eval

import (
	"iter"
	"time"
)

// Data is a data set in time order.
type Data[T any] struct {
	// Name appears in reports.
	Name string
	// Rows yields the same rows every time.
	Rows iter.Seq2[T, error]
}

// Period selects the tested rows. Earlier rows are only learned from, and later ones are ignored.
type Period struct {
	From time.Time `json:"testFrom,omitzero"`
	// Until is exclusive; zero means the end of the data.
	Until time.Time `json:"testUntil,omitzero"`
}

func (p Period) over(t time.Time) bool { return !p.Until.IsZero() && !t.Before(p.Until) }

// Progress receives the number of rows replayed so far.
type Progress func(done, total int)

// Replay is the part of a result that all evaluations share.
type Replay struct {
	// Verdict is the conclusion in plain sentences.
	Verdict  string `json:"verdict"`
	Data     string `json:"data"`
	Replayed int    `json:"replayed"`
	Tested   int    `json:"tested"`
	// Rejected counts the events that the node refused.
	Rejected       int    `json:"rejected"`
	FirstRejection string `json:"firstRejection,omitempty"`
}
