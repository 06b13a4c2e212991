package importer

import (
	"context"
	"slices"
	"time"

	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// A snapshot is a file of current records. Any row may have been overwritten since an earlier import sent it, so a
// snapshot is compared only with the batches of the import that it resumes.

// resumeWithin keeps the next night's feed from resuming this night's.
const resumeWithin = 6 * time.Hour

// resumable reports whether the rows that an unfinished import has sent need not be sent again.
func (o Options) resumable(ctx context.Context, own Import, parts []*part) (bool, error) {
	var events []string
	for _, p := range parts {
		if p.snapshot {
			events = append(events, p.event.Name)
		}
	}
	if events == nil {
		return true, nil
	}
	all, err := o.List(ctx, own.Destination)
	index := slices.IndexFunc(all, func(i Import) bool { return i.ID == own.ID })
	if index < 0 || time.Since(all[index].Changed) > resumeWithin {
		return false, err
	}
	overwrites := func(f *importlogv1.File) bool { return slices.Contains(events, f.Event) }
	for _, i := range all {
		if i.ID == own.ID || i.Changed.UnixMicro() <= own.Summary.StartedAtMicros {
			continue
		}
		later, err := o.imports.get(ctx, o, i.ID)
		if err != nil || slices.ContainsFunc(later.Summary.GetFiles(), overwrites) {
			return false, err
		}
	}
	return true, nil
}

// scopeSnapshots gives the snapshots of an import their own batches and event ids.
func scopeSnapshots(ctx context.Context, own Import, parts []*part) error {
	for _, p := range parts {
		if !p.snapshot {
			continue
		}
		p.Source += own.ID
		if own.Summary == nil {
			continue
		}
		p.plan.close()
		*p.plan = plan{imports: map[int64]Import{}}
		err := p.plan.make(ctx, p.Input, p.Options)
		if err != nil {
			return err
		}
	}
	return nil
}
