package gateway_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// brokenShard is a router on which the journal of shard 1 cannot be read while cause is set.
type brokenShard struct {
	routing.Router
	cause *atomic.Pointer[error]
}

func (b brokenShard) Entries(
	ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	if cause := b.cause.Load(); cause != nil && shard == 1 {
		return nil, after, &routing.EntryError{Shard: shard, Index: after.Index + 1, Err: *cause}
	}
	return b.Router.Entries(ctx, shard, after, upto, maxBytes)
}

// words returns a word for each of 26 keys.
func words(suffix string) string {
	return strings.Join(strings.Split("abcdefghijklmnopqrstuvwxyz", ""), suffix+" ") + suffix
}

// drain pulls and acknowledges first attempts until done holds for what it has received.
func (q *queues) drain(got []string, done func(got []string) bool) []string {
	testkit.Eventually(q, "the messages", func() bool {
		res, err := q.Pull(q.Context(), &pb.PullRequest{Subscription: "s", MaxMessages: 7})
		if err != nil && status.Code(err) != codes.Unavailable {
			q.Fatal(err)
		}
		for _, m := range res.GetMessages() {
			if got = append(got, string(m.Data)); m.Attempt != 1 {
				q.Errorf("%s has attempt %d", m.Data, m.Attempt)
			}
		}
		if len(res.GetMessages()) > 0 {
			q.want("", q.ack(res))
		}
		return done(got)
	})
	return got
}

func TestQueueFlowsAroundAnUnreadableShard(t *testing.T) {
	t.Parallel()
	for name, failure := range map[string]error{
		"archive": routing.ErrArchiveUnavailable, "segment": routing.ErrSegmentMissing,
	} {
		t.Run(name, func(t *testing.T) {
			q, cause := startQueues(t, &pb.Subscription{}), &atomic.Pointer[error]{}
			q.stop()
			q.wrap = func(r routing.Router) routing.Router { return brokenShard{r, cause} }
			q.start()
			q.publish(words("1"))
			q.expect("x", words("1"))
			orPanic(q.Release(t.Context(), &pb.ReleaseRequest{Subscription: "s", Consumer: "x"}))
			cause.Store(&failure)
			q.publish(words("2"))

			got := q.drain(nil, func(got []string) bool {
				return slices.ContainsFunc(got, func(word string) bool { return word[1] == '2' })
			})
			if stalled := q.status().Stalled; len(stalled) != 1 || stalled[0].Shard != 1 {
				t.Errorf("stalled: %v", stalled)
			}
			cause.Store(nil)
			got = q.drain(got, func(got []string) bool { return len(got) >= 52 })
			slices.SortStableFunc(got, func(a, b string) int { return int(a[0]) - int(b[0]) })
			for i, word := range got {
				if want := string([]byte{'a' + byte(i/2), '1' + byte(i%2)}); word != want {
					t.Fatalf("by key: %v", got)
				}
			}
			if s := q.status(); len(s.Stalled) > 0 || s.Lag > 0 || s.LastError != "" {
				t.Errorf("afterwards: %v", s)
			}
		})
	}
}

func TestQueueCountsAnAbandonedSegment(t *testing.T) {
	q, objects := startQueues(t, &pb.Subscription{}), archive.NewDir(vfs.NewMem(), "archive")
	q.stop()
	q.options.Archive.Shared = objects
	q.start()
	q.publish(words("1"))
	q.compact()
	q.publish(words("2"))
	q.stop()
	var lost []string
	for _, o := range orPanic(objects.List(t.Context(), "")) {
		if strings.Contains(o.Name, "/1-") && strings.HasSuffix(o.Name, ".seg") {
			lost = append(lost, o.Name)
			q.want("", objects.Delete(t.Context(), o.Name))
		}
	}
	q.start()
	_, err := q.Pull(t.Context(), &pb.PullRequest{Subscription: "s", Wait: durationpb.New(time.Millisecond)})
	if status.Code(err) != codes.Unavailable || len(q.status().Stalled) != 2 {
		t.Errorf("pull: %v; status: %v", err, q.status())
	}
	for _, name := range lost {
		res := orPanic(granaryv1.NewStorageServiceClient(q.conn).AbandonSegment(t.Context(),
			&granaryv1.AbandonSegmentRequest{Segment: name, Confirm: true}))
		if !slices.Contains(res.Streams, "t") {
			t.Errorf("the topic is not named: %v", res)
		}
	}
	q.drain(nil, func(got []string) bool { return len(got) == 26 })
	if s := q.status(); s.Gaps != 2 || s.Lag != 0 || len(s.Stalled) > 0 {
		t.Errorf("afterwards: %v", s)
	}
}
