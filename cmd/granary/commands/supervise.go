package commands

import (
	"context"
	"errors"
	"net"
	"os"

	"github.com/granary-dev/granary/cmd/granary/supervise"
)

// superviseNode runs a node in a process of its own, and watches over it. On platforms without supervision it runs
// the node in this process.
func (a *app) superviseNode(ctx context.Context, n *nodeRun) (err error) {
	if !supervise.Supported {
		return a.node(ctx, n)
	}
	o := supervise.Options{Path: a.Executable, Args: a.Args, Out: unguarded(a.Out), Err: unguarded(a.Err),
		Say: supervise.Say(a.Err)}
	if n.DataDir == "" {
		if o.Temporary, err = temporaryFolder(); err != nil {
			return err
		}
		defer removeFolder(o.Temporary)
	}
	alone := "granary " + n.command + " --supervise=false"
	var lc net.ListenConfig
	if o.Listener, err = lc.Listen(ctx, "tcp", n.Listen.API); err != nil {
		n.DataDir += o.Temporary
		return startFailure(n, err)
	}
	s, err := supervise.New(o)
	if err != nil {
		return failed(alone, "%s: cannot supervise the node process: %w", n.command, err)
	}
	a.beforeExit(func() {
		s.Kill()
		removeFolder(o.Temporary)
	})
	code, err := s.Run(ctx)
	var gaveUp *supervise.GaveUp
	switch {
	case errors.As(err, &gaveUp):
		return failed("see the log above for the cause; with --data-dir, acknowledged events are preserved",
			"%s: %w; not restarting it", n.command, err)
	case err != nil:
		return failed(alone, "%s: %w", n.command, err)
	case code != ExitDone:
		return &failure{exit: code, problem: n.command + ": the node process exited", told: true}
	}
	return nil
}

// temporaryFolder makes the data folder of a node that has none.
func temporaryFolder() (string, error) {
	dir, err := os.MkdirTemp("", "granary-dev-")
	if err != nil {
		return "", failed("granary dev --data-dir DIR, with a writable directory",
			"dev: cannot create a temporary directory: %w", err)
	}
	return dir, nil
}

// removeFolder removes a temporary folder; none if there is none. What is left is in the system's temporary folder.
func removeFolder(dir string) {
	if dir != "" {
		_ = os.RemoveAll(dir)
	}
}
