// Package report holds the result of a load test. It checks a result against thresholds, compares two, and renders
// one as a self-contained HTML page.
package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/granary-dev/granary/loadtest/actorcalls"
	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/queue"
	"github.com/granary-dev/granary/loadtest/ratings"
)

// Result is the JSON output of a load test.
type Result struct {
	Load    *driver.Report        `json:"load"`
	Ledger  *ledger.Report        `json:"ledger"`
	Quality *ratings.Quality      `json:"quality,omitempty"`
	Asks    *driver.AskReport     `json:"asks,omitempty"`
	Recount *measurements.Recount `json:"recount,omitempty"`
	// Features is the ledger of an app.
	Features *appload.Report `json:"features,omitempty"`
	// Traffic is the work that the run gave an app.
	Traffic *appload.Traffic `json:"traffic,omitempty"`
	// Capacity is the outcome of a search. The rest then describes its best run, or else its last.
	Capacity *Capacity `json:"capacity,omitempty"`
	// Calls has the outcomes of calls to actors.
	Calls *actorcalls.Report `json:"calls,omitempty"`
	// Queue and Probe are the results of those workloads, whose Load has only the totals.
	Queue *queue.Report `json:"-"`
	Probe *crowd.Report `json:"-"`
	// Settings holds the workload's name and the flags that shape the load.
	Settings map[string]string `json:"settings,omitempty"`
	Cluster  *Cluster          `json:"cluster,omitempty"`
	Checks   []Check           `json:"checks,omitempty"`
	// Interrupted is true if the run stopped before its end.
	Interrupted bool `json:"interrupted,omitempty"`
	// Failure is the error that the command reported.
	Failure string `json:"failure,omitempty"`
}

// JSON returns the value to encode. The queue and the probe have formats of their own.
func (r *Result) JSON() any {
	switch {
	case r.Queue != nil:
		return r.Queue
	case r.Probe != nil:
		return r.Probe
	}
	return r
}

// Parse reads the JSON form of a result.
func Parse(text []byte) (*Result, error) {
	var r Result
	err := json.Unmarshal(text, &r)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return nil, fmt.Errorf("invalid JSON at byte %d: %w", syntax.Offset, err)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		return nil, fmt.Errorf("%s: unexpected %s", wrong.Field, wrong.Value)
	}
	if wrong, ok := errors.AsType[*time.ParseError](err); ok {
		return nil, fmt.Errorf("%q is not an RFC 3339 time", wrong.Value)
	}
	if err != nil || r.Load == nil || r.Load.Source == "" {
		return nil, errors.New("not a result of granary load run, or one of queue or probe")
	}
	return &r, nil
}

var english = message.NewPrinter(language.English)

// number formats a measurement with at least three significant digits.
func number(v float64) string {
	switch size := math.Abs(v); {
	case size >= 100 || v == math.Trunc(v):
		return english.Sprintf("%.0f", v)
	case size >= 1:
		return strconv.FormatFloat(v, 'f', 2-int(math.Log10(size)), 64)
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
