package scoring

import (
	"fmt"
	"sync"
	"time"

	"github.com/granary-dev/granary/cli"
)

// progressLine shows the elapsed time and the current phase, also while that reports nothing.
type progressLine struct {
	// stop clears the line. It may be called again.
	stop func()

	mu          sync.Mutex
	phase       string
	done, total int
}

func startProgress(a *cli.App) *progressLine {
	p, live, start, stopped := &progressLine{phase: "starting"}, a.NewLiveLine(), time.Now(), make(chan struct{})
	var drawing sync.WaitGroup
	drawing.Go(func() {
		defer live.Clear()
		for tick := time.Tick(200 * time.Millisecond); ; {
			select {
			case <-stopped:
				return
			case <-tick:
				live.Show(fmt.Sprintf("%v: %s", time.Since(start).Round(time.Second), p.text()))
			}
		}
	})
	p.stop = sync.OnceFunc(func() {
		close(stopped)
		drawing.Wait()
	})
	return p
}

// set takes a number of rows, with a total of 0 for a phase that counts none.
func (p *progressLine) set(phase string, done, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.phase, p.done, p.total = phase, done, total
}

func (p *progressLine) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total == 0 {
		return p.phase
	}
	return fmt.Sprintf("%s %s of %s (%d%%)", p.phase, cli.Count(p.done), cli.Plural(p.total, "row"), 100*p.done/p.total)
}
