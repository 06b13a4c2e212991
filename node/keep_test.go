package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// blocking is a cluster with a fraud policy and an app's lists. Each shard has one replica, so it has no leader while
// its node is down.
type blocking struct{ *three }

func newBlocking(t *testing.T) blocking {
	c := blocking{newThree(t, 3, 8)}
	kinds, err := grains.NewCatalog(slices.Concat(catalog.Builtin().Kinds(), kinds.All())...)
	c.must(err)
	c.change = func(_ int, o *ProcessOptions) { o.Catalog, o.Cluster.ReplicationFactor = kinds, 1 }
	c.start(0, 1, 2)
	c.await("the shards are spread", leadsItsShare)
	ctx, conn := t.Context(), dialProcess(t, c.procs[0])
	api := appv1.NewAppServiceClient(conn)
	block := &appv1.ChangeListsRequest{App: "pay", Name: "ip", Keys: []string{sample.Network(3)},
		Action: appv1.ListAction_LIST_ACTION_BLOCK}
	policy := &fraudv1.Policy{BlockedMerchants: []string{"crook"}}
	for _, step := range []func() error{
		func() error { return errorOf(api.ApplyApp(ctx, &appv1.ApplyAppRequest{Source: sample.ListingApp})) },
		func() error { return errorOf(client.ReplaceList(ctx, conn, "pay", "places", sample.PlacesAbroad(0))) },
		func() error { return errorOf(api.ChangeLists(ctx, block)) },
		func() error { return errorOf(client.Ask(ctx, conn, fraud.PolicyGrain, policy, nil)) },
	} {
		testkit.SucceedsSoon(t, step)
	}
	return c
}

// leadsItsShare reports whether a node leads two or three of the eight shards, and none of them is moving.
func leadsItsShare(n *Node) bool {
	led := 0
	for _, g := range n.dir.Groups().Led {
		if r := n.engine.Get(g.Shard); r != nil {
			if !r.Status().Leading || !placement.Agrees(n.dir.Placement().Shard(g.Shard), g.Conf) {
				return false
			}
			led++
		}
	}
	return led == 2 || led == 3
}

// holder returns the node that has a grain.
func (c blocking) holder(grain grains.Ref) int {
	return c.leader(c.procs[0].node.Table().Shard("", grain.Kind, grain.Key))
}

func (c blocking) restart(node int) {
	c.kill(node)
	c.start(node)
}

// keyLedBy returns a key that starts with a prefix and lies on a shard of the node.
func (c blocking) keyLedBy(node int, kind, prefix string) string {
	n := c.procs[node].node
	for i := 0; ; i++ {
		key := fmt.Sprint(prefix, i)
		if leader, _ := n.dir.Leader(n.Table().Shard("", kind, key)); leader == n.engine.Node {
			return key
		}
	}
}

// authorize returns the outcome for the blocked merchant, from one attempt on one node.
func (c blocking) authorize(ctx context.Context, conn *grpc.ClientConn, node int, id string) (string, error) {
	event := &accountv1.Authorize{TransactionId: id, Merchant: "crook", AmountCents: 100}
	payload, err := proto.Marshal(event)
	c.must(err)
	res, err := granaryv1.NewEventServiceClient(conn).Ask(ctx, &granaryv1.AskRequest{Event: &granaryv1.Event{
		Grain: "account/" + c.keyLedBy(node, "account", ""), Id: id, Source: "/test",
		Type: string(proto.MessageName(event)), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}})
	if err != nil {
		return "", err
	}
	decision := &accountv1.Decision{}
	c.must(res.GetReply().UnmarshalTo(decision))
	return decision.Outcome.String(), nil
}

