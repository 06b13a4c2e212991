package warning

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func TestEditsOfListedEventsAndEndpoints(t *testing.T) {
	shop := func() *appv1.Spec {
		return &appv1.Spec{Events: []*appv1.EventSpec{{Name: "add"}, {Name: "pay"}},
			Actors: []*appv1.ActorSpec{{Name: "cart", Events: []*appv1.ActorEvent{{Name: "add", KeyField: "user"}},
				State: []*appv1.StateMember{{Name: "items", Json: "[]"}}}},
			Endpoints: []*appv1.EndpointSpec{{Name: "bank", Url: "https://bank.example/a"}}}
	}
	listen := func(s *appv1.Spec, event string) {
		s.Actors[0].Events = append(s.Actors[0].Events, &appv1.ActorEvent{Name: event, KeyField: "user"})
	}
	for want, edit := range map[string]func(*appv1.Spec){
		"": func(s *appv1.Spec) {
			s.Events = append(s.Events, &appv1.EventSpec{Name: "refund"})
			listen(s, "refund")
			s.Endpoints[0].TimeoutMicros++
		},
		"pay events call no cart": func(s *appv1.Spec) { listen(s, "pay") },
		"add events call no basket": func(s *appv1.Spec) {
			s.Actors = append(s.Actors, &appv1.ActorSpec{Name: "basket", Events: s.Actors[0].Events})
		},
		"of their guest instead of their user":   func(s *appv1.Spec) { s.Actors[0].Events[0].KeyField = "guest" },
		"the actor cart is removed":              func(s *appv1.Spec) { s.Actors = nil },
		"without the value of the removed items": func(s *appv1.Spec) { s.Actors[0].State[0].Name = "lines" },
		"the url of the endpoint bank changes":   func(s *appv1.Spec) { s.Endpoints[0].Url += "b" },
	} {
		next := shop()
		edit(next)
		got := slices.Concat(actorHarms(shop(), next), endpointHarms(shop(), next), listenerWarnings(shop(), next))
		if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := listenerWarnings(nil, shop()); len(got) > 0 {
		t.Errorf("got %q for a new app", got)
	}
}
