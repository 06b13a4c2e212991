//go:build linux

package chaos

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

var partial = flag.Bool("partial", false, "run TestPartialFailures, which needs root, ip, nft and strace")

const ringsApp = `
app: rings
edition: 2
events:
  pay: {fields: {id: string, card: string, device: string}, id: id}
entities:
  card: {key: card, features: {tries: {count: pay, over: 1h}}}
  device: {key: device, features: {cards: {distinct: pay.card, over: 1h}}}
decide:
  pay: {rules: [{name: ring, when: device.cards >= 3, then: decline}]}
`

// partialFault gets the nodes in order of the shards that they lead, most first.
type partialFault struct {
	name string
	// drop returns the packets that a node drops from another one, in the words of nft, and whether there are any.
	drop func(at, from int) (match string, ok bool)
	// slow affects the first node, instead of drop.
	slow slowdown
	// says is a part of the status of every node. It is empty if the status varies.
	says string
	// unfit nodes must lose their leaderships, and the first unready of them their readiness.
	unfit, unready int
}

const badLink = "its link to node"

var partialFaults = []partialFault{
	{name: "one link down", says: badLink, unfit: 2, drop: func(at, from int) (string, bool) { return "", at+from == 1 }},
	{name: "large packets lost", says: badLink, unfit: 2, drop: func(at, from int) (string, bool) {
		return "meta length > 1400", at == 0 && from == 1
	}},
	{name: "a lossy node", says: badLink, unfit: 1, unready: 1, drop: func(at, _ int) (string, bool) {
		return "numgen random mod 100 < 25", at == 0
	}},
	{name: "a node receives no large packets", unfit: 1, unready: 1, drop: func(at, _ int) (string, bool) {
		return "meta length > 1400", at == 0
	}},
	{name: "a node sends no large packets", unfit: 1, unready: 1, drop: func(_, from int) (string, bool) {
		return "meta length > 1400", from == 0
	}},
	{name: "a slow disk", says: "its disk writes take", unfit: 1, unready: 1, slow: delaySyncs},
	{name: "a stuttering node", says: "it pauses", unfit: 1, unready: 1, slow: stutter},
}

// TestPartialFailures checks blocks and limits after the leaders have moved, while payments go to all nodes.
func TestPartialFailures(t *testing.T) {
	if !*partial {
		t.Skip("make chaos-partial runs it")
	}
	binary := build(t)
	var tools tools
	err := tools.lookAtNetwork(t.Context(), &Report{})
	if err != nil || tools.subnet == "" {
		t.Fatalf("network namespaces are not available; run as root, with ip and tc: %v", err)
	}
	for _, fault := range partialFaults {
		t.Run(fault.name, func(t *testing.T) {
			f, err := newFleet(t.Context(),
				fleetOptions{binary: binary, dir: t.TempDir(), subnet: tools.subnet, nodes: 3, shards: 4})
			t.Cleanup(func() { failOn(t, f.close()) })
			failOn(t, err)
			fault.run(t, f)
		})
	}
}

func failOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p partialFault) run(t *testing.T, f *fleet) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	failOn(t, f.start(ctx, f.nodes...))
	_, err := f.healthy(ctx, testkit.Timeout)
	failOn(t, err)
	applyApp(t, f, ringsApp)
	applyApp(t, f, paymentsApp)
	nodes := slices.Clone(f.nodes)
	var led map[*member]int
	testkit.Eventually(t, "leaders on all nodes", func() bool {
		led = leaderships(ctx, f, nodes[0])
		return len(led) == len(nodes)
	})
	slices.SortFunc(nodes, func(a, b *member) int { return cmp.Compare(led[b], led[a]) })
	sound := nodes[len(nodes)-1]
	payer := &payer{fleet: f}
	payer.start(ctx, 300*time.Millisecond)

	slowing, stopSlowing := context.WithCancel(ctx)
	defer stopSlowing()
	var slowed errgroup.Group
	if p.slow != nil {
		slowed.Go(func() error { return p.slow(slowing, nodes[0].process, 600*time.Millisecond) })
	} else {
		failOn(t, p.inject(ctx, f, nodes))
	}
	start := time.Now()
	if block(ctx, sound, "early") == nil { // it may also report that it cannot reach every leader
		checkBlocks(ctx, t, sound, "early")
	}
	testkit.Eventually(t, "the leaders to move", func() bool {
		led = leaderships(ctx, f, sound)
		return led[nodes[1]]*(2-p.unfit)+led[sound] == 4
	})
	t.Logf("the leaders have moved after %v", time.Since(start).Round(100*time.Millisecond))
	testkit.SucceedsSoon(t, func() error { return block(ctx, sound, "late") })
	checkBlocks(ctx, t, sound, "late")
	checkLimit(ctx, t, sound)
	for i, m := range nodes {
		testkit.SucceedsSoon(t, func() error { return p.checkStatus(ctx, m) })
		testkit.SucceedsSoon(t, func() error { return checkReady(ctx, m, i >= p.unready) })
	}
	for _, m := range nodes[:p.unready] {
		time.Sleep(time.Until(start.Add(10 * time.Second))) // until the node has noticed the fault itself
		for range 100 {
			failOn(t, checkReady(ctx, m, false))
			time.Sleep(100 * time.Millisecond)
		}
	}

	stopSlowing()
	failOn(t, slowed.Wait())
	for _, m := range nodes {
		failOn(t, run(ctx, "ip", "netns", "exec", f.net.space(m.number), "nft", "flush ruleset"))
	}
	_, err = f.healthy(ctx, healthyTime)
	failOn(t, errors.Join(err, payer.finish(ctx, t)))
	testkit.Eventually(t, "the leaders to return", func() bool { return len(leaderships(ctx, f, sound)) == len(nodes) })
}

