package config

import (
	"errors"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/tuning"
)

const (
	keyLatencyGoal      = "tuning.latency_goal"
	keyCommitDelay      = "tuning.commit_delay"
	keyBatchSize        = "tuning.batch_size"
	keyBackgroundBudget = "tuning.background_budget"
)

// latencyGoal is a period whose zero is written as "off".
type latencyGoal struct{ period }

func (v latencyGoal) String() string {
	if *v.to == 0 {
		return "off"
	}
	return v.period.String()
}

func (v latencyGoal) Set(text string) error {
	if strings.EqualFold(text, "off") {
		*v.to = 0
	} else if v.period.Set(text) != nil {
		return errors.New("want a duration such as 20ms, or off")
	}
	return nil
}

// commitDelay is a period that may be 0, which it stores as [tuning.NoDelay].
type commitDelay struct{ period }

func (v commitDelay) String() string { return max(*v.to, 0).String() }

func (v commitDelay) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil && d == 0 {
		*v.to = tuning.NoDelay
	} else if v.period.Set(text) != nil {
		return errors.New("want a duration such as 0s, 600us or 2ms")
	}
	return nil
}

func (e *Effective) checkTuning(wrong func(key, format string, args ...any)) {
	o := e.Tuning
	if d := o.LatencyGoal; d != 0 && (d < tuning.MinGoal || d > tuning.MaxGoal) {
		wrong(keyLatencyGoal, "%v: want %v to %v, or off", d, tuning.MinGoal, tuning.MaxGoal)
	}
	if o.CommitDelay > tuning.MaxCommitDelay {
		wrong(keyCommitDelay, "%v: want 0s to %v, or auto", o.CommitDelay, tuning.MaxCommitDelay)
	}
	if n := o.BatchSize; n != 0 && (n < tuning.MinBatchSize || n > tuning.MaxBatchSize) {
		wrong(keyBatchSize, "%v: want %dKiB to %dKiB, or auto", Size{&n}, tuning.MinBatchSize>>10, tuning.MaxBatchSize>>10)
	}
	if n := o.BackgroundBudget; n != 0 && n < tuning.MinBackgroundBudget {
		wrong(keyBackgroundBudget, "%v: want at least %dMiB, or auto", Size{&n}, tuning.MinBackgroundBudget>>20)
	}
}
