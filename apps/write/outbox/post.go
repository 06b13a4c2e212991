package outbox

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/messaging/connector/endpoint"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// EndpointRefused is the error reason for an app whose endpoint the node cannot call. It is part of the public API.
const EndpointRefused = "ENDPOINT_REFUSED"

const maxFailureBytes = 300

var (
	errNoConnectors = errors.New("this binary has no connectors; build it with granary.Main")
	errOutdated     = errors.New("the outbox has changed since it was read")
)

// CheckEndpoints refuses a new URL that this node cannot call. An old one must not block an urgent edit.
func (s *Service) CheckEndpoints(before, next *appv1.Spec) error {
	for _, e := range next.Endpoints {
		if spec.Find(before.GetEndpoints(), e.Name).GetUrl() == e.Url {
			continue
		}
		err := errNoConnectors
		if s.Client != nil {
			err = s.Client.CheckEndpoint(endpoint.Endpoint{App: next.App, Name: e.Name, URL: e.Url})
		}
		if err != nil {
			return answer.InvalidCode(codes.FailedPrecondition, EndpointRefused, "endpoints."+e.Name, "%v", err)
		}
	}
	return nil
}

// post makes no attempt from the request's deadline on. None may outlast that, because the script then undoes it.
func (s *Service) post(ctx context.Context, key string, box *pb.Outbox, probe bool) (Outcome, error) {
	o := box.Queue[0]
	request, refusal := s.prepare(ctx, o)
	if refusal != nil {
		return Done, s.Report(ctx, key, refusal)
	}
	pause := s.readPause(ctx, key)
	if s.Apps.Now().UnixMicro() < pause.PausedUntil {
		return Paused, nil
	}
	repeat, err := s.Start(ctx, key, box)
	left := actorkind.Deadline(o).Sub(s.Apps.Now())
	if err != nil || left <= 0 {
		return Done, err
	}
	limited, cancel := context.WithTimeoutCause(ctx, left, errors.New("no response"))
	defer cancel()
	res, err := s.Client.Do(limited, request)
	var report *pb.Attempted
	switch {
	case ctx.Err() != nil:
		return Done, ctx.Err()
	case err != nil:
		report = retry(err, 0)
	case isDown(res.Status):
		report = Responded(o, res, repeat)
	default:
		return Up, s.Report(ctx, key, Responded(o, res, repeat))
	}
	switch {
	case res.Status == http.StatusTooManyRequests && res.RetryAfter > 0:
		s.pause(ctx, key, report.Failure, min(res.RetryAfter, maxPause))
	case probe && pause.Failure == "":
		s.pause(ctx, key, report.Failure, 0)
	}
	return Down, s.Report(ctx, key, report)
}

// prepare returns either what the client sends, or the report of why it cannot.
func (s *Service) prepare(ctx context.Context, o *pb.Outbound) (request endpoint.Request, refusal *pb.Attempted) {
	a, err := s.loadApp(ctx, o)
	switch {
	case err != nil && answer.Of(err).Reason == answer.UnknownApp:
		return request, &pb.Attempted{Results: []*pb.Result{failure(o, "the app was deleted")}}
	case err != nil:
		return request, retry(err, 0)
	case s.Client == nil:
		return request, retry(errNoConnectors, 0)
	}
	request, err = requestOf(a.Active.Spec, o.Request)
	if err != nil {
		return request, &pb.Attempted{Results: []*pb.Result{failure(o, "the outcome is unknown: "+err.Error())}}
	}
	return request, nil
}

// Start must precede each attempt of the HTTP request in an outbox that has just been read. It reports whether an
// earlier attempt may have been made.
func (s *Service) Start(ctx context.Context, key string, box *pb.Outbox) (repeat bool, _ error) {
	if !box.Untried {
		return true, nil
	}
	started := &pb.Started{}
	err := s.Grains.Ask(ctx, app.OutboxKind+"/"+key, &pb.Start{}, started)
	if err == nil && !started.First {
		err = errOutdated
	}
	return false, err
}

// isDown reports whether a status is about the whole endpoint. A 500 may be due to one request.
func isDown(status int) bool {
	return status == http.StatusTooManyRequests || status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
}

func retry(cause error, after time.Duration) *pb.Attempted {
	reason := excerpt.Message(strings.ToValidUTF8(cause.Error(), "?"), maxFailureBytes)
	return &pb.Attempted{Failure: reason, RetryAfter: after.Microseconds()}
}

// Responded returns the report of an attempt that has got a response. A 409 to a repeat is no result, because it
// may only say that an earlier attempt is still running.
func Responded(o *pb.Outbound, res endpoint.Response, repeat bool) *pb.Attempted {
	status := strings.TrimSpace(fmt.Sprintf("HTTP %d %s", res.Status, http.StatusText(res.Status)))
	result := &pb.Result{Request: o.Request.Id}
	switch {
	case res.Status == http.StatusRequestTimeout, res.Status == http.StatusTooManyRequests, res.Status >= 500,
		res.Status == http.StatusConflict && repeat:
		return retry(errors.New(status), res.RetryAfter)
	case o.Request.Then == "" && res.Status/100 != 2:
		result = failure(o, status)
	case o.Request.Then == "":
		result.Text = "null"
	case len(res.Body) > endpoint.MaxResponseBytes:
		result = failure(o, fmt.Sprintf("the outcome is unknown: %s, but the response has more than %d KiB", status,
			endpoint.MaxResponseBytes>>10))
	default:
		result.Text = resultOf(res)
	}
	return &pb.Attempted{Results: []*pb.Result{result}}
}
