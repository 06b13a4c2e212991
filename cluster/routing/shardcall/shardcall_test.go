package shardcall

import (
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shards answers reads with respond. A read that it returns false for stays unanswered.
type shards struct {
	routing.Router
	count   int
	respond func(shard uint64, r *actors.Read) bool
}

func (s *shards) Table() routing.Table { return routing.NewTable(s.count) }

func (s *shards) Read(shard uint64, r *actors.Read) error {
	if s.respond(shard, r) {
		r.Done(r)
	}
	return nil
}

type instantClock struct{ now time.Time }

func (c *instantClock) Now() time.Time { return c.now }

func (c *instantClock) Wait(_ context.Context, done <-chan struct{}, timeout time.Duration) bool {
	select {
	case <-done:
		return true
	default:
		c.now = c.now.Add(timeout)
		return false
	}
}

func TestWaitEndsWithItsCause(t *testing.T) {
	silent := &shards{count: 1, respond: func(uint64, *actors.Read) bool { return false }}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(routing.ErrStopping)
	if err := (Caller{Router: silent}).Fetch(ctx, 1, &actors.Read{}); answer.Of(err).Reason != answer.Stopping().Reason {
		t.Errorf("stopping: %v", err)
	}
	err := Caller{silent, &instantClock{}}.Fetch(t.Context(), 1, &actors.Read{})
	if err == nil || !strings.Contains(err.Error(), "did not respond in time") {
		t.Errorf("silent shard: %v", err)
	}
}

func TestScatterFailsAfterASplit(t *testing.T) {
	s := &shards{count: 3}
	s.respond = func(uint64, *actors.Read) bool { s.count = 4; return true }
	var results []error
	for _, err := range (Caller{Router: s}).Scatter(t.Context(), s.Table(), func(shard uint64) *actors.Read {
		return map[uint64]*actors.Read{1: {}, 3: {}}[shard]
	}) {
		results = append(results, err)
	}
	if len(results) != 3 || results[0] != nil || results[1] != nil || results[2] == nil {
		t.Errorf("got %v", results)
	}
}

func TestRetry(t *testing.T) {
	unavailable := &answer.Refusal{Message: "no leader", RetryAfter: time.Second}
	for _, c := range []struct {
		err      error
		failures int
		attempts int
		want     string
	}{
		{unavailable, 2, 3, ""},
		{unavailable, 100, 7, "shard 1: no leader"},
		{&answer.Refusal{Message: "invalid"}, 100, 1, "shard 1: invalid"},
		{routing.ErrTooLarge, 100, 1, routing.ErrTooLarge.Error()},
	} {
		attempts, got := 0, ""
		caller := Caller{&shards{count: 1}, &instantClock{time.Unix(1, 0)}}
		if err := caller.Retry(t.Context(), 0, 5*time.Second, func(uint64) error {
			if attempts++; attempts > c.failures {
				return nil
			}
			return c.err
		}); err != nil {
			got = err.Error()
		}
		if got != c.want || attempts != c.attempts {
			t.Errorf("%v: %q after %d attempts", c.err, got, attempts)
		}
	}
}

// Nodes of earlier releases send and expect these bytes.
func TestEncodingsAreStable(t *testing.T) {
	type count struct{ Deleted int }
	if got := string(JSON.encodeResponse(&count{2}, nil)); got != `{"Value":{"Deleted":2},"Error":""}` {
		t.Errorf("JSON: %s", got)
	}
	var n count
	if err := JSON.decodeResponse([]byte(`{"Value":{"Deleted":3},"Error":""}`), &n); err != nil || n.Deleted != 3 {
		t.Errorf("JSON: %v, %v", n, err)
	}
	if err := JSON.decodeResponse(JSON.encodeResponse(nil, errors.New("full")), &n); err == nil || err.Error() != "full" {
		t.Errorf("JSON error: %v", err)
	}
	res := &v1.GetResponse{Grain: "a/b"}
	const bare = "0a03612f62"
	if got := hex.EncodeToString(Bare.encodeResponse(res, nil)); got != bare {
		t.Errorf("Bare: %s", got)
	}
	url := hex.EncodeToString([]byte("type.googleapis.com/granary.v1.GetResponse"))
	if got := hex.EncodeToString(Status.encodeResponse(res, nil)); got != "1a330a2a"+url+"1205"+bare {
		t.Errorf("Status: %s", got)
	}
	err := Status.decodeResponse(Status.encodeResponse(nil, answer.Stopping()), res)
	if r := answer.Of(err); r.Reason != answer.Stopping().Reason || r.RetryAfter != answer.Stopping().RetryAfter {
		t.Errorf("Status refusal: %+v", r)
	}
}
