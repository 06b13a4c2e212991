package gateway_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// readingDesks answers the query "KIND KEY..." with the states of those grains, and ignores errors.
var readingDesks = grains.Kind[*wrapperspb.StringValue]{
	Name: "desk", Version: 1,
	Handlers: grains.Handlers[*wrapperspb.StringValue]{
		grains.On(func(_ *grains.Turn, s, e *wrapperspb.StringValue) error {
			s.Value += e.Value
			return nil
		}),
		grains.Query(func(v *grains.View, _, q *wrapperspb.StringValue) (*wrapperspb.StringValue, error) {
			words, reply := strings.Fields(q.Value), ""
			states, _ := grains.Read[*wrapperspb.StringValue](v, words[0], words[1:]...)
			for _, s := range states {
				reply += "[" + s.Value + "]"
			}
			return wrapperspb.String(reply), nil
		}),
	},
}

func TestQueryReadsOtherGrains(t *testing.T) {
	catalog, err := grains.NewCatalog(readingDesks.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	n := start(t, func(o *gateway.Options) { o.Catalog = catalog })
	for i, grain := range []string{"desk/1", "desk/2", "desk/2", "desk/2"} {
		n.publish(t, event(grain, "StringValue", fmt.Sprint(i), wrapperspb.String(fmt.Sprint(i))))
	}
	n.mu.Lock()
	n.failed = func(r *actors.Read) {
		if r.Get.Key == "down" && !r.Stale {
			r.Failed, r.Why = actors.Unavailable, "no leader"
		}
	}
	n.mu.Unlock()
	atSeq := func(seq uint64) func(*granaryv1.QueryRequest) {
		return func(r *granaryv1.QueryRequest) { r.At = &granaryv1.QueryRequest_AtSeq{AtSeq: seq} }
	}
	atSecondRecord := func(r *granaryv1.QueryRequest) {
		r.At = &granaryv1.QueryRequest_AtTime{AtTime: timestamppb.New(time.UnixMicro(memoryTime(2)))}
	}
	for _, c := range []struct {
		req  *granaryv1.QueryRequest
		code codes.Code
		want string
	}{
		{query("desk 2 new 1"), codes.OK, "[123][][0]"},
		{query("desk 2", atSeq(0)), codes.OK, "[]"},
		{query("desk 2", atSeq(1)), codes.OK, "[1]"},
		{query("desk 2", atSecondRecord), codes.OK, "[12]"},
		{query("desk 2 down"), codes.Unavailable, "reading desk/down"},
		{query("desk 2 down", func(r *granaryv1.QueryRequest) { r.Stale = true }), codes.OK, "[123][]"},
		{query("ghost 1"), codes.Internal, "which this binary lacks"},
	} {
		res, err := n.grains.Query(t.Context(), c.req)
		got := string(res.GetReply().GetValue()) + status.Convert(err).Message()
		if status.Code(err) != c.code || !strings.Contains(got, c.want) {
			t.Errorf("%v: got %q (%v), want %q", c.req, got, status.Code(err), c.want)
		}
	}
}
