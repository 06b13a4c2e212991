package listkind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of named lists.
const (
	MaxListRows = 500_000
	// MaxListBytes applies to the lists of an app together. Each has one part that is not full, so their parts stay
	// within the lookups of one step.
	MaxListBytes = (grains.MaxLookups - spec.MaxLists) * table.PartBytes
)

// CheckListSize rejects a list that would exceed a limit in place of the one with its name.
func CheckListSize(s *pb.Lists, l *pb.NamedList) error {
	var others []string
	size := l.Bytes
	for _, other := range s.GetNamed() {
		if other.Spec.Name != l.Spec.Name && !table.IsBuiltIn(other.Spec.Name) {
			others = append(others, other.Spec.Name)
			size += other.Bytes
		}
	}
	switch {
	case l.Rows > MaxListRows:
		return fmt.Errorf("a list may have at most %d rows", MaxListRows)
	case size > MaxListBytes:
		return fmt.Errorf("the named lists of an app may have at most %d MiB; replace one with fewer rows or columns",
			MaxListBytes>>20)
	case l.Rows > 0 && len(others) >= spec.MaxLists:
		return fmt.Errorf("at most %d lists may have rows; clear one that the app no longer declares: %s",
			spec.MaxLists, strings.Join(others, ", "))
	}
	return nil
}

func editList(t *grains.Turn, s *pb.Lists, e *pb.EditList) error {
	old := table.Named(s, e.Spec.Name)
	if old.GetGeneration() != e.Generation || table.NeedsCompaction(old) || !extendsColumns(e.Spec, old.GetSpec()) {
		t.Reply(&pb.ListWritten{Conflict: true})
		return nil
	}
	old = cmp.Or(old, &pb.NamedList{Generation: t.Seq()})
	l, changed := table.Table{List: old}.Edit(e.Edits)
	l.Spec = proto.CloneOf(e.Spec)
	return putList(t, s, l, changed)
}

// extendsColumns reports whether a declaration has the columns of an earlier one in the same places.
func extendsColumns(s, earlier *appv1.ListSpec) bool {
	names := spec.Names(earlier.GetColumns())
	return len(s.Columns) >= len(names) && slices.Equal(spec.Names(s.Columns[:len(names)]), names)
}

// installList replaces a list, or compacts it. A compaction loses no edit, because a list that needs one takes none.
func installList(t *grains.Turn, s *pb.Lists, e *pb.InstallList) error {
	l, old := proto.CloneOf(e.List), table.Named(s, e.List.Spec.Name)
	compacts := l.Generation != 0
	mayBeDropped := t.Now().Sub(time.UnixMicro(e.Started)) > unusedPartAge/2
	if mayBeDropped || compacts && l.Generation != old.GetGeneration() {
		releaseLater(t, l.Parts)
		t.Reply(&pb.ListWritten{Conflict: true})
		return nil
	}
	l.Generation = t.Seq()
	releaseLater(t, e.Pages)
	return putList(t, s, l, 0)
}

// putList stores a list in place of the one with its name, and replies.
func putList(t *grains.Turn, s *pb.Lists, l *pb.NamedList, changed int) error {
	if err := CheckListSize(s, l); err != nil {
		return grains.Reject(err.Error())
	}
	old := table.Named(s, l.Spec.Name)
	table.Put(s, l)
	if l.Rows == 0 || l.Generation != old.GetGeneration() {
		releaseLater(t, old.GetParts())
	}
	endAnnouncement(s, l.Parts)
	t.Reply(&pb.ListWritten{Changed: uint32(changed), Rows: l.Rows})
	return nil
}
