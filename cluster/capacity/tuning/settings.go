package tuning

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Bounds of the options, and so of everything that the controller chooses.
const (
	MinGoal             = time.Millisecond
	MaxGoal             = 10 * time.Second
	MaxCommitDelay      = 10 * time.Millisecond
	MinBatchSize        = 16 << 10
	MaxBatchSize        = 256 << 10
	MinBackgroundBudget = 8 << 20
)

// NoDelay pins the commit delay to zero in [Options].
const NoDelay time.Duration = -1

// Options set the goal and pin settings. The zero value turns tuning off.
type Options struct {
	// LatencyGoal is for the 99th percentile of commit latency. Without it, nothing is learned.
	LatencyGoal time.Duration
	// CommitDelay, BatchSize and BackgroundBudget are pinned unless they are 0, and clamped to their bounds.
	CommitDelay                 time.Duration
	BatchSize, BackgroundBudget int64
}

// Knob is one of the settings.
type Knob int

// The knobs.
const (
	CommitDelay      Knob = iota // nanoseconds
	BatchSize                    // bytes
	BackgroundBudget             // bytes per second; 0 for no ceiling
	knobs
)

// Settings has a value for each [Knob].
type Settings [knobs]int64

// defaults are the settings of a node without tuning.
var defaults = Settings{int64(600 * time.Microsecond), 64 << 10, 0}

func (k Knob) String() string {
	return [...]string{"commit delay", "batch size", "background budget"}[k]
}

// Format returns a value of the knob with its unit.
func (k Knob) Format(value int64) string {
	switch {
	case k == CommitDelay:
		return time.Duration(value).String()
	case k == BatchSize:
		return fmt.Sprintf("%.4g KiB", float64(value)/(1<<10))
	case value == 0:
		return "unlimited"
	}
	return fmt.Sprintf("%.0f MiB/s", float64(value)/(1<<20))
}

func (o Options) pins() Settings {
	return Settings{int64(o.CommitDelay), o.BatchSize, o.BackgroundBudget}
}

// ladders returns the values that each knob may take, in ascending order, and the initial ones. The steps are wide
// because small differences drown in noise.
func (o Options) ladders() (ladders [knobs][]int64, initial Settings) {
	// A replicated commit waits for the delay up to three times: twice on the leader and once on a follower.
	longest := max(int64(o.LatencyGoal/4), defaults[CommitDelay])
	ladders[CommitDelay] = slices.DeleteFunc([]int64{0, 200e3, 600e3, 2e6, 5e6, int64(MaxCommitDelay)},
		func(delay int64) bool { return delay > longest })
	ladders[BatchSize] = []int64{MinBatchSize, 64 << 10, MaxBatchSize}
	ladders[BackgroundBudget] = []int64{MinBackgroundBudget, 16 << 20, 32 << 20, 64 << 20, 128 << 20, 256 << 20, 0}
	initial = defaults
	lowest := Settings{0, MinBatchSize, MinBackgroundBudget}
	highest := Settings{int64(MaxCommitDelay), MaxBatchSize, math.MaxInt64}
	for k, pin := range o.pins() {
		if pin != 0 {
			initial[k] = min(max(pin, lowest[k]), highest[k])
			ladders[k] = []int64{initial[k]}
		}
	}
	return ladders, initial
}
