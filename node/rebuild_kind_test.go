package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/persistence/retention"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/rebuild"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func (c *tallies) upgrade() {
	c.version = 2
	all := []int{0, 1, 2}[:len(c.procs)]
	for _, i := range all {
		c.kill(i)
	}
	c.start(all...)
	c.dial()
	c.await("version 2 is active", func(n *Node) bool { return n.admin.View().PendingUpgrade == "" })
}

// rebuild runs a rebuild next to node 1, and calls during with each report.
func (c *tallies) rebuild(ctx context.Context, memory int64, resume string, during func(*granaryv1.RebuildKindResponse),
) (last *granaryv1.RebuildKindResponse, _ error) {
	kind, _ := c.options(0).Catalog.Kind("note")
	r := &rebuild.Rebuild{Cluster: c.scanner(), Kind: kind, Memory: memory,
		Report: func(p *granaryv1.RebuildKindResponse) {
			last = proto.CloneOf(p)
			during(last)
		}}
	err := r.Run(ctx, resume)
	return last, err
}

func (c *tallies) callRebuild(kind, resume string) (last *granaryv1.RebuildKindResponse, reason string) {
	stream, err := granaryv1.NewRepairServiceClient(c.Conn).RebuildKind(c.t.Context(),
		&granaryv1.RebuildKindRequest{Kind: kind, ResumeToken: resume})
	for p := last; err == nil; p, err = stream.Recv() {
		last = p
	}
	if errors.Is(err, io.EOF) {
		return last, ""
	}
	return last, answer.FromStatus(err).Reason
}

func TestRebuildKindOnline(t *testing.T) {
	t.Parallel()
	c, keys := newTallies(t, 3), numberedKeys(300)
	for _, token := range []string{"a", "reject", "fail", "b"} {
		c.send(token, keys...)
	}
	c.send("", "busy")
	c.compact()
	c.upgrade()
	c.send("c", keys...)

	var sent atomic.Int64
	var stop atomic.Bool
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; !stop.Load(); sent.Add(1) {
			c.sendAs(fmt.Sprint("busy", sent.Load()), "", []string{"busy"})
		}
	})
	defer writer.Wait()
	defer stop.Store(true)

	// The first run has little memory, meets a split, and is interrupted.
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	split := sync.OnceFunc(func() { c.split(0, 1) })
	first, err := c.rebuild(ctx, 100<<10, "", func(p *granaryv1.RebuildKindResponse) {
		if p.Events > 0 {
			split()
		}
		if p.Progress > 0 {
			interrupt()
		}
	})
	if err == nil || first.Replaced == 0 || first.Progress >= 0.5 {
		t.Fatalf("the first run: %v, %v", first, err)
	}
	second, err := c.rebuild(t.Context(), 0, first.ResumeToken, func(*granaryv1.RebuildKindResponse) {})
	c.must(err)
	if n := first.Replaced + second.Replaced; n != uint64(len(keys))+1 || second.Unchanged+second.Failed != 0 {
		t.Errorf("%v, then %v", first, second)
	}
	stop.Store(true)
	writer.Wait()

	numbered := scan.KeyRange{To: "a"}
	c.expectRows(scan.Request{Source: scan.States, Name: "note", Keys: numbered}, nil, "arejectbc8", keys...)
	c.expectRows(scan.Request{Source: scan.Messages, Name: "notes"}, nil, "abc", keys...)
	c.Expect(c.rows(allStates, nil)["busy"], fmt.Sprint(2*(sent.Load()+1)))
	if again, reason := c.callRebuild("note", ""); reason != "" || again.Replaced != 0 || again.Progress != 1 {
		t.Errorf("a repeated rebuild: %v, %s", again, reason)
	}
	follower, _ := c.follower(1)
	huge := &actors.Settle{Call: &actors.Call{Request: make([]byte, remote.MaxRequest)}, Done: func(*actors.Settle) {}}
	if err := c.procs[follower].node.Router().Settle(1, huge); !errors.Is(err, routing.ErrTooLarge) {
		t.Errorf("forwarding a huge state: %v", err)
	}
	c.kill(1)
	c.kill(2)
	c.start(1, 2)
	c.send("d", keys...)
	c.expectRows(scan.Request{Source: scan.States, Name: "note", Keys: numbered}, nil, "arejectbcd10", keys...)
	c.stopAndVerify()
}

