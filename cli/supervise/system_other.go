//go:build !unix

package supervise

import (
	"os"
	"syscall"
)

// Supported tells whether there are supervisors on this system: a child takes an open socket over, and signals.
const Supported = false

// Stop asks a process to end in order.
func Stop(p *os.Process) error { return p.Kill() }

func howItEnded(p *os.ProcessState) (code int, signal string, meant bool) {
	return p.ExitCode(), "", false
}

// Attributes of a child: none.
func Attributes() *syscall.SysProcAttr { return nil }
