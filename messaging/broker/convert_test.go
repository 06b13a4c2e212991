package broker

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/grains"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// convertTo returns what becomes of a message, or of the text of a topic message, for a kind that takes an E.
func convertTo[E proto.Message](t *testing.T, from any) (proto.Message, error) {
	kind := grains.Kind[grains.NoState]{Name: "sink", Version: 1, Handlers: grains.Handlers[grains.NoState]{
		grains.On(func(*grains.Turn, grains.NoState, E) error { return nil }),
	}}.MustDefine()
	m := &pb.Message{Data: fmt.Append(nil, from)}
	if typed, ok := from.(proto.Message); ok {
		m.Type = string(proto.MessageName(typed))
		m.Data, _ = proto.Marshal(typed)
	}
	typ := kind.Events()[0]
	payload, err := payloadAs(typ, delivery{Message: m}, true)
	if err != nil {
		return nil, err
	}
	event := typ.New()
	if bad := proto.Unmarshal(payload, event); bad != nil {
		t.Fatal(bad)
	}
	return event, nil
}

func decidedOn(json string) *appv1.Decided {
	return &appv1.Decided{App: "shop", Event: "order", Json: json,
		Decision: &appv1.Decision{Id: "generated", Outcome: "decline", Rule: "large"}}
}

func TestConversionByFieldNames(t *testing.T) {
	featured := decidedOn(`{"lease_duration":"9s"}`)
	featured.Decision.Features = []string{"lease.duration"}
	featured.Decision.Row = &appv1.FeatureRow{Values: []*appv1.Value{{Kind: &appv1.Value_StringValue{StringValue: "0s"}}}}
	zeroLease := &pb.ExtendRequest{LeaseDuration: WithDefaults(nil).LeaseDuration}
	zeroLease.LeaseDuration.Reset()
	const none = "none of the fields amount, padding"
	measured := convertTo[*probev1.Measured]
	for name, c := range map[string]struct {
		convert func(*testing.T, any) (proto.Message, error)
		from    any
		want    any // an event, or a part of the error
	}{
		"member of the event": {measured, decidedOn(`{"amount":70}`), &probev1.Measured{Amount: 70}},
		"zero in the event":   {measured, decidedOn(`{"amount":0}`), &probev1.Measured{}},
		"wrong type":          {measured, decidedOn(`{"amount":"much"}`), "does not fit the field amount"},
		"one of two fits":     {convertTo[*probev1.Append], decidedOn(`{"amount":0.5,"value":7}`), "the field amount"},
		"null in the event":   {measured, decidedOn(`{"amount":null}`), &probev1.Measured{}},
		"other event":         {measured, decidedOn(`{"cents":70}`), none},
		"outcome is the app's": {convertTo[*appv1.Decision], decidedOn(`{"outcome":"approve","rule":"x","points":3}`),
			&appv1.Decision{Id: "generated", Outcome: "decline", Rule: "large", Points: proto.Int32(3)}},
		"message comes first": {convertTo[*appv1.Labelled], decidedOn(`{"app":"other","id":7}`),
			&appv1.Labelled{App: "shop", Event: "order", Id: "7"}},
		"feature comes first": {convertTo[*pb.ExtendRequest], featured, zeroLease},
		"unknown enum":        {convertTo[*pb.Subscription], decidedOn(`{"mode":"fast"}`), "the field mode"},
		"value of an actor": {measured, &appv1.ActorMessage{Json: `{"amount":9007199254740993}`},
			&probev1.Measured{Amount: 1<<53 + 1}},
		"scalar of an actor": {convertTo[*probev1.Append], &appv1.ActorMessage{Json: `5`}, &probev1.Append{Value: 5}},
		"object of an actor": {convertTo[*probev1.Append], &appv1.ActorMessage{Json: `{"value":5}`},
			&probev1.Append{Value: 5}},
		"other actor":         {measured, &appv1.ActorMessage{App: "a", Json: `{"cents":1}`}, none},
		"label":               {measured, &appv1.Labelled{App: "a"}, none},
		"other stream":        {measured, &probev1.Announced{}, none},
		"zero in a stream":    {measured, &probev1.Received{Value: 1}, &probev1.Measured{}},
		"other JSON":          {measured, `{"cents":70}`, none},
		"zero in JSON":        {measured, `{"amount":0,"cents":70}`, &probev1.Measured{}},
		"empty JSON":          {measured, `{}`, &probev1.Measured{}},
		"event without field": {convertTo[*emptypb.Empty], decidedOn(`{"cents":70}`), &emptypb.Empty{}},
	} {
		got, err := c.convert(t, c.from)
		if want, ok := c.want.(proto.Message); ok && (err != nil || !proto.Equal(got, want)) ||
			!ok && !strings.Contains(fmt.Sprint(err), c.want.(string)) {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
		}
	}
}
