package intake_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/typepb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestIgnoreUnknownJSON(t *testing.T) {
	handle := grains.On(func(*grains.Turn, grains.NoState, *typepb.Type) error { return nil })
	for _, c := range []struct {
		json             string
		ignore, accepted bool
	}{
		{`{"extra":1}`, false, false},
		{`{"extra":1,"fields":[{"extra":{},"kind":"TYPE_BOOL"}]}`, true, true},
		{`{"fields":[{"kind":"TYPO"}]}`, true, false},
		{`{"name":1}`, true, false},
	} {
		kinds, err := grains.NewCatalog(grains.Kind[grains.NoState]{
			Name: "box", Version: 1, IgnoreUnknownJSON: c.ignore, Handlers: grains.Handlers[grains.NoState]{handle},
		}.MustDefine())
		payload := &structpb.Struct{}
		if err != nil || payload.UnmarshalJSON([]byte(c.json)) != nil {
			t.Fatal(c, err)
		}
		e := &granaryv1.Event{Grain: "box/1", Type: "Type", Payload: &granaryv1.Event_Json{Json: payload}}
		in, g := intake.New(kinds, func() routing.Table { return table }), intake.NewGroup()
		r := in.Take(&intake.Request{Events: []*granaryv1.Event{e}}, now, g)
		if r != nil || (len(g.Refused) == 0) != c.accepted {
			t.Errorf("%+v: %v, %v", c, r, g.Refused)
		}
	}
}
