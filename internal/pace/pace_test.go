package pace

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// tenth lets work run for a tenth of the time.
type tenth struct {
	contended  bool
	cpu, spent time.Duration
}

func (b *tenth) Contended() bool { return b.contended }

func (b *tenth) CPUTime() time.Duration { return b.cpu }

func (b *tenth) Spend(ctx context.Context, cpu time.Duration) {
	b.spent += cpu
	select {
	case <-time.After(9 * cpu):
	case <-ctx.Done():
	}
}

// work runs for a second, and uses some CPU time in each millisecond.
func (b *tenth) work(ctx context.Context, cpu time.Duration) {
	for range 1000 {
		time.Sleep(time.Millisecond)
		b.cpu += cpu
		Yield(ctx)
	}
}

func TestWorkPaysForItsCPUTime(t *testing.T) {
	for name, test := range map[string]struct {
		budget    tenth
		cpu, want time.Duration
	}{
		"no calls":          {tenth{cpu: 1}, time.Millisecond, 0},
		"busy process":      {tenth{contended: true, cpu: 1}, 8 * time.Millisecond, time.Second},
		"saturated machine": {tenth{contended: true, cpu: 1}, time.Millisecond / 4, time.Second / 4},
		"no CPU clock":      {tenth{contended: true}, 0, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := With(t.Context(), &test.budget)
			time.Sleep(time.Minute)
			Resume(ctx)
			test.budget.work(ctx, test.cpu)
			if test.budget.spent != test.want {
				t.Errorf("%s: paid %v, want %v", name, test.budget.spent, test.want)
			}
		})
	}
}

func TestWorkYieldsOnceCallsBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &tenth{}
		ctx := With(t.Context(), b)
		b.work(ctx, 0)
		b.contended = true
		b.work(ctx, 0)
		if b.spent != time.Second-Slice {
			t.Errorf("paid %v", b.spent)
		}
	})
}

func TestWorkKeepsHalfOfItsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, start := &tenth{contended: true}, time.Now()
		ctx, cancel := context.WithTimeout(With(t.Context(), b), 2*time.Second)
		defer cancel()
		early := Overdue(ctx)
		b.work(ctx, 0)
		if early || !Overdue(ctx) || Overdue(With(t.Context(), b)) {
			t.Error("work must be overdue only in the second half of a time limit")
		}
		if took := time.Since(start); took != 1900*time.Millisecond {
			t.Errorf("took %v", took)
		}
	})
}
