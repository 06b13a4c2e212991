package node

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
	"github.com/granary-dev/granary/persistence/retention"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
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

func (c appCluster) applyRelays(name, options string) {
	c.t.Helper()
	req := &appv1.ApplyAppRequest{Scripts: map[string]string{"relay.star": relayScript}, Confirm: true,
		Source: fmt.Sprintf("{app: %s, actors: {relay: {file: relay.star, state: {n: 0}, %s}}}", name, options)}
	testkit.SucceedsSoon(c.t, func() error { return errorOf(c.api().ApplyApp(c.t.Context(), req)) })
}

// callRelay uses its arguments as the idempotency key.
func (c appCluster) callRelay(name, key, method, args string) (res *appv1.CallActorResponse) {
	c.t.Helper()
	c.retry(codes.OK, func() (err error) {
		res, err = appv1.NewActorServiceClient(c.conn).CallActor(c.t.Context(),
			&appv1.CallActorRequest{App: name, Actor: "relay", Key: key, Method: method, Json: args, RequestId: args})
		return err
	})
	return res
}

// say returns once the outlet has the message.
func (c appCluster) say(name, key, text string) string {
	c.t.Helper()
	res := c.callRelay(name, key, "say", fmt.Sprintf(`{"text":%q}`, text))
	c.must(c.service().Barrier.AwaitAll(c.t.Context()))
	return res.Json
}

func (c appCluster) countRows(source scan.Source, name, prefix string) (rows int) {
	c.t.Helper()
	request := scan.Request{Source: source, Name: name, Keys: scan.Prefix(prefix)}
	for page, err := range scan.Serial(c.service().Grains.Caller).Pages(c.t.Context(), request) {
		c.must(err)
		rows += len(page.Rows)
	}
	return rows
}

// histories returns the numbers of records of an app's actors and of its outlets.
func (c appCluster) histories(name string) string {
	c.t.Helper()
	return fmt.Sprint(c.countRows(scan.Events, app.ActorKind, name+"/"),
		c.countRows(scan.Events, app.OutletKind, name+"/"))
}

func (c appCluster) pullTexts(subscription string) string {
	c.t.Helper()
	var texts []string
	for _, m := range c.pull(subscription, 100).Messages {
		message := &appv1.ActorMessage{}
		c.must(message.UnmarshalVT(m.Data))
		texts = append(texts, message.Json)
	}
	slices.Sort(texts)
	return fmt.Sprint(texts)
}

func TestAnAppsPolicyExpiresItsActorsHistoryAndMessages(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	for _, name := range []string{"short", "short2"} {
		c.applyRelays(name, "")
		c.subscribe(name, app.ActorStream+"/"+name, "")
		c.say(name, "ada", "old")
	}
	c.setPolicy(&retention.Policy{App: "short", MaxAge: durationpb.New(time.Hour)})
	c.compact()
	c.pass(oneDay)
	c.expect(c.say("short", "ada", "new"), "2")
	c.compact()
	c.expect(c.histories("short"), "1 1")
	c.expect(c.histories("short2"), "1 1")
	c.expect(c.pullTexts("short"), `["new"]`)

	c.pass(retention.BookkeepingAge + oneDay)
	c.compact()
	c.expect(c.histories("short2"), "1 0")
	c.expect(c.pullTexts("short2"), `["old"]`)
	c.restartAfter(0)
	c.expect(c.say("short", "ada", "last"), "3")
	c.stopAndVerify()
}

func TestMessagesOutliveTheirActorsUnlessThoseAreErased(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.applyRelays("pay", "ttl: 30d")
	for _, key := range []string{"closed", "deleted", "idle"} {
		c.say("pay", key, key)
	}
	c.callRelay("pay", "closed", "close", "")
	c.must(errorOf(appv1.NewActorServiceClient(c.conn).DeleteActor(t.Context(),
		&appv1.DeleteActorRequest{App: "pay", Actor: "relay", Key: "deleted"})))
	c.compact()
	c.pass(31 * oneDay)
	testkit.Eventually(t, "the erasure of all actors", func() bool {
		c.compact()
		return len(c.storedKeys(app.ActorKind)) == 0
	})
	c.compact()
	c.subscribe("late", app.ActorStream+"/pay", "")
	c.expect(c.pullTexts("late"), `["closed" "idle"]`)
	c.stopAndVerify()
}

