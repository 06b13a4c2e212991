package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/granary-dev/granary/internal/freeport"
)

// host owns the temporary directory, processes and connections of one run.
type host struct {
	dir      string
	log      *os.File // of all processes
	pids     []int
	environ  []string            // added for new processes
	user     *syscall.Credential // of new processes; nil is the current one
	exited   chan error
	cleanups []func()
}

func newHost(parent string) (*host, error) {
	parent, err := filepath.Abs(parent)
	if err != nil {
		return nil, err
	}
	h := &host{exited: make(chan error, 8)}
	if h.dir, err = os.MkdirTemp(parent, "granary-bench-"); err != nil {
		return nil, err
	}
	if h.log, err = os.Create(filepath.Join(h.dir, "log")); err != nil {
		return nil, errors.Join(err, os.RemoveAll(h.dir))
	}
	return h, nil
}

// close ends everything and deletes the data. It adds exited servers and the end of their log to a failure.
func (h *host) close(failure error) error {
	if failure != nil && !errors.Is(failure, context.Canceled) {
		for len(h.exited) > 0 {
			failure = errors.Join(failure, <-h.exited)
		}
		if log, _ := os.ReadFile(h.log.Name()); len(log) > 0 {
			failure = fmt.Errorf("%w\nend of the server log:\n%s", failure, log[max(len(log)-2000, 0):])
		}
	}
	for _, cleanup := range slices.Backward(h.cleanups) {
		cleanup()
	}
	return errors.Join(failure, h.log.Close(), os.RemoveAll(h.dir))
}

func (h *host) onClose(cleanup func()) { h.cleanups = append(h.cleanups, cleanup) }

func (h *host) closeLater(c io.Closer) { h.onClose(func() { _ = c.Close() }) }

// command drops the variables that could point a program at another server or change its settings.
func (h *host) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = h.dir, h.log
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		return strings.HasPrefix(variable, "GRANARY_") || strings.HasPrefix(variable, "PG") ||
			strings.HasPrefix(variable, "RESTATE_")
	})
	cmd.Env = append(cmd.Env, h.environ...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: h.user, Setpgid: true}
	endWithParent(cmd.SysProcAttr)
	return cmd
}

// start starts a server that the signal ends at once.
func (h *host) start(stop syscall.Signal, program string, args ...string) error {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	cmd := h.command(ctx, program, args...)
	cmd.Stdout, cmd.WaitDelay = h.log, 10*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(stop) }
	if err := cmd.Start(); err != nil {
		cancel()
		return err
	}
	go func() {
		defer close(done)
		_ = cmd.Wait() // the state says the same
		h.exited <- fmt.Errorf("%s ended: %v", filepath.Base(program), cmd.ProcessState)
	}()
	h.pids = append(h.pids, cmd.Process.Pid)
	h.onClose(func() {
		cancel()
		<-done
	})
	return nil
}

// await repeats a check until it passes, a server exits or two minutes have passed.
func (h *host) await(ctx context.Context, ready func(context.Context) error) error {
	for deadline := time.Now().Add(2 * time.Minute); ; {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := ready(attempt)
		cancel()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the server is not ready after two minutes: %w", err)
		}
		select {
		case err := <-h.exited:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// processes returns the servers and their running children.
func (h *host) processes() (found []procfs.ProcStat, _ error) {
	all, err := procfs.AllProcs()
	for _, p := range all {
		s, err := p.Stat() // other processes may end while the list is read
		if err == nil && (slices.Contains(h.pids, s.PID) || slices.Contains(h.pids, s.PPID)) {
			found = append(found, s)
		}
	}
	return found, err
}

// cpuSeconds returns the CPU time of the servers and their children, running or ended.
func (h *host) cpuSeconds() (float64, error) {
	processes, err := h.processes()
	var used time.Duration
	for _, s := range processes {
		// The process's CPU clock, as clock_getcpuclockid names it. The ticks in /proc are too coarse for 64 backends.
		var t unix.Timespec
		if unix.ClockGettime(int32(^s.PID<<3|2), &t) == nil {
			used += time.Duration(t.Nano()) + time.Duration(s.CUTime+s.CSTime)*10*time.Millisecond
		}
	}
	return used.Seconds(), err
}

// peakMiB returns the highest resident memory that any one server has reached.
func (h *host) peakMiB() (peak float64, err error) {
	for _, pid := range h.pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			return 0, err
		}
		status, err := p.NewStatus()
		if err != nil {
			return 0, err
		}
		peak = max(peak, float64(status.VmHWM)/(1<<20))
	}
	return peak, nil
}

// writtenBytes returns what the servers and their children have sent to the disk, in whole pages.
func (h *host) writtenBytes() (sum float64, _ error) {
	processes, err := h.processes()
	for _, s := range processes {
		p, err := procfs.NewProc(s.PID)
		if err != nil {
			continue // it has ended, and now counts for its parent
		}
		counters, _ := p.IO() // likewise
		sum += float64(counters.WriteBytes)
	}
	return sum, err
}

// freePorts returns n different loopback ports that are free now.
func freePorts(n int) ([]string, error) {
	ports, err := freeport.Addresses(context.Background(), n)
	for i := range ports {
		ports[i] = strings.TrimPrefix(ports[i], loopback(""))
	}
	return ports, err
}

func loopback(port string) string { return "127.0.0.1:" + port }

// findProgram returns the server program of a peer. Debian keeps PostgreSQL's off the PATH.
func findProgram(system string) (string, error) {
	if system == "restate" {
		return findRestate()
	}
	name, pkg := "redis-server", "redis-server"
	if system == "postgres" {
		name, pkg = "postgres", "postgresql"
		if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres"); len(found) > 0 {
			return found[len(found)-1], nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s is not installed: install the package %s, or leave it out with -systems", name, pkg)
	}
	return path, nil
}

// checkPrograms fails before the first run if a later one lacks its server.
func checkPrograms(plan []workload) error {
	for _, w := range plan {
		for _, v := range w.variants {
			if system := v.system(); system != "granary" && system != "bare" {
				if _, err := findProgram(system); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
