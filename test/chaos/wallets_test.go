//go:build linux || darwin

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// walletScript follows a line that sets FEE. It logs each effect and deduplicates nothing, so a repeat would show.
const walletScript = `
def deposit(ctx, id, cents):
    ctx.state["balance"] += cents
    return _log(ctx, "deposited", id)

def transfer(ctx, id, cents, to):
    receipt = _log(ctx, "sent", id)
    ctx.state["fees"] += FEE
    ctx.call("wallet/" + to, "_receive", {"id": id, "cents": cents}, then = "_sent",
             keep = {"id": id, "cents": cents, "receipt": receipt, "caller": ctx.defer()})
    _take(ctx, cents + FEE)

def _receive(ctx, id, cents):
    ctx.state["balance"] += cents
    _log(ctx, "received", id)
    if cents % 7 == 0:
        reject("not wanted")
    if cents % 11 == 0:
        fail("broken")

def _sent(ctx, result, error, id, cents, receipt, caller):
    if error:
        ctx.state["balance"] += cents
    _log(ctx, "refunded" if error else "confirmed", id)
    ctx.answer(caller, receipt)

def hold(ctx, id, cents, seconds):
    ctx.state["holds"][id] = cents
    ctx.after(id, seconds, "_expire", {"id": id})
    _take(ctx, cents)
    return _log(ctx, "held", id)

def _expire(ctx, id):
    ctx.state["balance"] += ctx.state["holds"].pop(id, 0)
    _log(ctx, "expired", id)

def release(ctx, id):
    if id not in ctx.state["holds"]:
        reject("no such hold")
    ctx.cancel(id)
    ctx.state["balance"] += ctx.state["holds"].pop(id)
    return _log(ctx, "released", id)

def _take(ctx, cents):
    ctx.state["balance"] -= cents
    if ctx.state["balance"] < 0:
        reject("insufficient funds")

def _log(ctx, effect, id):
    ctx.state["log"].append(effect + " " + id)
    return {"position": len(ctx.state["log"]) - 1, "fee": FEE}
`

const (
	wallets, walletClients = 100, 8
	openingCents           = 300
	// longHold is the seconds of a hold that outlasts the test.
	longHold = 24 * 3600
)

// bank runs clients of the wallets, and records their calls.
type bank struct {
	*scriptedApp
	// fee is that of the script which every node runs. It is nil during an edit.
	fee atomic.Pointer[int]

	mu    sync.Mutex
	calls []walletCall
}

func newBank(t *testing.T, o fleetOptions) *bank {
	return &bank{scriptedApp: newScriptedApp(t, "wallet", "{balance: 0, fees: 0, holds: {}, log: []}", o)}
}

func (b *bank) history() []walletCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.calls)
}

func (b *bank) requestOf(c walletCall) *appv1.CallActorRequest {
	return b.request(c.wallet, c.method, c.method+" "+c.id, c.arguments())
}

// outcome returns a call's result, or the reason for its rejection.
func (b *bank) outcome(ctx context.Context, c walletCall) (result, rejection string, _ error) {
	result, err := b.call(ctx, b.requestOf(c))
	switch {
	case err == nil:
		return result, "", nil
	case answer.FromStatus(err).Reason == answer.Rejected:
		return "", status.Convert(err).Message(), nil
	}
	return "", "", fmt.Errorf("%+v: %w", c, err)
}

