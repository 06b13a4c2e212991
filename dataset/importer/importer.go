// Package importer publishes the rows of files so that none counts twice.
//
// Every batch is recorded in the cluster before it is published, and marked finished afterwards. A later import
// skips the events of finished batches, however old. It resends those of an unfinished batch under the same event
// ids, which is safe only within the kind's id window.
//
// Each import also has a summary in the log, and an app stores its events with the import's id. Once an undo has
// retracted those, later imports ignore the import's batches.
package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/dataset/tabular"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
	// AskHistory decides History before old events are sent. If it is nil, they are live.
	AskHistory func(OldEvents) (bool, error)
	// Complete is nil unless the import removes the items that its files lack.
	Complete *Complete
	// Shrink accepts a catalogue that looks truncated, or takes most items out of the lists.
	Shrink bool
	// Warn is needed for an app.
	Warn func(string)
	// ActorsCorrected lets an undo retract the events that actors have had.
	ActorsCorrected bool
	// Rebuild, if set, ends an undo whose events have expired, by rebuilding the app without them.
	Rebuild func(ctx context.Context, app string) error
	// DryRun only counts.
	DryRun bool
	// RetryFor is how long to wait for an unavailable cluster, and Timeout how long for one request.
	RetryFor, Timeout time.Duration
	// Reject receives the row of each refused event.
	Reject func(*tabular.RowError) error
	// Progress is called now and then with a number of events. The total is 0 while it is unknown.
	Progress func(phase string, done, total int)

	imports importCache
}

// Report counts events.
type Report struct {
	Published       int `json:"published"`
	AlreadyImported int `json:"alreadyImported"`
	Refused         int `json:"refused"`
	// Old counts the [OldEvents], unless the options say whether they are history.
	Old int `json:"old,omitempty"`
	// Removed counts the items that a complete catalogue lacked.
	Removed int `json:"removed,omitempty"`
	// HiddenKeys counts the other keys that it lacked, which only views, orders or updates had named.
	HiddenKeys int `json:"hiddenKeys,omitempty"`
	// StillDelisted counts its items that stay out of the lists, as when their rows are older than their delisting.
	StillDelisted int `json:"stillDelisted,omitempty"`
	// UnknownItemShare is the share of the events whose item is not in the catalogue, if that is large.
	UnknownItemShare float64 `json:"unknownItemShare,omitempty"`
	// Incomplete counts the published events of an app whose decisions had incomplete values.
	Incomplete int `json:"incomplete,omitempty"`
	// Late counts the published events that the decisions of earlier imports should have seen. LateFor is one of those.
	Late    int      `json:"late,omitempty"`
	LateFor Imported `json:"-"`
}

func (r *Report) delistings() int { return r.Removed + r.HiddenKeys }

// File is one of the inputs of [Merge].
type File struct {
	Input
	// Name and Reject replace File and Reject of the options.
	Name   string
	Reject func(*tabular.RowError) error
}

// Merge imports the events of some files, and sends those of an app in order of time. When ctx ends it finishes the
// batches in flight. It returns a report for each file, also with an error. The import has no summary if it had nothing
// to send.
func Merge(ctx context.Context, files []File, o Options) (own Import, _ []Report, _ error) {
	o.imports = importCache{Destination{Kind: o.Kind}, map[string]Import{}}
	if app := files[0].app; app != nil {
		o.imports.Destination = AppDestination(app.App)
	}
	parts := make([]*part, len(files))
	for i, f := range files {
		parts[i] = newPart(f, o)
		defer parts[i].plan.close()
	}
	err := prepare(ctx, parts, o)
	if err == nil && !o.DryRun {
		own, err = identify(ctx, parts, o)
	}
	if err == nil {
		err = scopeSnapshots(ctx, own, parts)
	}
	if err == nil {
		err = o.chooseMode(ctx, parts)
	}
	if err == nil {
		err = send(ctx, &own, parts, o)
		reportFeeds(ctx, own.ID, parts, err)
	}
	if err == nil {
		warnOfUnknownItems(ctx, own, parts)
	}
	reports := make([]Report, len(parts))
	for i, p := range parts {
		reports[i] = p.report
	}
	return own, reports, err
}

