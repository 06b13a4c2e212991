package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/report"
)

// run is a subcommand of `granary load run`. A workload adds its flags to it, and sets open.
type run struct {
	loadtest.Options
	app    *cli.App
	cmd    *cobra.Command
	target cli.Target
	// name is that of the command in messages.
	name string
	// open validates the workload's own flags, and returns it. The common flags are valid by then.
	open func(ctx context.Context, args []string) (loadtest.Workload, error)
	// release frees what open has acquired.
	release func()
	dial    func(*cli.Target) (*cli.Conn, error)
	// connections is their number, if the workload needs more than one for each stream.
	connections int

	seed       uint64
	failIf     []string
	reportFile string
}

// newRun returns a command. hint is the next step if the cluster acknowledges nothing.
func newRun(a *cli.App, hint string, cmd *cobra.Command) *run {
	r := &run{app: a, cmd: cmd, name: "load run " + cmd.Name(), release: func() {}, dial: (*cli.Target).DialCluster}
	r.Hint, r.Every = hint, time.Second
	r.target.AddTo(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.checkFlags(); err != nil {
			return r.usage("%w", err)
		}
		w, err := r.open(cmd.Context(), args)
		if err != nil {
			return err
		}
		defer r.release()
		return r.execute(cmd.Context(), w)
	}
	return r
}

func (r *run) usage(format string, args ...any) error { return cli.Usage(r.cmd, format, args...) }

// execute runs a workload, and prints its result even if it failed.
func (r *run) execute(ctx context.Context, w loadtest.Workload) error {
	const callersPerConnection = 64 // so that no call waits for an HTTP/2 stream
	if r.Callers > 0 {
		r.connections = max(4, r.Callers/callersPerConnection)
	} else {
		r.connections = max(r.connections, r.Streams, 1)
	}
	conns, err := r.target.DialSeveral(ctx, r.name, r.connections, r.dial)
	if err != nil {
		return err
	}
	defer cli.CloseAll(conns)
	for _, conn := range conns {
		r.Conns = append(r.Conns, conn)
	}
	progress := NewProgress(r.app)
	r.Timeout, r.Sending, r.Verifying, r.Tried = r.target.Timeout, progress.sending, progress.Verifying, progress.tried
	result, err := loadtest.Run(ctx, w, r.Options)
	progress.Clear()
	err = Failure(r.name, conns[0], err)
	if result == nil {
		return err
	}
	if err != nil {
		result.Failure = strings.TrimPrefix(err.Error(), r.name+": ")
	}
	printErr := PrintResult(r.app, result)
	if r.reportFile == "" {
		return cmp.Or(err, printErr)
	}
	switch writeErr := writeReport(r.reportFile, result); {
	case writeErr != nil && err == nil:
		return cli.Fail("pass another file to --report", "%s: write the report: %w", r.name, writeErr)
	case writeErr != nil:
		fmt.Fprintln(r.app.Err, "warning: write the report:", cli.Plain(writeErr.Error()))
	case !r.app.JSON():
		fmt.Fprintln(r.app.Err, "wrote", cli.Plain(r.reportFile))
	}
	return cmp.Or(err, printErr)
}

// Failure gives the error of a run its exit code. conn is needed only for the error of a request.
func Failure(name string, conn *cli.Conn, err error) error {
	f, ok := errors.AsType[*loadtest.Failure](err)
	switch {
	case err == nil:
		return nil
	case !ok:
		return conn.Failure(name, err)
	case f.Cause != nil:
		return conn.Failure(name+": "+f.Problem, f.Cause)
	}
	failure := cli.Fail(f.Next, "%s: %s", name, f.Problem)
	if f.Threshold {
		failure.Exit = cli.ExitThreshold
	}
	return failure
}

// Progress shows the steps of a run on standard error.
type Progress struct {
	*cli.LiveLine
	app *cli.App
	mu  sync.Mutex // a verification reports from several goroutines
}

// NewProgress shows nothing until a step reports.
func NewProgress(a *cli.App) *Progress { return &Progress{LiveLine: a.NewLiveLine(), app: a} }

func (p *Progress) sending(now driver.Progress) {
	text := fmt.Sprintf("%s: %s sent, %s acknowledged, %s/s", now.Elapsed.Round(time.Second),
		cli.Count(now.Sent), cli.Count(now.Acknowledged), cli.Count(uint64(now.Rate)))
	if now.P99 > 0 {
		text += fmt.Sprintf(", p50 %s, p99 %s", cli.Millis(now.P50.Seconds()*1e3), cli.Millis(now.P99.Seconds()*1e3))
	}
	if now.Refused > 0 {
		text += fmt.Sprintf(", %s refused", cli.Count(now.Refused))
	}
	if now.Reconnects > 0 {
		text += ", " + cli.Plural(now.Reconnects, "reconnect")
	}
	p.Show(text)
}

// Verifying shows how many grains, keys or messages have been read. A total of 0 is unknown.
func (p *Progress) Verifying(done, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if total == 0 {
		p.Show("verifying")
	} else {
		p.Show(fmt.Sprintf("verifying: %s of %s read", cli.Count(done), cli.Count(total)))
	}
}

func (p *Progress) tried(t report.Trial) {
	p.Clear()
	if !p.app.JSON() {
		fmt.Fprintf(p.app.Err, "offered %s/s: completed %s/s, p99 %s; %s\n", cli.Count(uint64(t.Offered)),
			cli.Count(uint64(t.Completed+0.5)), cli.Millis(t.Latency.P99), cli.Plain(t.Outcome()))
	}
}
