package replication

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/granary-dev/granary/persistence"
)

// Each kind of Raft report is logged at most logBurst times in logWindowTicks, and once for each group.
const (
	logBurst       = 8
	logWindowTicks = 300
)

// logWindow is the rate limit of one kind of report. It counts ticks, because the host has no clock.
type logWindow struct {
	start      int
	shards     map[uint64]bool
	suppressed int
}

// raftLogger passes the warnings and errors of a group to Host.Logger. Its panics end the group; see fault.
type raftLogger struct {
	host  *Host
	shard uint64
}

func (l raftLogger) log(level slog.Level, format string, args ...any) {
	h := l.host
	w := h.logged[format]
	if w == nil {
		w = &logWindow{start: h.ticks, shards: map[uint64]bool{}}
		h.logged[format] = w
	}
	if h.ticks-w.start >= logWindowTicks {
		w.start = h.ticks
		clear(w.shards)
	}
	if w.shards[l.shard] || len(w.shards) == logBurst {
		w.suppressed++
		return
	}
	w.shards[l.shard] = true
	attrs := []any{"shard", l.shard}
	if l.shard == persistence.MetaShard {
		attrs[1] = "meta group"
	}
	if w.suppressed > 0 {
		attrs = append(attrs, "suppressed", w.suppressed)
		w.suppressed = 0
	}
	h.Logger.Log(context.Background(), level, "raft: "+fmt.Sprintf(format, args...), attrs...)
}

func (raftLogger) Debug(...any)                  {}
func (raftLogger) Debugf(string, ...any)         {}
func (raftLogger) Info(...any)                   {}
func (raftLogger) Infof(string, ...any)          {}
func (l raftLogger) Warning(v ...any)            { l.Warningf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Warningf(f string, v ...any) { l.log(slog.LevelWarn, f, v...) }
func (l raftLogger) Error(v ...any)              { l.Errorf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Errorf(f string, v ...any)   { l.log(slog.LevelError, f, v...) }
func (l raftLogger) Fatal(v ...any)              { l.Panic(v...) }
func (l raftLogger) Fatalf(f string, v ...any)   { l.Panicf(f, v...) }
func (raftLogger) Panic(v ...any)                { panic(fault(fmt.Sprint(v...))) }
func (raftLogger) Panicf(f string, v ...any)     { panic(fault(fmt.Sprintf(f, v...))) }
