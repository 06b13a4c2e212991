package integration

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/replication/reserve"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/retention"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

const relayScript = `
def say(ctx, text):
    ctx.state["n"] += 1
    ctx.publish(text)
    return ctx.state["n"]

def close(ctx):
    ctx.delete()

def hop(ctx, left):
    ctx.state["n"] += 1
    if left > 0:
        ctx.call("relay/%d" % (left % 7), "hop", {"left": left - 1})
    else:
        ctx.publish("arrived")

def churn(ctx):
    ctx.publish("busy")
    ctx.after("again", 1, "churn", {})
    ctx.call("relay/0", "hop", {"left": 9000})
`

func (c *cluster) applyRelays(name, options string) {
	c.T.Helper()
	req := &appv1.ApplyAppRequest{Scripts: map[string]string{"relay.star": relayScript}, Confirm: true,
		Source: fmt.Sprintf("{app: %s, actors: {relay: {file: relay.star, state: {n: 0}, %s}}}", name, options)}
	testkit.SucceedsSoon(c.T, func() error { return errorOf(c.Apps().ApplyApp(c.T.Context(), req)) })
}

// callRelay uses its arguments as the idempotency key.
func (c *cluster) callRelay(name, key, method, args string) (res *appv1.CallActorResponse) {
	c.T.Helper()
	c.Retry(codes.OK, func() (err error) {
		res, err = appv1.NewActorServiceClient(c.Conn).CallActor(c.T.Context(),
			&appv1.CallActorRequest{App: name, Actor: "relay", Key: key, Method: method, Json: args, RequestId: args})
		return err
	})
	return res
}

// say returns once the outlet has the message.
func (c *cluster) say(name, key, text string) string {
	c.T.Helper()
	res := c.callRelay(name, key, "say", fmt.Sprintf(`{"text":%q}`, text))
	c.Must(c.Services().Barrier.AwaitAll(c.T.Context()))
	return res.Json
}

func (c *cluster) countRows(source scan.Source, name, prefix string) (rows int) {
	c.T.Helper()
	request := scan.Request{Source: source, Name: name, Keys: scan.Prefix(prefix)}
	for page, err := range scan.Serial(c.Services().Grains.Caller).Pages(c.T.Context(), request) {
		c.Must(err)
		rows += len(page.Rows)
	}
	return rows
}

// histories returns the numbers of records of an app's actors and of its outlets.
func (c *cluster) histories(name string) string {
	c.T.Helper()
	return fmt.Sprint(c.countRows(scan.Events, app.ActorKind, name+"/"),
		c.countRows(scan.Events, app.OutletKind, name+"/"))
}

func (c *cluster) pullTexts(subscription string) string {
	c.T.Helper()
	var texts []string
	for _, m := range c.Pull(subscription, 100).Messages {
		message := &appv1.ActorMessage{}
		c.Must(message.UnmarshalVT(m.Data))
		texts = append(texts, message.Json)
	}
	slices.Sort(texts)
	return fmt.Sprint(texts)
}

func TestAnAppsPolicyExpiresItsActorsHistoryAndMessages(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		for _, name := range []string{"short", "short2"} {
			c.applyRelays(name, "")
			c.Subscribe(name, app.ActorStream+"/"+name, "")
			c.say(name, "ada", "old")
		}
		c.SetPolicy(&retention.Policy{App: "short", MaxAge: durationpb.New(time.Hour)})
		c.compact()
		c.pass(oneDay)
		c.Expect(c.say("short", "ada", "new"), "2")
		c.compact()
		c.Expect(c.histories("short"), "1 1")
		c.Expect(c.histories("short2"), "1 1")
		c.Expect(c.pullTexts("short"), `["new"]`)

		c.pass(retention.BookkeepingAge + oneDay)
		c.compact()
		c.Expect(c.histories("short2"), "1 0")
		c.Expect(c.pullTexts("short2"), `["old"]`)
		c.restartAfter(0)
		c.Expect(c.say("short", "ada", "last"), "3")
		c.stopAndVerify()
	})
}

