package driver

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// jitterMillis is the delay that the timers of a healthy machine may have.
const jitterMillis = 10

// GeneratorReport describes the generator's own part in a result.
type GeneratorReport struct {
	// Delay is the p99 of the time that due events waited for the generator alone, in milliseconds.
	Delay float64 `json:"delay_p99_ms"`
	// Bottleneck means that this delay was most of the latency, or that the generator could not keep the cluster busy
	// at full speed.
	Bottleneck bool `json:"bottleneck"`
}

// pressure separates the cluster's backpressure from the generator's own delays. One full window holds up all lanes,
// because they share the feed.
type pressure struct {
	mu      sync.Mutex
	waiting int       // lanes with a full window
	changed time.Time // when waiting last left or reached 0
	held    time.Duration
	delays  *hdrhistogram.Histogram
}

// hold records that a lane waits for answers, until it calls release.
func (p *pressure) hold() (release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting++
	if p.waiting == 1 {
		p.changed = time.Now()
	}
	return p.release
}

func (p *pressure) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting--
	if p.waiting == 0 {
		p.held += time.Since(p.changed)
		p.changed = time.Now()
	}
}

// handOver records how long some events have been due since the cluster last held up the run.
func (p *pressure) handOver(due time.Time, events int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var delay time.Duration
	if p.waiting == 0 {
		delay = min(time.Since(due), time.Since(p.changed))
	}
	record(p.delays, delay, events)
}

func (p *pressure) report(latency Latency) GeneratorReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	delay := latencyOf(p.delays).P99
	return GeneratorReport{Delay: delay, Bottleneck: latency.P99 > 0 && delay > max(jitterMillis, latency.P99/2)}
}
