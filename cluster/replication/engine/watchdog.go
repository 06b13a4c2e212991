package engine

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/slots"
)

const (
	// turnSamples is how often a turn is seen before it is abandoned. Counting samples instead of time keeps a
	// suspended process from abandoning turns when it resumes.
	turnSamples = 10
	// poisonCrashes is how many crashes make an event a poison message.
	poisonCrashes = 2
)

// executableID changes when the executable is replaced. It is 0 if the file cannot be found.
var executableID = sync.OnceValue(func() uint64 {
	path, _ := os.Executable()
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return uint64(info.ModTime().UnixNano() ^ info.Size()<<32)
})

// turnWatch is the [actors.Watch] of one goroutine.
type turnWatch struct {
	worker *worker
	turn   uint64
}

func (t *turnWatch) Begin(id actors.Identity, kind, key, event string) {
	t.turn = t.worker.slot.Begin(uint64(id), kind, key, event)
	t.worker.begun.Store(t.turn)
}

func (t *turnWatch) End() {
	if !t.worker.slot.End(t.turn) {
		runtime.Goexit() // the replica has another goroutine now
	}
}

// checkTurns replaces the goroutines that hang in a turn.
func (e *Engine) checkTurns() {
	e.mu.Lock()
	workers := e.workers
	e.mu.Unlock()
	for _, w := range workers {
		if turn := w.slot.Turn(); turn == 0 || turn != w.lastTurn {
			w.lastTurn, w.samples = turn, 0
		} else if w.samples++; w.samples >= turnSamples && w.begun.Load() == turn && w.slot.End(turn) {
			w.replica.Watch = &turnWatch{worker: w}
			w.execute(w.replica.Abandon(e.TurnLimit))
			w.wake.Notify()
			go w.run()
		}
	}
}

// openTurns reads which turns were running when earlier processes crashed, and starts recording.
func (e *Engine) openTurns() {
	file, crashes, err := slots.Open(e.DataDir, len(e.workers), time.UnixMicro(e.Directory.Now()))
	if err != nil {
		if !errors.Is(err, errors.ErrUnsupported) {
			e.Logger.Warn("cannot record running turns; poison messages that crash the process will not be detected",
				"error", err)
		}
		return
	}
	for _, c := range crashes {
		e.Logger.Error("the previous process crashed during a turn", "shard", c.Shard, "grain", c.Grain,
			"event", c.Event, "deaths", c.Count, "next",
			fmt.Sprintf("after %d crashes within a day the event is dead-lettered without being run", poisonCrashes))
	}
	e.turns = file
	for _, w := range e.workers {
		w.slot = file.Slot(w.replica.Shard)
	}
	for _, c := range file.Deaths(poisonCrashes) {
		if r := e.Get(c.Shard); r != nil {
			r.Poison.Add(actors.Identity(c.Identity), "the event's turn crashed the process twice")
		}
	}
}
