package fraudclient

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/merchant"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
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

func TestExplainAcrossUpgrade(t *testing.T) {
	previous := func(d *grains.Definition) *grains.Definition { return d.AtLeast(d.Version - 1) }
	old, err := grains.NewCatalog(previous(account.Kind.MustDefine()), previous(merchant.Kind.MustDefine()))
	check(t, err)
	ask := func(conn *grpc.ClientConn, event, reply proto.Message) {
		_, err := client.Ask(t.Context(), conn, "account/1", event, reply)
		check(t, err)
	}
	var before, after accountv1.Decision
	fs, authorize := vfs.NewMem(), &accountv1.Authorize{TransactionId: "x", Merchant: "n", AmountCents: 90_000}
	withNode(t, fs, old, func(conn *grpc.ClientConn) {
		for _, id := range "abcdefgh" {
			ask(conn, &accountv1.Charged{TransactionId: string(id), Merchant: "m", AmountCents: 100}, nil)
		}
		ask(conn, authorize, &before)
		ask(conn, &accountv1.Charged{TransactionId: "x", Merchant: "n", AmountCents: 90_000}, nil)
	})
	withNode(t, fs, catalog.Builtin(), func(conn *grpc.ClientConn) {
		ask(conn, authorize, &after)
		got, err := Journal{conn, time.Minute, func(string, uint64) {}}.Explain(t.Context(), "account/1", "x")
		check(t, err)
		if len(got) != 3 || !proto.Equal(got[0].Decision, &before) || !proto.Equal(got[2].Decision, &after) ||
			before.Probability != 0 || before.AccountScore == 0 || got[1].Decision.GetScore() != before.AccountScore {
			t.Errorf("got %v\nwant %v, its account score, and %v", got, &before, &after)
		}
	})
}
