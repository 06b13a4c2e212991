package node

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node/backup"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

func TestRestoreDeletesAnErasedGrainThatASendRecreates(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		get := func(b bank, grain string) *granaryv1.GetResponse {
			res, err := granaryv1.NewGrainServiceClient(b.Conn).Get(t.Context(),
				&granaryv1.GetRequest{Grain: grain, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
			b.must(err)
			return res
		}
		start := func(dir string) bank {
			all, err := grains.NewCatalog(slices.Concat(catalog.Builtin().Kinds(), kinds.All())...)
			c := newThree(t, 1, 2)
			c.must(err)
			c.dirs[0], c.change = dir, func(_ int, o *ProcessOptions) { o.Cluster, o.Catalog = ClusterOptions{}, all }
			c.start(0)
			return c.bank()
		}
		b, r := start(t.TempDir()), testclient.NewRepository(t)
		b.transfer(0, bankRound)
		b.audit(0)
		b.BackUp(r)
		b.transfer(bankRound, 1) // erased later, so that the replay meets a hole
		b.transfer(2*bankRound, bankRound-bankAccounts-1)
		b.audit(0)
		at := get(b, "probe/15").GetTime().AsTime() // it got no credit, so its last debit is in flight then
		erased := backup.Erasure{Grain: "probe/1"}
		_, err := granaryv1.NewRetentionServiceClient(b.Conn).DeleteGrain(t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: erased.Grain})
		b.must(err)
		b.compact()
		b.BackUp(r)

		result, err := r.Restore(t.Context(), backup.RestoreOptions{At: at, Dir: t.TempDir()})
		b.must(err)
		restored := start(result.Dir)
		restored.stillTransfers() // these arrive after the restored sends
		var state probev1.Probe
		b.must(proto.Unmarshal(get(restored, erased.Grain).GetState().GetValue(), &state))
		if !slices.Contains(result.Erasures, erased) || len(state.Received) > bankAccounts {
			t.Errorf("the restore lists %v, and the grain has received %d sends", result.Erasures, len(state.Received))
		}
	})
}
