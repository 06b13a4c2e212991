package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence/verify"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

const (
	bankAccounts = 16
	// bankRound transfers connect every pair of accounts.
	bankRound = bankAccounts * bankAccounts
)

// bank makes numbered transfers between probes, through the first node of a cluster.
type bank struct {
	*three
	testclient.Client
}

func (c *three) bank() bank { return bank{c, c.client(0)} }

// standaloneBank starts a standalone node on a directory.
func standaloneBank(t *testing.T, dir string, archive ArchiveOptions) bank {
	c := newThree(t, 1, 2)
	c.dirs[0], c.change = dir, func(_ int, o *ProcessOptions) { o.Cluster, o.Archive = ClusterOptions{}, archive }
	c.start(0)
	return c.bank()
}

// transfer returns once the n transfers after a number are acknowledged.
func (b bank) transfer(after, n uint64) {
	req := &granaryv1.PublishRequest{}
	for v := after + 1; v <= after+n; v++ {
		payload, _ := proto.Marshal(&probev1.Append{Value: v, To: fmt.Sprint(v / bankAccounts % bankAccounts), Amount: 7})
		req.Events = append(req.Events, &granaryv1.Event{Grain: fmt.Sprint("probe/", v%bankAccounts), Type: "Append",
			Id: fmt.Sprint(v), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}})
	}
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		res, err := granaryv1.NewEventServiceClient(b.Conn).Publish(b.t.Context(), req)
		done := err == nil
		for _, r := range res.GetResults() {
			done = done && r.GetStatus().GetCode() == 0
		}
		if done {
			return
		}
		if time.Since(start) > hang {
			b.t.Errorf("transfers after %d: %v, %v", after, res, err)
			return
		}
	}
}

// run transfers in the background, bankAccounts at a time, and counts the acknowledged ones.
func (b bank) run() (acknowledged *atomic.Uint64, stop func()) {
	acknowledged = new(atomic.Uint64)
	ctx, cancel := context.WithCancel(b.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for round := time.Duration(0); ctx.Err() == nil; round++ {
			b.transfer(acknowledged.Load(), bankAccounts)
			acknowledged.Add(bankAccounts)
			time.Sleep(round * 200 * time.Microsecond) // slows down, because a probe takes 4,096 values at most
		}
	})
	return acknowledged, func() { cancel(); wg.Wait() }
}

// audit waits until each debited transfer above a number is credited exactly once, and no other. It returns them.
func (b bank) audit(above uint64) (debits []uint64) {
	b.t.Helper()
	b.await("every debit has exactly one credit", func(*Node) bool {
		var all probev1.Probe
		var balance int64
		for i := range bankAccounts {
			res, err := granaryv1.NewGrainServiceClient(b.Conn).Get(b.t.Context(),
				&granaryv1.GetRequest{Grain: fmt.Sprint("probe/", i), Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
			var p probev1.Probe
			if err != nil || proto.Unmarshal(res.GetState().GetValue(), &p) != nil {
				return false
			}
			proto.Merge(&all, &p)
			balance += p.GetBalance()
		}
		sorted := func(values []uint64) []uint64 {
			slices.Sort(values)
			return slices.DeleteFunc(values, func(v uint64) bool { return v <= above })
		}
		debits = sorted(all.GetValues())
		return slices.Equal(debits, sorted(all.GetReceived())) && (above > 0 || balance == 0)
	})
	return debits
}

// stillTransfers checks that new sends arrive between all shards.
func (b bank) stillTransfers() {
	b.t.Helper()
	const fresh = 1 << 20
	if b.transfer(fresh, bankRound); len(b.audit(fresh)) != bankRound {
		b.t.Error("new transfers are missing")
	}
}

// stopAndVerify stops the first node and checks its directory.
func (b bank) stopAndVerify() {
	b.t.Helper()
	b.kill(0)
	report, err := verify.Run(b.t.Context(), verify.Options{Dir: b.dirs[0], Catalog: catalog.Builtin()})
	if b.must(err); report.Total > 0 {
		b.t.Errorf("verify: %v", report.Findings[:min(5, len(report.Findings))])
	}
}
