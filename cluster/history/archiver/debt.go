package archiver

import (
	"math"
	"time"

	"github.com/granary-dev/granary/cluster/replication/replica"
)

// minDebtUnit keeps small segments, which fill faster than the sealer polls, from counting as debt.
const minDebtUnit = 64 << 20

// Debt measures how far sealing has fallen behind ingest. A backlog from an outage, an upgrade or an earlier leader is
// not debt, because repaying it would throttle ingest for hours. Only its growth is. The zero value is ready.
type Debt struct {
	baselines map[uint64]uint64 // by shard: the least unsealed bytes since sealing works here
}

// Sample returns the debt, in segments, of the worst shard that the node leads. It is 0 while sealing cannot run.
func (d *Debt) Sample(a *Archiver) float64 {
	var led []replica.History
	for _, h := range a.histories() {
		if h.Leading {
			led = append(led, h)
		}
	}
	if !a.cfg.Enabled() || a.cfg.Store.Full() || a.sealingFails(led) {
		led = nil
	}
	return d.update(led, uint64(a.cfg.SealBytes))
}

func (d *Debt) update(led []replica.History, sealBytes uint64) float64 {
	baselines, worst := make(map[uint64]uint64, len(led)), uint64(0)
	normal := sealBytes + sealBytes/4 + uint64(maxDelay(int64(sealBytes)))
	for _, h := range led {
		baseline := h.UnsealedBytes
		if last, ok := d.baselines[h.Shard]; ok {
			baseline = min(baseline, last)
		}
		baselines[h.Shard] = baseline
		worst = max(worst, h.UnsealedBytes-min(h.UnsealedBytes, max(baseline, normal)))
	}
	d.baselines = baselines
	return float64(worst) / float64(max(sealBytes, minDebtUnit))
}

// sealingFails is true if any shard fails, since a sealer that waits for one delays the others.
func (a *Archiver) sealingFails(led []replica.History) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, h := range led {
		l := leader{History: h}
		if a.failures[l.job("seal")].err != nil || a.failures[l.job("commit a segment of")].err != nil {
			return true
		}
	}
	return false
}

// Discount returns what admission should charge for bytes or time. The charge halves with each half segment of debt,
// so sealing speeds up gradually until it matches ingest, however small the budget is.
func Discount[Cost int | time.Duration](cost Cost, debt float64) Cost {
	return Cost(math.Ceil(float64(cost) * math.Exp2(-2*debt)))
}

// StreamPause returns the pause after a slice of work on a node that takes streams. Work gets an eighth of a CPU, and
// all that it needs from half a segment of debt on. A long slice was mostly a wait, so the pause is bounded.
func StreamPause(work time.Duration, debt float64) time.Duration {
	const longestSlice = 20 * time.Millisecond
	return time.Duration(7 * float64(min(work, longestSlice)) * max(0, 1-2*debt))
}
