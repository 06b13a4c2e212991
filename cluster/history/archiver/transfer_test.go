package archiver

import (
	"context"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/placement/directory"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

func TestJoiningNodeCannotConfirmALoss(t *testing.T) {
	a := New(Config{Node: 4, Directory: directory.New(func() int64 { return 0 }),
		Call: func(context.Context, uint64, *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
			return nil, nil
		}})
	requests := []*peerv1.ArchiveRequest{{Check: &peerv1.SegmentObject{Name: object}}, {Abandon: &peerv1.Abandonment{}}}
	for _, q := range requests {
		if _, err := a.Serve(t.Context(), 1, q); err == nil || !strings.Contains(err.Error(), "placement") {
			t.Errorf("%v: got %v", q, err)
		}
	}
}
