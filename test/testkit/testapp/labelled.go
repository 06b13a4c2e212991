package testapp

import (
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Labelled returns the messages that the stream of labels has so far, by their event time.
func Labelled(t testing.TB, conn grpc.ClientConnInterface) (all []*appv1.Labelled) {
	t.Helper()
	c := New(t, conn)
	feed, err := v1.NewStreamServiceClient(conn).Subscribe(t.Context(), &v1.SubscribeRequest{UntilLive: true,
		Source: &v1.SubscribeRequest_Stream{Stream: app.LabelStream},
		From:   &v1.SubscribeRequest_Start{Start: v1.SubscribeStart_SUBSCRIBE_START_BEGINNING}})
	c.check(err)
	for live := false; !live; {
		res, err := feed.Recv()
		c.check(err)
		for _, item := range res.Items {
			m := &appv1.Labelled{}
			c.check(m.UnmarshalVT(item.GetMessage().PayloadProtobuf))
			all = append(all, m)
		}
		live = res.Live
	}
	slices.SortStableFunc(all, func(a, b *appv1.Labelled) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	return all
}
