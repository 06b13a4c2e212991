package metrics

import (
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/problem"
)

// maxReported is how many problems of one condition a node reports to its peers. The metric has all of them.
const maxReported = 5

var problemDesc = prometheus.NewDesc("granary_problem", "1 for each condition on this node that needs an operator.",
	[]string{"condition", "subject"}, nil)

// Problems returns the node's problem board.
func (m *Meter) Problems() *problem.Board { return &m.engine.Problems }

func (m *Meter) collectProblems(ch chan<- prometheus.Metric) {
	for _, p := range m.Problems().List() {
		ch <- prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, p.Condition, p.Subject)
	}
}

// summarize replaces the problems of a condition beyond maxReported by their number. They must be sorted.
func summarize(all []problem.Problem) *overview.Problems {
	if len(all) == 0 {
		return nil
	}
	var listed overview.Problems
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].Condition == all[0].Condition {
			n++
		}
		for _, p := range all[:min(n, maxReported)] {
			listed = append(listed, overview.Problem(p))
		}
		if n > maxReported {
			listed = append(listed, overview.Problem{Condition: all[0].Condition,
				Message: fmt.Sprintf("%s: %d more", strings.ReplaceAll(all[0].Condition, "_", " "), n-maxReported),
				Remedy:  "the metric granary_problem lists all of them"})
		}
		all = all[n:]
	}
	return &listed
}
