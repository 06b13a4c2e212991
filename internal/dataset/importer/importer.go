// Package importer publishes the rows of a file so that none counts twice.
//
// Every batch is recorded in the cluster before it is published, and marked finished afterwards. A later import
// skips the events of finished batches, however old. It resends those of an unfinished batch under the same event
// ids, which is safe only within the kind's id window.
package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/dataset/tabular"
)

// ErrAlreadyImported refuses a file of which every row was imported before the id window.
var ErrAlreadyImported = errors.New("already imported")

// Options describe an import.
type Options struct {
	Conn grpc.ClientConnInterface
	// Kind, or app/NAME, receives the events, and remembers their ids for IDWindow.
	Kind     string
	IDWindow time.Duration
	// File is recorded for operators.
	File string
	// Source separates data sets whose rows look alike.
	Source string
	// Force publishes what would be refused because it may count twice.
	Force bool
	// History marks the events as past ones, which raise no alerts and publish no decisions.
	History bool
	// DryRun only counts.
	DryRun bool
	// RetryFor is how long to wait for an unavailable cluster, and Timeout how long for one request.
	RetryFor, Timeout time.Duration
	// Reject receives the row of each refused event.
	Reject func(*tabular.RowError) error
	// Progress is called now and then with a number of events. The total is 0 while it is unknown.
	Progress func(phase string, done, total int)
}

// Report counts events.
type Report struct {
	Published       int `json:"published"`
	AlreadyImported int `json:"alreadyImported"`
	Refused         int `json:"refused"`
}

// Run imports the events. When ctx ends it finishes the batches in flight. The report is valid with an error too.
func Run(ctx context.Context, in Input, o Options) (Report, error) {
	o.Source = in.scope + o.Source
	p, err := makePlan(ctx, in, o)
	defer p.close()
	if err != nil {
		return Report{}, err
	}
	if p.repeatsExpiredImport() {
		if !o.Force {
			return Report{}, fmt.Errorf("%w on %s", ErrAlreadyImported, p.importedAt.Format(time.RFC3339))
		}
		p.decisions.Close()
		p.fallback.revision = p.importedAt.UnixMicro()
	}
	s := &sender{Options: o, transport: in.transport(o), next: &batch{}}
	defer s.transport.close()
	if err = execute(ctx, in, p, s); err == nil {
		err = s.flush(ctx)
	}
	err = cmp.Or(err, s.finish(ctx, 0))
	return s.report, err
}

func execute(ctx context.Context, in Input, p *plan, s *sender) error {
	next, stop := iter.Pull2(p.decisions.All())
	defer stop()
	done := 0
	for it, err := range in.items {
		data, planErr, planned := next()
		if err = errors.Join(err, planErr, ctx.Err()); err != nil {
			return err
		}
		d := p.fallback
		if r := extsort.Record(data); planned {
			_, d.action, d.revision = r.NextInt(), action(r.NextInt()), r.NextInt()
		}
		switch {
		case d.action == skip:
			s.report.AlreadyImported++
		case s.refusedLines.Bit(it.line) == 1: // the label of a refused charge
			s.report.Refused++
		case d.action == publish || s.Force:
			err = s.add(ctx, it, d.revision)
		default:
			err = s.refuse(it.line, refusals[d.action])
		}
		if err != nil {
			return err
		}
		if done++; done%batchEvents == 0 {
			s.Progress("importing", done, p.events)
		}
	}
	return nil
}

var refusals = map[action]string{
	refuseChanged: "was imported before with other values, which still count; " +
		"pass --source NAME if this is unrelated data, or --force to send the row as well",
	refuseUncertain: "may have been imported by a run that was killed, and its event id has expired; " +
		"check the grain's history, and pass --force to send it",
}
