package archiver

import (
	"context"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/internal/entry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

func TestSlowFollowerDoesNotDelaySealing(t *testing.T) {
	type timeoutKey struct{}
	var now time.Duration
	takes, copies := map[uint64]time.Duration{2: time.Hour}, map[uint64]int{}
	a := New(Config{Node: 1, Directory: directory.New(func() int64 { return now.Microseconds() }),
		WithTimeout: func(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
			return context.WithValue(ctx, timeoutKey{}, d), func() {}
		},
		Call: func(ctx context.Context, node uint64, _ *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
			timeout, ok := ctx.Value(timeoutKey{}).(time.Duration)
			if !ok {
				timeout = time.Minute
			}
			if now += min(takes[node], timeout); takes[node] > timeout {
				return nil, context.DeadlineExceeded
			}
			copies[node]++
			return &peerv1.ArchiveResponse{}, nil
		}})
	// seal offers a segment per second, and returns the simulated time that it spent waiting.
	seal := func(segments int) (waited time.Duration, err error) {
		clear(copies)
		for i := 0; i < segments && err == nil; i++ {
			now += time.Second
			start, nodes := now, []uint64{1, 2, 3}
			err = a.offer(t.Context(), entry.Segment{}, nodes, func(holds func(uint64) bool) bool {
				return quorum(nodes, holds)
			})
			waited += now - start
		}
		return waited, err
	}
	_, _ = seal(1)
	if waited, err := seal(300); err != nil || waited > 15*time.Second || copies[3] != 300 {
		t.Errorf("with a stalled follower: waited %v for copies %v: %v", waited, copies, err)
	}
	takes[2], takes[3] = 10*time.Second, time.Hour
	if _, err := seal(3); err != nil || copies[2] != 3 {
		t.Errorf("with a slow follower that the quorum needs: copies %v: %v", copies, err)
	}
	takes[2] = time.Hour
	if _, err := seal(1); err == nil {
		t.Error("succeeded without a quorum")
	}
	clear(takes)
	_, _ = seal(61)
	if _, err := seal(5); err != nil || copies[2] != 5 || copies[3] != 5 {
		t.Errorf("after recovery: copies %v: %v", copies, err)
	}
}
