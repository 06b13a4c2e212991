package report

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/loadtest/driver"
)

// Threshold is a condition that fails a run, such as "p99>50ms".
type Threshold struct {
	// Metric is the name on the left of the operator.
	Metric string

	text, operator string
	index          int // in Result.metrics
	limit          float64
}

// Check is the outcome of a threshold.
type Check struct {
	Condition string `json:"condition"`
	// Value is nil if nothing was measured, which fails the check.
	Value  *float64 `json:"value"`
	Unit   Unit     `json:"unit"`
	Failed bool     `json:"failed"`
	// Unanswered counts the operations without an answer, if they alone fail a condition on latency.
	Unanswered uint64 `json:"unanswered,omitempty"`
}

var (
	condition = regexp.MustCompile(`^\s*([\w.]+)\s*([<>]=?)\s*(.*?)\s*$`)
	quantity  = regexp.MustCompile(`^(\d*\.?\d+)\s*(\S*)$`)
)

// ParseThreshold parses METRIC, one of < <= > >=, and a limit.
func ParseThreshold(text string) (Threshold, error) {
	parts := condition.FindStringSubmatch(text)
	if parts == nil {
		return Threshold{}, errors.New("want a metric, < or >, and a limit, quoted for the shell: 'p99>50ms'")
	}
	t := Threshold{Metric: strings.Replace(strings.ToLower(parts[1]), "p999", "p99.9", 1), operator: parts[2]}
	t.text = strings.TrimSpace(text)
	metrics := (&Result{Load: &driver.Report{}}).metrics()
	t.index = slices.IndexFunc(metrics, func(m metric) bool { return m.name == t.Metric })
	if t.index < 0 {
		return t, fmt.Errorf("unknown metric %q; want throughput, read.throughput, errors, unsent, degraded, "+
			"incomplete, rejections, or p50, p90, p99, p99.9, max or mean with an optional read. or ask. prefix", parts[1])
	}
	var suffix string
	err := strconv.ErrSyntax
	if limit := quantity.FindStringSubmatch(parts[3]); limit != nil {
		t.limit, err = strconv.ParseFloat(limit[1], 64)
		suffix = limit[2]
	}
	switch metrics[t.index].unit {
	case millis:
		d, err := time.ParseDuration(strings.ReplaceAll(parts[3], " ", ""))
		if err != nil || d < 0 {
			return t, fmt.Errorf("%s needs a duration with a unit, such as 50ms", t.Metric)
		}
		t.limit = float64(d) / float64(time.Millisecond)
	case perSecond:
		if err != nil || suffix != "" && suffix != "/s" {
			return t, fmt.Errorf("%s needs a number per second, such as 20000", t.Metric)
		}
	default:
		if err != nil || suffix != "" && (suffix != "%" || t.limit > 100) || suffix == "" && strings.Contains(parts[3], ".") {
			return t, fmt.Errorf("%s needs a count or a percentage, such as 0 or 0.1%%", t.Metric)
		}
		if suffix == "%" {
			t.index++ // the percentage follows the count
		}
	}
	return t, nil
}

// Check evaluates the threshold on a result.
func (t Threshold) Check(r *Result) Check {
	m := r.metrics()[t.index]
	if !m.measured {
		return Check{Condition: t.text, Unit: m.unit, Failed: true}
	}
	if m.unit == millis {
		least, unanswered := r.leastLatency(m)
		if unanswered > 0 {
			return Check{Condition: t.text, Value: &m.value, Unit: m.unit, Failed: true, Unanswered: unanswered}
		}
		m.value = least
	}
	failed := t.operator[0] == '>' && m.value > t.limit || t.operator[0] == '<' && m.value < t.limit ||
		len(t.operator) == 2 && m.value == t.limit
	return Check{Condition: t.text, Value: &m.value, Unit: m.unit, Failed: failed}
}

// Check evaluates thresholds, and records their outcomes.
func (r *Result) Check(thresholds []Threshold) {
	for _, t := range thresholds {
		r.Checks = append(r.Checks, t.Check(r))
	}
}

// Crossed describes the checks that failed.
func Crossed(checks []Check) (crossed []string) {
	for _, c := range checks {
		if c.Failed {
			crossed = append(crossed, c.Condition+" ("+c.Measured()+")")
		}
	}
	return crossed
}

// Measured describes the value that was checked.
func (c Check) Measured() string {
	if c.Value == nil {
		return "nothing measured"
	}
	if c.Unanswered > 0 {
		return number(float64(c.Unanswered)) + " got no answer; the others measured " + c.Unit.Format(*c.Value)
	}
	return "measured " + c.Unit.Format(*c.Value)
}
