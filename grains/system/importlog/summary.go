package importlog

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// MaxFiles bounds the files of one import, each of which takes memory for its sorts.
const MaxFiles = 64

// SummaryPrefix precedes an import's id in the key of its summary. created is the time of an app's creation, or 0.
func SummaryPrefix(destination string, created int64) string {
	return fmt.Sprintf("%s:import:%d:", destination, created)
}

func progressed(t *grains.Turn, b *importlogv1.Batch, e *importlogv1.Progressed) error {
	tooLong := func(f *importlogv1.File) bool { return len(f.GetName())+len(f.GetEvent()) > maxFileBytes }
	switch n := len(e.Files); {
	case n == 0 || n > MaxFiles || slices.ContainsFunc(e.Files, tooLong):
		return grains.Reject("an import has 1 to 64 files, with names of at most 1,024 bytes")
	case b.Summary == nil:
		b.Summary = &importlogv1.Import{StartedAtMicros: t.Now().UnixMicro(), Phase: importlogv1.Phase_PHASE_UNFINISHED}
		for _, f := range e.Files {
			b.Summary.Files = append(b.Summary.Files, &importlogv1.File{Name: f.Name, Event: f.Event, Events: f.Events})
		}
	case b.Summary.Phase >= importlogv1.Phase_PHASE_UNDOING:
		return grains.Reject("the import has been undone")
	case n != len(b.Summary.Files):
		return grains.Reject("the import has another number of files")
	}
	s := b.Summary
	for i, f := range e.Files {
		s.Files[i].Published += f.Published
	}
	s.Untagged = s.Untagged || e.Untagged
	s.Exact = e.Exact
	if e.Finished {
		s.Phase = importlogv1.Phase_PHASE_FINISHED
	}
	return nil
}

func undo(t *grains.Turn, b *importlogv1.Batch, e *importlogv1.Undo) error {
	switch s := b.Summary; {
	case s == nil:
		return grains.Reject("no import has this id")
	case s.Phase == importlogv1.Phase_PHASE_UNDONE:
	case e.Finished:
		s.Phase, s.UndoneAtMicros = importlogv1.Phase_PHASE_UNDONE, t.Now().UnixMicro()
	default:
		s.Phase = importlogv1.Phase_PHASE_UNDOING
	}
	return nil
}
