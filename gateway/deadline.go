package gateway

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/excerpt"
)

// The Connect protocol's header for the time that the caller waits. It applies to every HTTP route.
const (
	timeoutHeader    = "Connect-Timeout-Ms"
	maxTimeoutDigits = 10
)

// withDeadline gives a request the deadline of its caller, if it names one.
func withDeadline(r *http.Request) (*http.Request, context.CancelFunc, *answer.Refusal) {
	text := r.Header.Get(timeoutHeader)
	if text == "" {
		return r, func() {}, nil
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || len(text) > maxTimeoutDigits {
		return nil, nil, answer.Invalid(answer.MalformedRequest, timeoutHeader,
			"%q is not a number of milliseconds with at most %d digits", excerpt.Of(text), maxTimeoutDigits)
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(ms)*time.Millisecond)
	return r.WithContext(ctx), cancel, nil
}
