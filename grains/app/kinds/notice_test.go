package kinds

import (
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/runtime/postpone"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (c memoryCluster) applyWithListener(source string) *pb.App {
	source += "\nactors: {a: {file: a.star, events: {sale: card}}}"
	script := func(_, _ string) (string, error) { return "def on_sale(ctx, event, decision): pass", nil }
	s, _, err := spec.CheckWith(source, nil, script)
	if err != nil {
		c.t.Fatal(err)
	}
	c.publish(app.RegistryGrain("shop"), grainstest.Event{Message: &pb.Apply{Source: source, Spec: s}})
	return c.app()
}

func saleForActors() *pb.Event { return &pb.Event{Type: "sale", Json: `{"card":"a"}`, ForActors: true} }

func TestFirstTurnCallsTheActorsEvenWithAnOutdatedApp(t *testing.T) {
	for _, source := range []string{shop, shop + "decide: {sale: {otherwise: decline}}"} {
		c, owner := newMemoryCluster(t), &pb.Entity{}
		appState := c.applyWithListener(source)
		var next proto.Message = saleForActors()
		var calling []int
		for turn, degraded := range []bool{true, true, false} {
			_, effects := c.route(owner, next, grains.Copy[proto.Message]{State: appState, Seq: 1, Degraded: degraded})
			if slices.ContainsFunc(effects, func(e grains.Effect) bool { return e.To.Kind == app.ActorKind }) {
				calling = append(calling, turn)
			}
			due := &pb.RecheckDue{}
			if degraded && due.UnmarshalVT(effects[len(effects)-1].Payload) == nil {
				next = due.Recheck
			}
		}
		if !slices.Equal(calling, []int{0}) {
			t.Errorf("the turns %v have called the actor, want only the first", calling)
		}
	}
}

func TestEventForActorsWaitsForAnAppThatHasThem(t *testing.T) {
	if !appLookup(saleForActors()).Required {
		t.Error("the event does not need a copy of the app")
	}
	if appLookup(&pb.Event{Type: "sale"}).Required {
		t.Error("other events need a copy of the app")
	}
	c := newMemoryCluster(t)
	outdated := grains.Copy[proto.Message]{State: c.apply(shop), Seq: 1, Degraded: true}
	handler, _ := entitykind.Kind.MustDefine().Event(app.EventType)
	in := grains.Input{Grain: app.EntityRef("shop/card/a"), Seq: 1, Now: c.Now().UnixMicro(),
		Reads: &grains.TurnReads{Copies: map[grains.Ref]grains.Copy[proto.Message]{app.RegistryRef("shop"): outdated}}}
	out := new(grains.Runner).Run(handler, in, &pb.Entity{}, saleForActors())
	if !errors.Is(out.Err, postpone.Err) {
		t.Errorf("a copy without the actors gives %v", out.Err)
	}
}
