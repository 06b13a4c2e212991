package testkit

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

type failing struct {
	testing.TB
	message string
}

func (f *failing) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestEventually(t *testing.T) {
	for after, want := range map[time.Duration]string{
		0: "", Timeout: "", 2 * Timeout: "timed out after 2m0s: still waiting for: the leader",
	} {
		synctest.Test(t, func(t *testing.T) {
			f, start, ended := &failing{TB: t}, time.Now(), make(chan struct{})
			go func() {
				defer close(ended)
				Eventually(f, "the leader", func() bool { return time.Since(start) >= after })
			}()
			<-ended
			if waited := time.Since(start); f.message != want || waited < min(after, Timeout) {
				t.Errorf("true after %v: ended after %v with %q, want %q", after, waited, f.message, want)
			}
		})
	}
}
