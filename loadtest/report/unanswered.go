package report

import (
	"slices"
	"strconv"
	"strings"
)

// noAnswer has the failures that say that the cluster did not serve an operation, rather than that it is invalid.
var noAnswer = []string{"Unavailable", "DeadlineExceeded", "ResourceExhausted", "Aborted", "Canceled", "unsent"}

// leastLatency returns a lower bound for a latency metric if unanswered operations rank as the slowest. If the metric
// falls among those, it has no value, and their number is returned instead.
func (r *Result) leastLatency(m metric) (least float64, unanswered uint64) {
	answered, curve := r.Load.Acknowledged, r.Load.Percentiles
	unanswered = r.Load.Unknown + r.Load.Unsent + countUnanswered(r.Load.Refusals)
	statistic := m.name
	if rest, ok := strings.CutPrefix(m.name, "read."); ok {
		reads := r.Load.Reads
		statistic, answered, unanswered, curve = rest, reads.Answered, countUnanswered(reads.Failed), reads.Percentiles
	}
	if rest, ok := strings.CutPrefix(m.name, "ask."); ok {
		statistic, answered, unanswered, curve = rest, r.Asks.Answered, r.Asks.Asked-r.Asks.Answered, nil
	}
	if unanswered == 0 {
		return m.value, 0
	}
	percentile, err := strconv.ParseFloat(strings.TrimPrefix(statistic, "p"), 64)
	if err != nil { // max and mean depend on every operation
		return 0, unanswered
	}
	amongAnswered := percentile * float64(answered+unanswered) / float64(answered)
	if amongAnswered > 100 {
		return 0, unanswered
	}
	least = m.value
	for _, point := range curve {
		if point.Percentile <= amongAnswered {
			least = max(least, point.Millis)
		}
	}
	return least, 0
}

// countUnanswered takes counts by "CODE REASON".
func countUnanswered(failures map[string]uint64) (sum uint64) {
	for failure, n := range failures {
		code, _, _ := strings.Cut(failure, " ")
		if slices.Contains(noAnswer, code) {
			sum += n
		}
	}
	return sum
}
