// Package testkit has helpers for tests. It imports only the standard library, so any test can use it.
package testkit

import (
	"cmp"
	"errors"
	"flag"
	"maps"
	"os"
	"strconv"
	"testing"
	"time"
)

// Timeout is how long a test waits for anything. It detects hangs, so it is long enough for an overloaded machine.
const Timeout = 2 * time.Minute

// Seed returns the default seed of a random test. That is 1, unless make has passed on another SEED.
func Seed() uint64 {
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("GRANARY_TEST_SEED"), "1"), 10, 64)
	if err != nil {
		panic("GRANARY_TEST_SEED: " + err.Error())
	}
	return seed
}

// Eventually polls until done returns true, and fails the test after [Timeout].
func Eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	pending := errors.New("still waiting for: " + what)
	SucceedsSoon(t, func() error {
		if done() {
			return nil
		}
		return pending
	})
}

// SucceedsSoon polls until check returns nil, and fails the test with its last error after [Timeout].
func SucceedsSoon(t testing.TB, check func() error) {
	t.Helper()
	start := time.Now()
	for err := check(); err != nil; err = check() {
		waited := time.Since(start)
		if waited > Timeout {
			t.Fatalf("timed out after %v: %v", Timeout, err)
		}
		time.Sleep(min(time.Millisecond+waited/8, 50*time.Millisecond)) // short waits end promptly, long ones are cheap
	}
}

// Cleanup is [testing.TB.Cleanup] for a function that refers to much memory, such as a node. Package testing keeps the
// cleanup functions of a parallel test until all tests have ended.
func Cleanup(t testing.TB, f func()) {
	t.Cleanup(func() {
		f()
		f = nil
	})
}

// DefaultFlags sets the flags that the command line did not. Call it from TestMain.
func DefaultFlags(values map[string]string) {
	flag.Parse()
	values = maps.Clone(values)
	flag.Visit(func(f *flag.Flag) { delete(values, f.Name) })
	for name, value := range values {
		if err := flag.Set(name, value); err != nil {
			panic(err)
		}
	}
}
