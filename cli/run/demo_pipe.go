package run

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/granary-dev/granary/cli"
)

// onClosedOutput calls closed instead of letting the process die when its output loses its reader. SIGPIPE alone does
// not prove that: a write to the socket of a killed node raises it too.
func onClosedOutput(a *cli.App, closed func()) (stop func()) {
	if !a.Screen.OutTerminal {
		a.Out = pipeWriter{a.Out, closed}
	}
	if !a.Screen.ErrTerminal {
		a.Err = pipeWriter{a.Err, closed}
	}
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGPIPE)
	return func() { signal.Stop(ignored) }
}

type pipeWriter struct {
	to     io.Writer
	closed func()
}

func (w pipeWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	if errors.Is(err, syscall.EPIPE) {
		w.closed()
	}
	return n, err
}
