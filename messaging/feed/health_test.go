package feed

import (
	"context"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/problem"
)

func TestSlowlyFailingViewStaysReported(t *testing.T) {
	board, polls := &problem.Board{}, 0
	recovered := func(context.Context) bool {
		if polls++; len(board.List()) != 1 {
			t.Error("the problem was cleared before the view recovered")
		}
		return polls == 3
	}
	h := &health{feed: feed{typ: viewFeed, subject: "v", recovered: recovered}, board: board,
		failures: newFailures().WithLabelValues("view", "v")}
	const attempt = 65 * time.Second
	for i := range 2 {
		start := time.Unix(0, 0).Add(time.Duration(i) * attempt)
		if h.failed(&answer.Refusal{RetryAfter: time.Second}, start, start.Add(attempt)); len(board.List()) != i {
			t.Fatalf("after %d retryable failures: %v", i+1, board.List())
		}
	}
	if h.clearOnRecovery(t.Context(), time.Millisecond); polls != 3 || len(board.List()) != 0 {
		t.Errorf("after %d polls: %v", polls, board.List())
	}
}