func (p partialFault) inject(ctx context.Context, f *fleet, nodes []*member) (err error) {
	for at, m := range nodes {
		rules := ""
		for from, other := range nodes {
			if match, ok := p.drop(at, from); ok && from != at {
				rules += fmt.Sprintf("ip saddr %s %s drop; ", f.net.host(other.number), match)
			}
		}
		table := "table ip chaos { chain in { type filter hook input priority 0; " + rules + "}; }"
		err = errors.Join(err, run(ctx, "ip", "netns", "exec", f.net.space(m.number), "nft", table))
	}
	return err
}

// leaderships counts those of each node, as one of them sees it.
func leaderships(ctx context.Context, f *fleet, asked *member) map[*member]int {
	led := map[*member]int{}
	shards, _ := asked.shards(ctx)
	for _, m := range f.nodes {
		id, err := m.id(ctx)
		for _, s := range shards {
			if err == nil && s.Leader == id {
				led[m]++
			}
		}
	}
	return led
}

func cardsOf(prefix string) (cards []string) {
	for i := range 24 {
		cards = append(cards, fmt.Sprint(prefix, i))
	}
	return cards
}

func block(ctx context.Context, m *member, prefix string) error {
	_, err := appv1.NewAppServiceClient(m.conn).ChangeLists(ctx, &appv1.ChangeListsRequest{App: "rings", Name: "card",
		Keys: cardsOf(prefix), Action: appv1.ListAction_LIST_ACTION_BLOCK})
	return err
}

func decide(ctx context.Context, t *testing.T, m *member, card, device string) (d *appv1.Decision) {
	event := fmt.Sprintf(`{"id":%q,"card":%q,"device":%q}`, card, card, device)
	testkit.SucceedsSoon(t, func() error {
		res, err := appv1.NewAppServiceClient(m.conn).SendEvents(ctx,
			&appv1.SendEventsRequest{App: "rings", Event: "pay", Events: []string{event}})
		if err == nil {
			d = res.Decisions[0]
		}
		return err
	})
	return d
}

func checkBlocks(ctx context.Context, t *testing.T, m *member, prefix string) {
	for _, card := range cardsOf(prefix) {
		if d := decide(ctx, t, m, card, card); d.Outcome != "decline" {
			t.Errorf("a blocked card got %v", d)
		}
	}
}

func checkLimit(ctx context.Context, t *testing.T, m *member) {
	for _, device := range cardsOf("device")[:4] {
		approved := 0
		for _, card := range cardsOf(device + "-") {
			if decide(ctx, t, m, card, device).Outcome == "approve" {
				approved++
			}
		}
		if approved != 3 {
			t.Errorf("%d cards were approved on %s, want 3", approved, device)
		}
	}
}

func (p partialFault) checkStatus(ctx context.Context, m *member) error {
	status, err := granaryv1.NewClusterServiceClient(m.conn).Status(ctx, &granaryv1.StatusRequest{})
	if err != nil || !strings.Contains(status.Sentence, p.says) || p.says == badLink && status.FailuresSurvived != 0 {
		return errors.Join(err, fmt.Errorf("%s says: %s", m.name, status.GetSentence()))
	}
	return nil
}

func checkReady(ctx context.Context, m *member, ready bool) error {
	health, err := healthv1.NewHealthClient(m.conn).Check(ctx, &healthv1.HealthCheckRequest{})
	if err != nil || ready != (health.Status == healthv1.HealthCheckResponse_SERVING) {
		return errors.Join(err, fmt.Errorf("%s is %v", m.name, health.GetStatus()))
	}
	return nil
}
