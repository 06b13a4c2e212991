package node

import (
	"runtime"
	"syscall"
	"time"
)

const (
	// usualSlack is by how much Linux lets a thread sleep longer than it asked to, unless the thread says otherwise.
	usualSlack = 50 * time.Microsecond
	// calmSlack is that of a process with one processor; see [CalmSysmon].
	calmSlack = time.Millisecond
)

// CalmSysmon lets the thread with which Go watches over a process look around once a millisecond instead of ten times, where the process has
// one processor (GOMAXPROCS). Each look takes a processor from somebody, and there it nearly always finds something to do: a goroutine that
// reads, writes or syncs for more than 20 µs, whose place it gives to another thread (docs/adr/0020).
//
// That thread cannot be told alone, so that all of the process sleep up to a millisecond longer; nap does not. Binaries with cgo stay as they are.
func CalmSysmon() {
	if runtime.GOMAXPROCS(0) == 1 {
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(calmSlack), 0)
	}
}

// nap sleeps for less than a millisecond, which is the least that [time.Sleep] waits while nothing else runs. It tells how late it woke: for
// that long there was no processor for it.
func nap(d time.Duration) (late time.Duration) {
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(usualSlack), 0)
	begun := time.Now()
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil) // a signal may end it early, and nothing is lost by that
	return max(0, time.Since(begun)-d)
}
