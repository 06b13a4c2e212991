package importer

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// publisher sends the events of a kind, one batch at a time.
type publisher struct{ Options }

func (publisher) ahead() int                    { return 0 }
func (publisher) start(context.Context, *batch) {}
func (publisher) close()                        {}

func (p publisher) wait(ctx context.Context, b *batch) ([]outcome, error) {
	events, results := make([]*granaryv1.Event, len(b.items)), make([]*granaryv1.Result, len(b.items))
	for i, it := range b.items {
		if events[i] = it.event(); p.History {
			setFlag(events[i], "history", true)
		}
		events[i].Source, events[i].Id = "import:"+p.Source, b.ids[i]
	}
	if err := p.publish(ctx, events, results); err != nil {
		return nil, err
	}
	if err := p.resolveConflicts(ctx, events, results); err != nil {
		return nil, err
	}
	outcomes := make([]outcome, len(results))
	for i, r := range results {
		o, code := outcome{duplicate: r.GetDuplicate()}, codes.Code(r.GetStatus().GetCode())
		if code != codes.OK {
			o.problem = events[i].GetGrain() + ": " + r.GetStatus().GetMessage()
		}
		if code == codes.Internal && r.GetSeq() > 0 { // an operator may retry a dead letter
			o.problem, o.delivered = o.problem+"; see granary deadletter ls", true
		}
		outcomes[i] = o
	}
	return outcomes, nil
}

// publish fills in the result of each event, or returns an error if any is unknown. It cannot use a producer session,
// which deduplicates by sequence and ignores ids. A request is halved if it is too large, or to find the invalid event
// for which the gateway refused all of it.
func (o Options) publish(ctx context.Context, events []*granaryv1.Event, results []*granaryv1.Result) error {
	request := granaryv1.PublishRequest{Events: events}
	err := status.Error(codes.InvalidArgument, "the event is too large")
	if len(events) <= client.MaxBatchEvents && request.SizeVT() <= client.MaxBatchBytes {
		err = o.publishWithRetries(ctx, events, results)
	}
	if status.Code(err) != codes.InvalidArgument {
		return err
	}
	half := len(events) / 2
	if half == 0 {
		results[0] = &granaryv1.Result{Status: status.Convert(err).Proto()}
		return nil
	}
	if err := o.publish(ctx, events[:half], results[:half]); err != nil {
		return err
	}
	return o.publish(ctx, events[half:], results[half:])
}

func (o Options) publishWithRetries(ctx context.Context, events []*granaryv1.Event, results []*granaryv1.Result) error {
	backoff := retry.Backoff{Within: o.RetryFor}
	for {
		progress, err := o.publishOnce(ctx, events, results)
		if progress {
			backoff.Restart()
		}
		if st := status.Convert(err); !rpcretry.Allowed(st.Code()) || !backoff.Wait(ctx, rpcretry.Delay(st.Proto())) {
			return err
		}
	}
}

// publishOnce sends the events that have no result yet. It returns an error if some still have none.
func (o Options) publishOnce(
	ctx context.Context, events []*granaryv1.Event, results []*granaryv1.Result,
) (progress bool, err error) {
	var request granaryv1.PublishRequest
	var open []int
	for i, e := range events {
		if results[i] == nil {
			request.Events, open = append(request.Events, e), append(open, i)
		}
	}
	if len(open) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	response, err := granaryv1.NewEventServiceClient(o.Conn).Publish(ctx, &request)
	if n := len(response.GetResults()); err == nil && n != len(open) {
		return false, fmt.Errorf("the node returned %d results for %d events", n, len(open))
	}
	for i, r := range response.GetResults() {
		if rpcretry.Allowed(codes.Code(r.GetStatus().GetCode())) {
			err = status.ErrorProto(r.GetStatus())
		} else {
			results[open[i]], progress = r, true
		}
	}
	return progress, err
}