func prepare(ctx context.Context, parts []*part, o Options) error {
	for _, p := range parts {
		err := p.plan.make(ctx, p.Input, p.Options)
		if err == nil && p.app != nil && !p.Summary.First.IsZero() {
			p.decided, err = p.app.findDecided(ctx, o, p.Summary.First)
		}
		if err != nil {
			return err
		}
		if p.plan.skipsRedeclared() {
			p.Warn("rows of " + p.fileName() + " were imported when the app declared other fields, and are skipped; to " +
				"store the values of new fields, undo that import (see granary import ls), and import the file again")
		}
	}
	// A resumed import may have finished some of its files long ago.
	if slices.ContainsFunc(parts, func(p *part) bool { return !p.plan.repeatsExpiredImport() }) {
		return nil
	} else if !o.Force {
		return alreadyImported(parts[0].plan)
	}
	for _, p := range parts {
		p.plan.decisions.Close()
		p.plan.fallback.revision = p.plan.importedAt.UnixMicro()
	}
	return nil
}

func alreadyImported(p *plan) error {
	err := fmt.Errorf("%w on %s", ErrAlreadyImported, p.importedAt.Format(time.RFC3339))
	if i := p.imports[p.importedAt.UnixMicro()]; i.Undoable() {
		return fmt.Errorf("%w; to replace it, first run: %s", err, i.UndoCommand())
	}
	return err
}

func send(ctx context.Context, own *Import, parts []*part, o Options) error {
	removal := &removal{Options: o, service: appv1.NewCatalogServiceClient(o.Conn)}
	defer removal.keys.Close()
	if o.Complete != nil {
		err := removal.plan(ctx, *own, parts)
		if err != nil {
			return err
		}
	}
	err := checkShrinking(ctx, parts, removal)
	if err != nil {
		return err
	}
	s := &sender{Options: o, own: own, parts: parts, transport: parts[0].transport(parts), next: &batch{},
		uncounted: own.Summary != nil}
	defer s.transport.close()
	err = execute(ctx, s)
	if err == nil {
		err = s.flush(ctx)
	}
	err = cmp.Or(err, s.finish(ctx, 0))
	if err != nil {
		return err
	}
	refusal := removal.checkRows()
	if refusal == nil && removal.missing > 0 {
		err = removal.run(ctx, own.ID)
	}
	if err == nil && o.Complete != nil && !o.DryRun {
		err = removal.countStillDelisted(ctx)
	}
	if own.Summary == nil {
		return cmp.Or(err, refusal)
	}
	logErr := s.logProgress(context.WithoutCancel(ctx), err == nil)
	return cmp.Or(err, logErr, refusal)
}

func execute(ctx context.Context, s *sender) error {
	done, total, trues := 0, 0, &trueLabels{}
	for _, p := range s.parts {
		total += p.plan.events
	}
	for it, err := range merge(ctx, s.parts) {
		if err != nil {
			return err
		}
		it.urgent = trues.add(it.gives)
		switch p := it.part; {
		case p.hasStored(it.line, it.label): // it has counted with its row
		case it.action == skip:
			p.countSkipped(&it.item)
		case p.refusedLines.Bit(it.line) == 1: // the label of a refused charge
			p.report.Refused++
		case it.action == publish || s.Force:
			err = s.add(ctx, it.item, it.revision)
		default:
			err = p.refuse(it.line, p.refusal(it.decision))
		}
		if err != nil {
			return err
		}
		done++
		if done%batchEvents == 0 {
			s.Progress("importing", done, total)
		}
	}
	return nil
}

func (p *part) refusal(d decision) string {
	const changed = "was imported before with other values, which still count; "
	const uncertain = "may have been imported by a run that was killed, and its event id has expired; "
	switch earlier := p.plan.imports[d.causeAt]; {
	case d.action == refuseUncertain && earlier.Undoable():
		return uncertain + "first run: " + earlier.UndoCommand()
	case d.action == refuseUncertain:
		return uncertain + "check the grain's history, and pass --force to send it"
	case earlier.Undoable():
		return changed + "pass --source NAME if this is unrelated data, or first run: " + earlier.UndoCommand()
	}
	return changed + "that import cannot be undone; " +
		"pass --source NAME if this is unrelated data, or --force to send the row as well"
}