func TestMessagesOutliveTheirActorsUnlessThoseAreErased(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.applyRelays("pay", "ttl: 30d")
		for _, key := range []string{"closed", "deleted", "idle"} {
			c.say("pay", key, key)
		}
		c.callRelay("pay", "closed", "close", "")
		c.Must(errorOf(appv1.NewActorServiceClient(c.Conn).DeleteActor(t.Context(),
			&appv1.DeleteActorRequest{App: "pay", Actor: "relay", Key: "deleted"})))
		c.compact()
		c.pass(31 * oneDay)
		testkit.Eventually(t, "the erasure of all actors", func() bool {
			c.compact()
			return len(c.StoredKeys(app.ActorKind)) == 0
		})
		c.compact()
		c.Subscribe("late", app.ActorStream+"/pay", "")
		c.Expect(c.pullTexts("late"), `["closed" "idle"]`)
		c.stopAndVerify()
	})
}

func TestDeletingAnAppStopsItsBusyActors(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.applyRelays("pay", "")
		c.applyRelays("payments", "")
		c.say("pay", "ada", "first")
		c.say("pay", "ada", "second")
		c.say("payments", "ada", "kept")
		c.callRelay("pay", "eve", "churn", "")
		testkit.Eventually(t, "the calls", func() bool { return len(c.StoredKeys(app.ActorKind)) == 10 })
		c.remove("pay")
		c.awaitGone("pay")
		c.Expect(fmt.Sprint(c.keysOf("pay")), "[]")
		reminders, err := granaryv1.NewGrainServiceClient(c.Conn).ListReminders(t.Context(),
			&granaryv1.ListRemindersRequest{Kind: app.ActorKind})
		c.Must(err)
		c.Expect(fmt.Sprint(reminders.Reminders), "[]")

		c.applyRelays("pay", "")
		c.Expect(c.say("pay", "ada", "second"), "1") // its idempotency key is new to this app
		c.Expect(c.say("pay", "ada", "second"), "1")
		c.Subscribe("all", app.ActorStream, "")
		c.Expect(c.pullTexts("all"), `["kept" "second"]`)
		c.Expect(c.histories("pay"), "1 1")
		c.stopAndVerify()
	})
}

func TestVerifyAcceptsALongChainOfCalls(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.applyRelays("pay", "")
		c.callRelay("pay", "ada", "hop", `{"left":300}`)
		testkit.Eventually(t, "the end of the chain", func() bool { return c.histories("pay") == "301 1" })
		c.stopAndVerify()
	})
}

func TestASuspendedActorCanBeDeleted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		fragile := grains.Kind[*actorv1.Actor]{Name: app.ActorKind, Version: 1, Handlers: grains.Handlers[*actorv1.Actor]{
			grains.On(func(*grains.Turn, *actorv1.Actor, *actorv1.Erase) error { return errors.New("it is not suspended") }),
			grains.On(func(*grains.Turn, *actorv1.Actor, *actorv1.Wake) error {
				if broken.Load() {
					return errors.New("broken")
				}
				return nil
			})}}.MustDefine()
		c := newCluster(t, 1, func(o *node.ProcessOptions) {
			others := o.Catalog.Without(func(kind string) bool { return kind == app.ActorKind }).Kinds()
			var err error
			o.Catalog, err = grains.NewCatalog(append(slices.Clip(others), fragile)...)
			if err != nil {
				t.Fatal(err)
			}
		})
		c.applyRelays("pay", "")
		s, grain := c.Services(), app.ActorGrain("pay/relay/ada")
		c.Must(s.Grains.Ask(t.Context(), grain, &actorv1.Wake{}, nil))
		broken.Store(true)
		testkit.Eventually(t, "the suspension", func() bool { // the failure makes it replay the first event
			return answer.Of(s.Grains.Ask(t.Context(), grain, &actorv1.Wake{}, nil)).Reason == answer.LogicMissing
		})
		c.Must(errorOf(granaryv1.NewRetentionServiceClient(c.Conn).DeleteGrain(t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: grain})))
		c.Expect(fmt.Sprint(c.StoredKeys(app.ActorKind)), "[]")
	})
}

func TestErasingAnActorMayUseTheReserve(t *testing.T) {
	kind := actorkind.Kinds(nil)[0]
	erase, call := actors.Event{Kind: kind, Message: &actorv1.Erase{}}, actors.Event{Kind: kind, Message: &actorv1.Call{}}
	if !reserve.Admits(&actors.Batch{Events: []actors.Event{erase}}) ||
		reserve.Admits(&actors.Batch{Events: []actors.Event{call}}) {
		t.Error("a full disk must accept the deletion of an actor, and no call")
	}
}