func TestDeletingAnAppStopsItsBusyActors(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.applyRelays("pay", "")
	c.applyRelays("payments", "")
	c.say("pay", "ada", "first")
	c.say("pay", "ada", "second")
	c.say("payments", "ada", "kept")
	c.callRelay("pay", "eve", "churn", "")
	testkit.Eventually(t, "the calls", func() bool { return len(c.storedKeys(app.ActorKind)) == 10 })
	c.remove("pay")
	c.awaitGone("pay")
	c.expect(fmt.Sprint(c.keysOf("pay")), "[]")
	reminders, err := granaryv1.NewGrainServiceClient(c.conn).ListReminders(t.Context(),
		&granaryv1.ListRemindersRequest{Kind: app.ActorKind})
	c.must(err)
	c.expect(fmt.Sprint(reminders.Reminders), "[]")

	c.applyRelays("pay", "")
	c.expect(c.say("pay", "ada", "second"), "1") // its idempotency key is new to this app
	c.expect(c.say("pay", "ada", "second"), "1")
	c.subscribe("all", app.ActorStream, "")
	c.expect(c.pullTexts("all"), `["kept" "second"]`)
	c.expect(c.histories("pay"), "1 1")
	c.stopAndVerify()
}

func TestVerifyAcceptsALongChainOfCalls(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.applyRelays("pay", "")
	c.callRelay("pay", "ada", "hop", `{"left":300}`)
	testkit.Eventually(t, "the end of the chain", func() bool { return c.histories("pay") == "301 1" })
	c.stopAndVerify()
}

func TestASuspendedActorCanBeDeleted(t *testing.T) {
	var broken atomic.Bool
	fragile := grains.Kind[*actorv1.Actor]{Name: app.ActorKind, Version: 1, Handlers: grains.Handlers[*actorv1.Actor]{
		grains.On(func(*grains.Turn, *actorv1.Actor, *actorv1.Erase) error { return errors.New("it is not suspended") }),
		grains.On(func(*grains.Turn, *actorv1.Actor, *actorv1.Wake) error {
			if broken.Load() {
				return errors.New("broken")
			}
			return nil
		})}}.MustDefine()
	c := newAppCluster(t, 1, func(o *ProcessOptions) {
		others := o.Catalog.Without(func(kind string) bool { return kind == app.ActorKind }).Kinds()
		var err error
		o.Catalog, err = grains.NewCatalog(append(slices.Clip(others), fragile)...)
		if err != nil {
			t.Fatal(err)
		}
	})
	c.applyRelays("pay", "")
	s, grain := c.service(), app.ActorGrain("pay/relay/ada")
	c.must(s.Grains.Ask(t.Context(), grain, &actorv1.Wake{}, nil))
	broken.Store(true)
	testkit.Eventually(t, "the suspension", func() bool { // the failure makes it replay the first event
		return answer.Of(s.Grains.Ask(t.Context(), grain, &actorv1.Wake{}, nil)).Reason == answer.LogicMissing
	})
	c.must(errorOf(granaryv1.NewRetentionServiceClient(c.conn).DeleteGrain(t.Context(),
		&granaryv1.DeleteGrainRequest{Grain: grain})))
	c.expect(fmt.Sprint(c.storedKeys(app.ActorKind)), "[]")
}

func TestErasingAnActorMayUseTheReserve(t *testing.T) {
	kind := actorkind.Kinds(nil)[0]
	erase, call := actors.Event{Kind: kind, Message: &actorv1.Erase{}}, actors.Event{Kind: kind, Message: &actorv1.Call{}}
	if !reserve.Admits(&actors.Batch{Events: []actors.Event{erase}}) ||
		reserve.Admits(&actors.Batch{Events: []actors.Event{call}}) {
		t.Error("a full disk must accept the deletion of an actor, and no call")
	}
}
