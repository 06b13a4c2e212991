package gateway_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/structpb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func visitObjects(ids ...any) *appv1.SendEventsRequest {
	req := visits(0, 0)
	for _, id := range ids {
		req.Objects = append(req.Objects, orPanic(structpb.NewStruct(map[string]any{"id": id, "user": "u"})))
	}
	return req
}

func TestAppEventsAsObjects(t *testing.T) {
	s := startApp(t)
	s.admin.expect("", sendEvents, visitObjects(1, 1<<53-1, "9007199254740993"))
	stream := s.admin.streamBatches(visitObjects(1, 2))
	_ = stream.CloseSend()
	expectAnswers(t, stream, "", 1)
	res := orPanic(appv1.NewAppServiceClient(s.admin.conn).SendEvents(t.Context(), visits(1<<53-1, 1)))
	if len(res.Duplicates) != 1 {
		t.Errorf("the same event as text: got %v, want a duplicate", res)
	}

	nested := func(levels int) (v any) {
		for range levels {
			v = []any{v}
		}
		return v
	}
	both := visitObjects(3)
	both.Events = visits(4, 1).Events
	for want, req := range map[string]*appv1.SendEventsRequest{
		"objects[1].id: a number of 2^53": visitObjects(3, 1<<53+1),
		"objects[0].id: NaN":              visitObjects(math.NaN()),
		"nested more than 64":             visitObjects(nested(65)),
		"NESTED_TOO_DEEP":                 visitObjects(nested(6000)),
		"at most 1000":                    visitObjects(slices.Repeat([]any{3}, 1001)...),
		"only one of them":                both,
	} {
		got := fmt.Sprintf("%+v", s.admin.call(sendEvents, req))
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
	s.expectVisits(4)
}

func TestDeepArgumentsOfAnActorAreRefused(t *testing.T) {
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: a\nactors: {box: {file: box.star}}",
		Scripts: map[string]string{"box.star": "def put(ctx, **args):\n    pass\n"}})
	for levels, want := range map[int]string{
		31: "", 32: "INVALID_ARGUMENTS", 65: "INVALID_ARGUMENTS", 3000: "INVALID_ARGUMENTS", 300_000: "NESTED_TOO_DEEP",
	} {
		req := &appv1.CallActorRequest{App: "a", Actor: "box", Key: "k", Method: "put"}
		req.ProtoReflect().SetUnknown(protobufField(6, bomb(levels))) // the field object
		got := s.admin.call(appv1.ActorService_CallActor_FullMethodName, req)
		if got.reason != want || want == "" && got.code != 0 {
			t.Errorf("%d levels: got %+v, want the reason %q", levels, got, want)
		}
	}
}
