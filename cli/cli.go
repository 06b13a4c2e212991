// Package cli is the core of the command line: targets and calls, failures, output, tables, paging and flags.
//
// Package commands builds the command tree and runs it, for the arguments and streams that granary.Main passes in.
// Package config is the configuration of a node; supervise and fleet run nodes as child processes.
//
// Each package below it with a Commands function is a command group. A group holds flags, help texts and output; the
// work is done by a node, over the public API, or by the package that owns it.
//
// Standard output carries only results, in a form that -o json keeps stable. A command returns a [Failure], which is
// reported once on standard error with the next step.
package cli

import (
	"context"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/grains"
)

// Exit codes, which package commands documents.
const (
	ExitDone        = 0
	ExitFailed      = 1
	ExitUsage       = 2
	ExitUnreachable = 3
	ExitThreshold   = 4
)

// App is one run of the program: its streams, its output format and its signals.
type App struct {
	// Args are the arguments after the program's name.
	Args     []string
	In       io.Reader
	Out, Err io.Writer
	Getenv   func(string) string
	Environ  []string
	// Executable is the path of this program, or empty if it is unknown.
	Executable string
	Catalog    *grains.Catalog

	Format Format
	Screen Screen

	// interrupt, if set, handles SIGINT instead of ending the command.
	interrupt atomic.Pointer[context.CancelFunc]

	mu sync.Mutex
	// last is run before the process ends at once.
	last func()
}

// Open opens a file, or standard input for "-".
func (a *App) Open(path string) (io.ReadCloser, error) {
	if path == "-" {
		return io.NopCloser(a.In), nil
	}
	return os.Open(path)
}

// OnInterrupt makes SIGINT call cancel instead of ending the command.
func (a *App) OnInterrupt(cancel context.CancelFunc) { a.interrupt.Store(&cancel) }

// WatchSignals returns a context that the first signal cancels; the second ends the process.
func (a *App) WatchSignals(ctx context.Context, signals <-chan os.Signal, exit func(int)) (context.Context, func()) {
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

// BeforeExit sets what is still done when the second signal ends the process.
func (a *App) BeforeExit(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = f
}

// RequireKinds fails in a custom binary that was built without one of the kinds.
func (a *App) RequireKinds(cmd *cobra.Command, kinds ...string) error {
	for _, kind := range kinds {
		if _, ok := a.Catalog.Kind(kind); !ok {
			return Fail("use the stock granary binary, or register the kind",
				"%s: this binary does not have the kind %s", cmd.CommandPath(), kind)
		}
	}
	return nil
}

// DemoDirPrefix starts the names of the temporary directories of demos.
const DemoDirPrefix = "granary-demo-"
