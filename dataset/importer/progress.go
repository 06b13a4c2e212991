package importer

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// ErrPartlyUndone stops an import of which an undo may have retracted only some rows.
var ErrPartlyUndone = errors.New("is only partly undone")

func partlyUndone(i Import) error {
	return fmt.Errorf("the import %s of these rows %w; finish with: %s", i.ID, ErrPartlyUndone, i.UndoCommand())
}

// identify derives the import's id from its events. A run that resumes another therefore shares its id, and one undo
// covers both.
func identify(ctx context.Context, parts []*part, o Options) (Import, error) {
	ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
	defer cancel()
	events := record()
	for _, p := range parts {
		events = events.Text(p.scope()).Int(p.plan.checksum)
	}
	for attempt := int64(0); ; attempt++ {
		id := fmt.Sprintf("%012x", uint64(hash(events.Int(attempt)))>>16)
		i, err := o.imports.get(ctx, o, id)
		if err != nil || i.Summary == nil {
			return i, err
		}
		if i.Summary.Phase > importlogv1.Phase_PHASE_UNFINISHED {
			continue
		}
		resumable, err := o.resumable(ctx, i, parts)
		if err != nil || resumable {
			return i, err
		}
	}
}

// logProgress creates or updates the import's summary.
func (s *sender) logProgress(ctx context.Context, finished bool) error {
	if s.own.ID == "" {
		return nil
	}
	e := &importlogv1.Progressed{Finished: finished, Exact: finished && !s.uncounted}
	for _, p := range s.parts {
		stored := p.report.Published + p.report.delistings()
		f := &importlogv1.File{Name: p.fileName(), Events: uint64(p.plan.events + p.report.delistings()),
			Published: uint64(stored - p.summarized)}
		if p.event != nil {
			f.Event = p.event.Name
		}
		e.Files = append(e.Files, f)
		e.Untagged = e.Untagged || p.untagged
		p.summarized = stored
	}
	err := s.writeLog(ctx, s.own.grain(), e)
	if status.Code(err) == codes.FailedPrecondition && s.own.Summary != nil {
		return partlyUndone(*s.own) // the undo may have missed the batches in flight
	} else if err != nil {
		return err
	}
	s.own.Summary = &importlogv1.Import{Untagged: e.Untagged || s.own.Summary.GetUntagged()}
	return nil
}
