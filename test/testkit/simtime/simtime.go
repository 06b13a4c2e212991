// Package simtime runs tests of whole nodes in simulated time, over the network of package simnet.
//
// The clock advances only while every goroutine of the test waits for a channel, a timer or a [sync.WaitGroup]. One
// that spins, or waits for a [sync.Mutex] or a socket, stops it. See [testing/synctest].
//
// Under the race detector the same tests run in real time and on sockets. Go gives all timers of a bubble one race
// context, so two that are due at once can crash the detector.
package simtime

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/internal/freeport"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simnet"
)

var (
	// running limits the simulations. They never idle, so more of them would only starve the tests in real time.
	running   = make(chan struct{}, runtime.GOMAXPROCS(0))
	simulated sync.Map // of the running tests
	lastHost  atomic.Uint32
)

// Test runs the body of a test in simulated time, in parallel with other tests. The body must not call t.Run or
// t.Parallel, and must stop all that it starts.
func Test(t *testing.T, body func(*testing.T)) {
	t.Parallel()
	if testkit.Race {
		body(t)
		return
	}
	running <- struct{}{}
	defer func() { <-running }()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // files have real modification times
		simulated.Store(t, true)
		t.Cleanup(func() {
			simulated.Delete(t)
			time.Sleep(time.Minute) // memberlist does not wait for its last probe
		})
		body(t)
	})
}

// Run runs a subtest with [Test].
func Run(t *testing.T, name string, body func(*testing.T)) {
	t.Run(name, func(t *testing.T) { Test(t, body) })
}

// Host returns an IP address for a test's nodes: in memory if the test is simulated, and otherwise on loopback. On
// Linux no other test has it, so none can take the port of a stopped node.
func Host(t *testing.T) string {
	if _, ok := simulated.Load(t); ok {
		return simnet.NewHost()
	}
	if runtime.GOOS != "linux" {
		return localhost
	}
	n := lastHost.Add(1)
	return fmt.Sprintf("127.%d.%d.%d", 1+os.Getpid()%250, n/250, 1+n%250)
}

const localhost = "127.0.0.1"

// Addresses returns free addresses on one new [Host], for nodes that must know each other before they start.
func Addresses(t *testing.T, n int) (all []string) {
	t.Helper()
	host := Host(t)
	if host == localhost {
		all, err := freeport.Addresses(t.Context(), n)
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	for i := range n {
		all = append(all, fmt.Sprint(host, ":", 7301+i)) // below the ephemeral ports
	}
	return all
}
