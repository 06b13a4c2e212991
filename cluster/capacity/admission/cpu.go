package admission

import (
	"context"
	"runtime"
	"time"
)

const (
	// cpuRate is what a second of CPU time costs, in bytes.
	cpuRate = 64 << 20
	// maxCharge keeps a wait that was mistaken for work from stopping that work for long.
	maxCharge = 250 * time.Millisecond
	// cpuQuantum pays for a usual slice in one grant. Workers that paid in turns would all resume together.
	cpuQuantum = 8 * Quantum
	// Occasional short work is free: 200 ms at once, and 1% of a CPU.
	freeBurst = cpuRate / 5
	freeRate  = cpuRate / 100
)

// Contended reports whether any node serves calls.
func (c *Controller) Contended() bool { return c.CallLatency() > 0 }

// CPUTime returns the CPU time of the process, or 0.
func (c *Controller) CPUTime() time.Duration { return c.ProcessTime() }

// Spend charges the CPU time of maintenance while calls are served. It blocks until the work may continue.
func (c *Controller) Spend(ctx context.Context, cpu time.Duration) { c.SpendAs(ctx, Maintenance, cpu) }

// SpendAs is [Controller.Spend] for any class.
func (c *Controller) SpendAs(ctx context.Context, class Class, cpu time.Duration) {
	if !c.Contended() {
		return
	}
	cpu = min(max(cpu, 0), maxCharge)
	c.metrics.cpu.Add(cpu.Seconds())
	bytes := int(cpu.Seconds() * cpuRate)
	if ctx.Err() != nil || c.free.AllowN(time.Now(), bytes) {
		runtime.Gosched()
		return
	}
	_ = c.wait(ctx, class, bytes, cpuQuantum) // the work notices by itself that it must stop
}
