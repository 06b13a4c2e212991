package listkind

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Only the grain of the lists drops a part, so no list ever names one that is gone.
const (
	// unusedPartAge is when a part asks whether a list uses it. That cleans up after an interrupted upload.
	unusedPartAge = time.Hour
	// replacedPartAge is how long a part outlasts its list, for the nodes that still have an earlier copy of that.
	replacedPartAge = time.Minute
)

// Part has some rows of a named list, which never change.
var Part = grains.Kind[*pb.ListPart]{
	Name: app.ListPartKind, Version: 1, OneEvent: true, Doc: "Some rows of a named list of an app.",
	ExpectedStateBytes: app.BoundedStateBytes,

	Handlers: grains.Handlers[*pb.ListPart]{grains.On(storeListPart), grains.On(offerListPart), grains.On(dropListPart)},
}

func storeListPart(t *grains.Turn, s, e *pb.ListPart) error {
	s.Text, s.Ends, s.Parents, s.Spec = e.Text, e.Ends, e.Parents, e.Spec
	t.After(unusedPartAge, &pb.ReleaseListParts{Parts: []string{t.Key()}})
	return nil
}

func offerListPart(t *grains.Turn, _ *pb.ListPart, e *pb.ReleaseListParts) error {
	t.Send(app.ListsRef(t.Key()).String(), e)
	return nil
}

func dropListPart(t *grains.Turn, _ *pb.ListPart, _ *pb.DropListPart) error {
	t.Delete()
	return nil
}

func announceParts(_ *grains.Turn, s *pb.Lists, e *pb.AnnounceListParts) error {
	s.Announced = e.Parts
	return nil
}

func endAnnouncement(s *pb.Lists, parts []string) {
	if len(s.Announced) > 0 && slices.Contains(parts, s.Announced[0]) {
		s.Announced = nil
	}
}

func releaseLater(t *grains.Turn, parts []string) {
	if len(parts) > 0 {
		t.After(replacedPartAge, &pb.ReleaseListParts{Parts: parts})
	}
}

func releaseParts(t *grains.Turn, s *pb.Lists, e *pb.ReleaseListParts) error {
	for _, key := range e.Parts {
		uses := func(l *pb.NamedList) bool { return slices.Contains(l.Parts, key) }
		if !slices.ContainsFunc(s.Named, uses) {
			t.Send(app.ListPartGrain(key), &pb.DropListPart{})
		}
	}
	endAnnouncement(s, e.Parts)
	if t.Seq() == 1 { // the app has no lists, and may have been deleted
		t.Delete()
	}
	return nil
}
