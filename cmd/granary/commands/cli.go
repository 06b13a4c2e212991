package commands

import (
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/grains"
)

// app is one run of the program: its streams, its output format and its signals.
type app struct {
	// Args are the arguments after the program's name.
	Args     []string
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) string
	Environ  []string
	// Executable is the path of this program, or empty if it is unknown.
	Executable string
	Catalog    *grains.Catalog

	format format
	screen screen

	// interrupt, if set, handles SIGINT instead of ending the command.
	interrupt atomic.Pointer[context.CancelFunc]

	mu sync.Mutex
	// last is run before the process ends at once.
	last func()
}

// open opens a file, or standard input for "-".
func (a *app) open(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(a.In), nil
	}
	return os.Open(path)
}

// onInterrupt makes SIGINT call cancel instead of ending the command.
func (a *app) onInterrupt(cancel context.CancelFunc) { a.interrupt.Store(&cancel) }

// watchSignals returns a context that the first signal cancels; the second ends the process.
func (a *app) watchSignals(ctx context.Context, signals <-chan os.Signal, exit func(int)) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		for stopping := false; ; {
			select {
			case <-done:
				return
			case s := <-signals:
				if interrupt := a.interrupt.Load(); interrupt != nil && s == syscall.SIGINT {
					(*interrupt)()
					continue
				}
				if stopping && s == syscall.SIGHUP { // a closed terminal may send several
					continue
				}
			}
			if !stopping {
				stopping = true
				cancel()
				continue
			}
			a.mu.Lock()
			if a.last != nil {
				a.last()
			}
			a.mu.Unlock()
			exit(ExitFailed)
			return
		}
	}()
	return ctx, func() {
		cancel()
		close(done)
	}
}

// beforeExit sets what is still done when the second signal ends the process.
func (a *app) beforeExit(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = f
}

// requireKinds fails in a custom binary that was built without one of the kinds.
func (a *app) requireKinds(cmd *cobra.Command, kinds ...string) error {
	for _, kind := range kinds {
		if _, ok := a.Catalog.Kind(kind); !ok {
			return failed("use the stock granary binary, or register the kind",
				"%s: this binary does not have the kind %s", cmd.CommandPath(), kind)
		}
	}
	return nil
}

// pause waits, and tells whether it was let.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// demoFolder is the pattern of the folders that demos make.
const demoFolder = "granary-demo-"
