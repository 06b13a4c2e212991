package replay_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli/demo"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/catalog"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// demoTraffic returns a function that generates about n more events of every application.
func demoTraffic() func(n int) []*v1.Event {
	var apps []demo.Generator
	for _, kind := range demo.Kinds() {
		if app := demo.Find(kind); kind == app.Kinds[0] {
			apps = append(apps, app.New(rand.New(rand.NewPCG(1, 1))))
		}
	}
	now, value := time.Now().Add(-time.Minute), uint64(0)
	return func(n int) (events []*v1.Event) {
		for range n {
			now, value = now.Add(20*time.Millisecond), value+1
			grain, to := fmt.Sprint("probe/", value%7), fmt.Sprint(value%5)
			events = append(events, event(grain, &probev1.Question{Value: value, To: to}),
				event(grain, &probev1.Remind{Value: value, AfterMicros: int64(value % 2 * 1e9)}),
				event(grain, &probev1.Forget{Value: value - 7}))
			for _, generate := range apps {
				for _, e := range generate(now) {
					if e.Time.IsZero() {
						e.Time = now
					}
					events = append(events, event(e.Grain, e.Payload))
					events[len(events)-1].Time = timestamppb.New(e.Time)
				}
			}
		}
		return events
	}
}

func TestBuiltinKindsDoNotDiffer(t *testing.T) {
	t.Parallel()
	r, traffic := standalone(t, catalogOf(catalog.Definitions()...), 2), demoTraffic()
	_, _, exit := r.run("fraud policy apply -", "review_threshold: 0.1")
	if exit != 0 {
		t.Fatal("cannot apply a policy")
	}
	r.publish(traffic(800)...)
	r.must("shard split 1")
	r.must("grain delete account/1 --yes")
	r.must("grain delete probe/1 --yes")
	r.publish(traffic(300)...)
	r.seal()
	r.publish(traffic(300)...)
	testkit.Eventually(t, "the model reports its error", func() bool {
		r.publish(traffic(20)...)
		return r.replay("granary.monitor", "").Events > 0
	})
	for _, kind := range catalog.Builtin().Without(api.HiddenKind).Kinds() {
		for _, source := range []string{"", r.fromArchive()} {
			got := r.replay(kind.Name+" --exit-code"+source, "")
			if got.exit != 0 || source == "" && (got.Events == 0 || got.UnverifiedStates > 0) {
				out, _, _ := r.run("replay "+kind.Name+source, "")
				t.Errorf("%s%s: %s", kind.Name, source, out)
			}
		}
	}
}
