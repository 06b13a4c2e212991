//go:build linux || darwin

package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

// slowdown delays a process again and again, until ctx ends.
type slowdown func(ctx context.Context, p *process, delay time.Duration) error

// delaySyncs is the slowdown of a throttled disk.
func delaySyncs(ctx context.Context, p *process, delay time.Duration) error {
	cmd := exec.CommandContext(ctx, "strace", "-f", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", delay.Microseconds()),
		"-p", strconv.Itoa(p.cmd.Process.Pid))
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // strace then detaches
	cmd.WaitDelay = endTime
	out, _ := cmd.CombinedOutput() // ctx shows whether it has ended early
	if ctx.Err() == nil {
		return fmt.Errorf("strace has ended early (%v); it needs the right to attach: %s", cmd.ProcessState, out)
	}
	return nil
}

// stutter is the slowdown that stops a process for two thirds of the time.
func stutter(ctx context.Context, p *process, delay time.Duration) error {
	for retry.Sleep(ctx, delay/2) {
		err := p.cmd.Process.Signal(syscall.SIGSTOP)
		if err != nil {
			return err
		}
		retry.Sleep(ctx, delay)
		err = p.cmd.Process.Signal(syscall.SIGCONT)
		if err != nil {
			return err
		}
	}
	return nil
}

// slowed returns a fault that often lasts long enough for the node's leaderships to move.
func slowed(what string, slow slowdown) func(context.Context, *severalRound) error {
	return func(ctx context.Context, r *severalRound) error {
		node := r.one()
		delay, d := r.between(200*time.Millisecond, 1200*time.Millisecond), r.between(6*time.Second, 14*time.Second)
		r.note("%s has %s of %v, for %v", node.name, what, delay.Round(time.Millisecond), d.Round(time.Millisecond))
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return slow(ctx, node.process, delay)
	}
}