// pay returns the rule that decides on an address of a network, from one attempt on one node.
func (c blocking) pay(ctx context.Context, conn *grpc.ClientConn, node, network int) (string, error) {
	card := strings.TrimPrefix(c.keyLedBy(node, app.EntityKind, "pay/card/"), "pay/card/")
	event := fmt.Sprintf(`{"id":%q,"card":%q,"ip":"10.0.%d.7"}`, rand.Text(), card, network)
	res, err := appv1.NewAppServiceClient(conn).SendEvents(ctx,
		&appv1.SendEventsRequest{App: "pay", Event: "payment", Events: []string{event}})
	if err != nil {
		return "", err
	}
	return res.Decisions[0].GetRule(), nil
}

// decisions returns what a node decides for the blocked merchant, the blocked range and a row of the named list.
func (c blocking) decisions(node int) (results []string) {
	conn := dialProcess(c.t, c.procs[node])
	note := func(result string, err error) {
		if err != nil {
			c.t.Log(err)
			result = status.Code(err).String()
		}
		results = append(results, result)
	}
	note(c.authorize(c.t.Context(), conn, node, rand.Text()))
	note(c.pay(c.t.Context(), conn, node, 3))
	note(c.pay(c.t.Context(), conn, node, 0))
	return results
}

var (
	blockedDecisions = []string{"OUTCOME_DECLINE", "block_list", "abroad"}
	scorerGrain      = grains.Ref{Kind: fraud.ScorerKind, Key: "0"}
	listsGrain       = grains.Ref{Kind: app.ListsKind, Key: "pay"}
)

func isReady(n *Node) bool { return n.Ready() == nil }

func TestReadyNodeAppliesBlocksWithoutTheirShard(t *testing.T) {
	t.Parallel()
	for _, grain := range []grains.Ref{scorerGrain, listsGrain, {Kind: app.RegistryKind, Key: "pay"}} {
		simtime.Run(t, grain.Kind, func(t *testing.T) {
			c := newBlocking(t)
			holder := c.holder(grain)
			restarted, idle := (holder+1)%3, (holder+2)%3
			c.restart(restarted)
			c.await("ready", func(n *Node) bool { return isReady(n) && leadsItsShare(n) })
			c.kill(holder)
			for _, node := range []int{restarted, idle} {
				if got := c.decisions(node); !slices.Equal(got, blockedDecisions) {
					t.Errorf("node %d (restarted: %v) decided %q, want %q", node, node == restarted, got, blockedDecisions)
				}
			}
		})
	}
}

func TestNodeThatCannotLoadBlocksRefusesToDecide(t *testing.T) {
	t.Parallel()
	for decision, grain := range []grains.Ref{scorerGrain, listsGrain} {
		simtime.Run(t, grain.Kind, func(t *testing.T) {
			c := newBlocking(t)
			holder := c.holder(grain)
			node := (holder + 1) % 3
			first, err := c.authorize(t.Context(), dialProcess(t, c.procs[node]), node, "first")
			c.must(err)
			c.kill(holder)
			c.restart(node)
			n := c.procs[node].node
			testkit.Eventually(t, "the node leads", func() bool { return leadsItsShare(n) })
			if err := n.Ready(); err == nil || !strings.Contains(err.Error(), "loading the rules") {
				t.Errorf("readiness without %s: %v", grain, err)
			} else if strings.Contains(err.Error(), listsGrain.Key) {
				t.Errorf("readiness, which needs no credential, names an app: %v", err)
			}
			got := c.decisions(node)
			for i, result := range got {
				if result != codes.Unavailable.String() && (i == decision || result != blockedDecisions[i]) {
					t.Errorf("decided %q without %s", got, grain)
				}
			}
			retried, err := c.authorize(t.Context(), dialProcess(t, c.procs[node]), node, "first")
			if retried != first {
				t.Errorf("a retry got %q and the error %v, want %q", retried, err, first)
			}

			c.await("ready for the other shards", isReady)
			c.start(holder)
			testkit.Eventually(t, "the node decides", func() bool { return slices.Equal(c.decisions(node), blockedDecisions) })
		})
	}
}
