package actorcalls

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/rpcretry"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Driver returns the feed for a run with [driver.Options.Callers]. A read gets an actor's state.
func (f *Feed) Driver() driver.Feed[Call] {
	return driver.Feed[Call]{Next: f.Next, Call: f.send, Read: read}
}

// send repeats a call after temporary errors, and counts its outcome. A rejection is an answer, so the driver counts
// it as acknowledged.
func (f *Feed) send(ctx context.Context, conn grpc.ClientConnInterface, call Call) (duplicate bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, f.giveUp)
	defer cancel()
	var response *appv1.CallActorResponse
	var attempts uint64
	err := rpcretry.Call(ctx, f.giveUp, func() (err error) {
		attempts++
		response, err = appv1.NewActorServiceClient(conn).CallActor(ctx, call)
		return err
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	r, st := &f.report, status.Convert(err)
	m, reason := r.method(call), st.Message()
	r.Retries += attempts - 1
	switch {
	case err == nil:
		r.Succeeded++
		m.Succeeded++
		return response.GetDuplicate(), nil
	case driver.Reason(st) == answer.Rejected:
		r.Rejected++
		m.Rejected++
		m.RejectionReasons.add(reason)
		return false, nil
	case st.Code() == codes.Canceled:
		reason, err = "no result before the run ended", client.ErrUnknown
	case rpcretry.Allowed(st.Code()):
		reason, err = "no result after retries: "+reason, client.ErrUnknown
	}
	r.Errors++
	m.Errors++
	m.ErrorReasons.add(reason)
	return false, err
}

func read(ctx context.Context, conn grpc.ClientConnInterface, of Call) error {
	request := &appv1.GetActorRequest{App: of.App, Actor: of.Actor, Key: of.Key}
	_, err := appv1.NewActorServiceClient(conn).GetActor(ctx, request)
	return err
}
