package fraudclient

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withNode(t *testing.T, fs vfs.FS, kinds *grains.Catalog, use func(*grpc.ClientConn)) {
	s := testnode.Serve(t, node.ProcessOptions{Options: node.Options{FS: fs, Catalog: kinds}})
	defer s.Stop()
	use(s.Conn)
}

func atVersion[S proto.Message](k grains.Kind[S], version uint32) *grains.Definition {
	k.Version, k.Handlers, k.Earlier = version, k.Earlier[version-1].Handlers, k.Earlier[:version-1]
	return k.MustDefine()
}

// atVersions returns the fraud kinds as an earlier binary had them.
func atVersions(t *testing.T, accounts, merchants uint32) *grains.Catalog {
	kinds := []*grains.Definition{atVersion(account.Kind, accounts), atVersion(merchant.Kind, merchants)}
	for _, helper := range fraud.Kinds() {
		kinds = append(kinds, helper.AtLeast(1))
	}
	c, err := grains.NewCatalog(kinds...)
	check(t, err)
	return c
}

func ask(t *testing.T, conn *grpc.ClientConn, grain string, event, reply proto.Message) {
	t.Helper()
	_, err := client.Ask(t.Context(), conn, grain, event, reply)
	check(t, err)
}

// explain waits until the transaction's last event has a decision.
func explain(t *testing.T, conn grpc.ClientConnInterface, transaction string) (got []PastDecision) {
	t.Helper()
	testkit.Eventually(t, "a decision on "+transaction, func() bool {
		var err error
		got, err = Journal{conn, time.Minute, func(string, uint64) {}}.Explain(t.Context(), "account/1", transaction)
		check(t, err)
		return got[len(got)-1].Decision != nil
	})
	return got
}

func TestExplainAcrossUpgrades(t *testing.T) {
	var first, second, third accountv1.Decision
	var scored []PastDecision
	fs, authorize := vfs.NewMem(), &accountv1.Authorize{TransactionId: "x", Merchant: "n", AmountCents: 90_000}
	withNode(t, fs, atVersions(t, 2, 1), func(conn *grpc.ClientConn) {
		for _, id := range "abcdefgh" {
			ask(t, conn, "account/1", &accountv1.Charged{TransactionId: string(id), Merchant: "m", AmountCents: 100}, nil)
		}
		ask(t, conn, "account/1", authorize, &first)
		ask(t, conn, "account/1", &accountv1.Charged{TransactionId: "x", Merchant: "n", AmountCents: 90_000}, nil)
	})
	withNode(t, fs, atVersions(t, 3, 2), func(conn *grpc.ClientConn) {
		ask(t, conn, "account/1", authorize, &second)
		ask(t, conn, "account/1", &accountv1.Charged{TransactionId: "y", Merchant: "n", AmountCents: 70_000}, nil)
		scored = explain(t, conn, "y")
	})
	withNode(t, fs, catalog.Builtin(), func(conn *grpc.ClientConn) {
		ask(t, conn, "account/1", authorize, &third)
		got := explain(t, conn, "x")
		if len(got) != 4 || !proto.Equal(got[0].Decision, &first) || !proto.Equal(got[2].Decision, &second) ||
			!proto.Equal(got[3].Decision, &third) || first.Probability != 0 || first.AccountScore == 0 ||
			got[1].Decision.GetScore() != first.AccountScore ||
			len(got[2].Features) != int(feature.CountV1) || len(got[3].Features) != int(feature.Count) {
			t.Errorf("got %v\nwant %v, its account score, %v and %v", got, &first, &second, &third)
		}
		if again := explain(t, conn, "y"); !proto.Equal(again[0].Decision, scored[0].Decision) {
			t.Errorf("a scorer's decision changed from %v to %v", scored, again)
		}
	})
}

// expiredScorer refuses queries as a node does once their history has expired.
type expiredScorer struct{ *grpc.ClientConn }

func (c expiredScorer) Invoke(ctx context.Context, method string, in, out any, options ...grpc.CallOption) error {
	if method == granaryv1.GrainService_Query_FullMethodName {
		return status.Error(codes.OutOfRange, "the history has expired")
	}
	return c.ClientConn.Invoke(ctx, method, in, out, options...)
}

func TestExplainApprovedCharge(t *testing.T) {
	withNode(t, vfs.NewMem(), catalog.Builtin(), func(conn *grpc.ClientConn) {
		ask(t, conn, "account/1", &accountv1.Charged{TransactionId: "x", Merchant: "m", AmountCents: 9000}, nil)
		full := explain(t, conn, "x")[0]
		if !full.Decision.Approved || len(full.Decision.Contributions) == 0 || full.NoEffects != "" {
			t.Fatalf("got %v", full)
		}
		ask(t, conn, fraud.PolicyGrain, &fraudv1.Policy{BlockedMerchants: []string{"m"}}, &fraudv1.ActivePolicy{})
		if got := explain(t, conn, "x")[0]; !proto.Equal(got.Decision, full.Decision) {
			t.Errorf("a later policy changed %v to %v", full.Decision, got.Decision)
		}

		full.Decision.Contributions = nil
		got := explain(t, expiredScorer{conn}, "x")[0]
		if !proto.Equal(got.Decision, full.Decision) || !strings.Contains(got.NoEffects, "expired") ||
			got.Features[feature.Amount].Value != 9000 {
			t.Errorf("without the model: got %v, want %v", got, full.Decision)
		}
	})
}
