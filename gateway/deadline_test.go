package gateway_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestHandlersGetTheDeadlineOfHTTPCallers(t *testing.T) {
	t.Parallel()
	n := start(t, inspecting(func(ctx context.Context, _ string, _ any) error {
		deadline, ok := ctx.Deadline()
		if !ok {
			return status.Error(codes.Aborted, "no deadline")
		}
		return status.Errorf(codes.Aborted, "%v left", time.Until(deadline).Round(time.Hour))
	}))
	for path, body := range map[string]string{
		publishPath:                      `{}`,
		"/apps/shop/events/pay":          `{}`,
		"/apps/shop/actors/cart/ada/add": `{}`,
		"/v1/events":                     `[]`,
	} {
		for timeout, want := range map[string]string{
			"": "no deadline", "7200000": "2h0m0s left", "2s": "not a number of milliseconds", "12345678901": "10 digits",
		} {
			req := orPanic(http.NewRequestWithContext(t.Context(), "POST", "http://"+n.addr+path, strings.NewReader(body)))
			req.Header.Set("Content-Type", "application/json")
			if path == "/v1/events" {
				req.Header.Set("Content-Type", "application/cloudevents-batch+json")
			}
			if timeout != "" {
				req.Header.Set("Connect-Timeout-Ms", timeout)
			}
			res := orPanic(n.web.Do(req))
			got := string(orPanic(io.ReadAll(res.Body)))
			res.Body.Close()
			if !strings.Contains(got, want) {
				t.Errorf("%s with the timeout %q: got %s, want %q", path, timeout, got, want)
			}
		}
	}
}