// perform makes a call and records it. A first attempt with a deadline may leave the outcome unknown.
func (b *bank) perform(ctx context.Context, c walletCall, deadline time.Duration) (err error) {
	before := b.fee.Load()
	if deadline != 0 {
		attempt, cancel := context.WithTimeout(ctx, deadline)
		_, _ = appv1.NewActorServiceClient(b.nextNode()).CallActor(attempt, b.requestOf(c)) // the retry has the outcome
		cancel()
	}
	c.result, c.rejection, err = b.outcome(ctx, c)
	if err != nil {
		return err
	}
	c.fee = nil
	if b.fee.Load() == before {
		c.fee = before
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls = append(b.calls, c)
	return nil
}

// runClient makes random calls until stop is set.
func (b *bank) runClient(ctx context.Context, number uint64, stop *atomic.Bool) (err error) {
	random := rand.New(rand.NewPCG(testkit.Seed(), number))
	var holds []walletCall
	for n := 0; err == nil && !stop.Load() && retry.Sleep(ctx, 100*time.Millisecond); n++ {
		c := walletCall{wallet: strconv.Itoa(random.IntN(wallets)), id: fmt.Sprint(number, "-", n),
			cents: 1 + random.IntN(openingCents/2)}
		switch draw := random.IntN(10); {
		case draw < 6:
			c.method, c.to = "transfer", strconv.Itoa(random.IntN(wallets))
		case draw < 9 || len(holds) == 0:
			c.method, c.seconds = "hold", []int{1, 1, 1, 2, 2, longHold}[random.IntN(6)]
			holds = append(holds, c)
		default: // some releases race with the timer
			i := max(len(holds)-1-random.IntN(6), 0)
			c = holds[i]
			c.method = "release"
			holds = slices.Delete(holds, i, i+1)
		}
		err = b.perform(ctx, c, time.Duration(random.IntN(3)*random.IntN(3))*2*time.Millisecond)
	}
	return err
}

func (b *bank) forEach(calls []walletCall, do func(context.Context, walletCall) error) {
	b.t.Helper()
	group, ctx := errgroup.WithContext(b.t.Context())
	group.SetLimit(32)
	for _, c := range calls {
		group.Go(func() error { return do(ctx, c) })
	}
	b.must(group.Wait())
}

func (b *bank) performAll(calls []walletCall) {
	b.t.Helper()
	b.forEach(calls, func(ctx context.Context, c walletCall) error { return b.perform(ctx, c, 0) })
}

// expectFirstOutcomes repeats all calls.
func (b *bank) expectFirstOutcomes() {
	b.t.Helper()
	b.forEach(b.history(), func(ctx context.Context, c walletCall) error {
		result, rejection, err := b.outcome(ctx, c)
		if err == nil && (result != c.result || rejection != c.rejection) {
			return fmt.Errorf("a repeat of %+v got the result %q and the rejection %q", c, result, rejection)
		}
		return err
	})
}

// edit runs a change after which every node must charge a fee.
func (b *bank) edit(fee int, change func()) {
	b.fee.Store(nil)
	change()
	b.fee.Store(&fee)
}

func (b *bank) applyFee(fee int) {
	b.edit(fee, func() { b.apply(fmt.Sprintln("FEE =", fee) + walletScript) })
}

// settle waits until the wallets have only the timers of long holds, and checks them against the calls.
func (b *bank) settle() map[string]wallet {
	b.t.Helper()
	found := map[string]wallet{}
	for i := range wallets { // a transfer is acknowledged after all its effects, so an idle wallet stays as it is
		key := strconv.Itoa(i)
		testkit.SucceedsSoon(b.t, func() error {
			found[key] = b.read(key)
			return found[key].idle()
		})
	}
	b.must(checkWallets(b.history(), found))
	if letters := b.retryCLI("deadletter", "ls", "-o", "json"); letters != "" {
		b.t.Fatalf("dead letters: %s", letters)
	}
	return found
}

func (b *bank) read(key string) (w wallet) {
	w.actor = b.get(b.name, key, &w)
	return w
}

// expectUnchanged repeats all calls, and then compares the wallets with earlier ones.
func (b *bank) expectUnchanged(want map[string]wallet) {
	b.t.Helper()
	b.expectFirstOutcomes()
	for key, w := range want {
		got := b.read(key).actor
		if len(got.Timers) > 0 && got.Seq == w.actor.Seq+1 { // the reminder of a canceled timer has woken it since
			got.Seq--
		}
		if !proto.Equal(got, w.actor) {
			b.t.Fatalf("wallet %s has changed:\ngot  %v\nwant %v", key, got, w.actor)
		}
	}
}

// backUp returns a new backup, and the calls that it must contain.
func (b *bank) backUp() (location string, calls []walletCall) {
	location, calls = b.t.TempDir(), b.history()
	b.retryCLI("backup", "create", location)
	return location, calls
}

// restore starts another cluster from a backup.
func (b *bank) restore(location string, calls []walletCall) *bank {
	restored := newBank(b.t, fleetOptions{binary: b.nodes[0].binary, nodes: 1, shards: 4})
	restored.calls = calls
	b.must(run(b.t.Context(), b.nodes[0].binary, "restore", location, "--data-dir", restored.nodes[0].dir))
	restored.startNodes(restored.nodes...)
	return restored
}

// TestWalletsThroughFaults moves money between scripted actors while their cluster and their script change.
func TestWalletsThroughFaults(t *testing.T) {
	b := newBank(t, fleetOptions{binary: build(t), nodes: 4, shards: 4, memory: "1MiB", flags: sealOften})
	b.startNodes(b.nodes...)
	b.applyFee(0)
	var deposits []walletCall
	for i := range wallets {
		deposits = append(deposits, walletCall{wallet: strconv.Itoa(i), method: "deposit", id: "first", cents: openingCents})
	}
	b.performAll(deposits)

	var stop atomic.Bool
	clients, ctx := errgroup.WithContext(t.Context())
	for number := range uint64(walletClients) {
		clients.Go(func() error { return b.runClient(ctx, 1+number, &stop) })
	}
	began := time.Now()
	awaitCalls := func(after string) {
		t.Logf("seed %d, %v: %s", testkit.Seed(), time.Since(began).Round(time.Second/10), after)
		goal := len(b.history()) + 50
		testkit.Eventually(t, "calls after "+after, func() bool { return ctx.Err() != nil || len(b.history()) >= goal })
		if ctx.Err() != nil {
			t.Fatal(errors.Join(clients.Wait(), ctx.Err()))
		}
	}
	random := rand.New(rand.NewPCG(testkit.Seed(), 0))
	drained, staying := b.nodes[3], b.nodes[:3]
	crash := func(nodes ...*member) {
		b.killNodes(nodes...)
		if len(nodes) == 1 {
			awaitCalls("the kill of " + nodes[0].name)
		}
		b.startNodes(nodes...)
	}
	var early string
	var earlyCalls []walletCall
	steps := []struct {
		name string
		run  func()
	}{
		{"a crash", func() { crash(staying[random.IntN(len(staying))]) }},
		{"a crash of three nodes", func() { crash(staying...) }},
		{"a split", func() { b.retryCLI("shard", "split", strconv.Itoa(1+random.IntN(4))) }},
		{"a backup", func() { early, earlyCalls = b.backUp() }},
		{"an edit", func() { b.applyFee(1) }},
		{"the start of a drain", func() {
			drained.down.Store(true)
			b.retryCLI("node", "drain", drained.name)
		}},
	}
	random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	awaitCalls("the deposits")
	for _, step := range steps {
		step.run()
		awaitCalls(step.name)
	}
	b.applyFee(2)
	awaitCalls("another edit")
	b.edit(1, func() { b.retryCLI("app", "rollback", b.name, "2") })
	testkit.Eventually(t, "the end of the drain", func() bool {
		return !strings.Contains(b.retryCLI("node", "drain", drained.name, "-o", "json"), "under_way")
	})
	awaitCalls("a rollback and the drain")
	stop.Store(true)
	b.must(clients.Wait())

	final := b.settle()
	expectEveryEffect(t, final)
	last, calls := b.backUp()
	b.apply("")
	b.retryCLI("node", "drain", drained.name, "--wait")
	b.killNodes(b.nodes...)
	b.startNodes(staying...)
	b.expectUnchanged(final)
	b.killAndVerify()

	restored := b.restore(last, calls)
	restored.expectUnchanged(final)
	restored.killAndVerify()

	// The early backup has transfers and timers in flight. Clients resend what it may lack.
	restored = b.restore(early, earlyCalls)
	restored.expectFirstOutcomes()
	restored.performAll(calls[len(earlyCalls):])
	restored.settle()
	restored.killAndVerify()
}