func TestRebuildKindCatchesUp(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		c.send("a", "few", "many", "sealed", "reborn", "deleted", "broken", "busy")
		c.send("fail later", "broken")
		c.upgrade()
		// These happen after the history is read, and before the states are stored.
		meanwhile := sync.OnceFunc(func() {
			c.send("b", "sealed")
			c.compact()
			c.send("b", "few", "few", "new")
			c.send("", slices.Repeat([]string{"many"}, 1500)...)
			c.send("", slices.Repeat([]string{"busy"}, 1024)...) // it ends the shard's first call
			c.delete("deleted")
			c.delete("reborn")
			c.send("z", "reborn", "reborn")
		})
		p, err := c.rebuild(t.Context(), 0, "", func(p *granaryv1.RebuildKindResponse) {
			if p.Events > 0 {
				meanwhile()
			}
		})
		c.must(err)
		c.Expect(fmt.Sprint(c.rows(allStates, nil)),
			"map[broken:afail later2 busy:a2050 few:abb6 many:a3002 new:b2 reborn:zz4 sealed:ab4]")
		if p.Replaced != 4 || p.Failed != 1 || p.Failures[0].Grain != "note/broken" ||
			!strings.Contains(p.Failures[0].Reason, "seq 2") {
			t.Error(p)
		}
		c.stopAndVerify()
	})
}

func TestRebuildKindReportsAHangingHandler(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		c.send("a", "1", "2")
		c.send("hang later", "2")
		base := c.change
		c.change = func(i int, o *ProcessOptions) { base(i, o); o.TurnLimit = time.Second }
		c.upgrade()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stream, err := granaryv1.NewRepairServiceClient(c.Conn).RebuildKind(ctx, &granaryv1.RebuildKindRequest{Kind: "note"})
		for err == nil {
			_, err = stream.Recv()
		}
		if answer.FromStatus(err).Reason != answer.NotRunnable || !strings.Contains(err.Error(), "note/2, seq 2") ||
			!strings.Contains(err.Error(), "did not return within 1s") {
			t.Error(err)
		}
		c.send("b", "1")
		c.Expect(fmt.Sprint(c.rows(allStates, nil)), "map[1:ab3 2:ahang later2]")
	})
}

// limitedRouter forwards no call of a megabyte or more.
type limitedRouter struct{ routing.Router }

func (r limitedRouter) Settle(shard uint64, in *actors.Settle) error {
	if len(in.Call.Request) >= 1e6 {
		return routing.ErrTooLarge
	}
	return r.Router.Settle(shard, in)
}

func TestRebuildKindContinuesAfterAHugeState(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		c.send("a", "1", "3")
		c.send(strings.Repeat("x", 1e5), slices.Repeat([]string{"2"}, 10)...)
		c.upgrade()
		kind, _ := c.options(0).Catalog.Kind("note")
		var p *granaryv1.RebuildKindResponse
		r := &rebuild.Rebuild{Cluster: c.scanner(), Kind: kind,
			Report: func(last *granaryv1.RebuildKindResponse) { p = proto.CloneOf(last) }}
		r.Cluster.Router = limitedRouter{r.Cluster.Router}
		c.must(r.Run(t.Context(), ""))
		if p.Replaced != 2 || p.Failed != 1 || p.Failures[0].Grain != "note/2" ||
			!strings.Contains(p.Failures[0].Reason, "leader of shard 1") {
			t.Error(p)
		}
	})
}

func TestRebuildKindRefuses(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		c.send("a", "1", "1", "2")
		c.upgrade()
		refused := func(kind, resume, want string) {
			t.Helper()
			_, reason := c.callRebuild(kind, resume)
			c.Expect(reason+fmt.Sprint(c.rows(allStates, nil)), want+"map[1:aa2 2:a1]")
		}
		refused("nothing", "", answer.UnknownKind)
		refused("note", "note-1-0000000000000000", answer.InvalidPosition)
		refused("note", "x", answer.InvalidPosition)

		c.SetPolicy(&retention.Policy{Kind: "note", LatestPerKey: true})
		refused("note", "", answer.HistoryExpired)
		c.compact()
		c.SetPolicy(&retention.Policy{Kind: "note"}) // only the gap in the seqs tells now
		refused("note", "", answer.HistoryExpired)

		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: timestamppb.New(time.UnixMicro(c.moment() + 1))})
		c.compact()
		refused("note", "", answer.HistoryExpired)
	})
}

func TestRebuildKindChecksEveryShardFirst(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newTallies(t, 1)
		_, err := c.procs[0].node.Split(t.Context(), 1)
		c.must(err)
		keyOf := map[uint64]string{}
		for _, key := range numberedKeys(20) {
			keyOf[c.procs[0].node.Table().Shard("", "note", key)] = key
		}
		c.send("a", keyOf[2])
		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: timestamppb.New(time.UnixMicro(c.moment() + 1))})
		c.compact()
		c.send("a", keyOf[1])
		c.upgrade()
		_, reason := c.callRebuild("note", "")
		c.Expect(reason+c.rows(allStates, nil)[keyOf[1]], answer.HistoryExpired+"a1")
	})
}
