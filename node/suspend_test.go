package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/verify"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simnet"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// notes is a cluster with one kind, which appends what a function makes of each event. The event "fail" fails.
type notes struct {
	*three
	catalog *grains.Catalog
	ids     int
}

func newNotes(t *testing.T, nodes int, turnLimit time.Duration, text func(event string) string) *notes {
	kinds, err := grains.NewCatalog(grains.Kind[*wrapperspb.StringValue]{Name: "note", Version: 1, SnapshotEvery: 4,
		Handlers: grains.Handlers[*wrapperspb.StringValue]{grains.On(func(
			_ *grains.Turn, s, e *wrapperspb.StringValue,
		) error {
			if e.GetValue() == "fail" {
				return errors.New("as told")
			}
			s.Value += text(e.GetValue())
			return nil
		})}}.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	c := &notes{three: newThree(t, nodes, 1), catalog: kinds}
	c.change = func(_ int, o *ProcessOptions) {
		if o.Catalog, o.TurnLimit = kinds, turnLimit; nodes == 1 {
			o.Cluster = ClusterOptions{}
		}
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	if nodes > 1 {
		c.settled(nodes)
	}
	return c
}

// call repeats a call to one node while the cluster is not ready for it.
func (c *notes) call(by int, f func(grpc.ClientConnInterface) error) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	testkit.SucceedsSoon(c.t, func() error {
		err := f(conn)
		if code := status.Code(err); err != nil && code != codes.Unavailable && code != codes.ResourceExhausted &&
			!strings.Contains(err.Error(), "cluster version") {
			c.t.Fatal(err)
		}
		return err
	})
}

func (c *notes) write(grain string, events ...string) {
	c.t.Helper()
	for _, text := range events {
		c.ids++
		payload, _ := proto.Marshal(wrapperspb.String(text))
		req := &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: grain, Type: "StringValue",
			Id: fmt.Sprint(c.ids), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}}}
		c.call(0, func(conn grpc.ClientConnInterface) error {
			r, err := granaryv1.NewEventServiceClient(conn).Publish(c.t.Context(), req)
			if err == nil {
				err = status.ErrorProto(r.GetResults()[0].GetStatus())
			}
			if text == "fail" && status.Code(err) == codes.Internal {
				return nil
			}
			return err
		})
	}
}

// read returns the state of a grain, or the message of a failed precondition.
func (c *notes) read(by int, grain string) string {
	c.t.Helper()
	var state wrapperspb.StringValue
	c.call(by, func(conn grpc.ClientConnInterface) error {
		r, err := granaryv1.NewGrainServiceClient(conn).Get(c.t.Context(),
			&granaryv1.GetRequest{Grain: grain, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
		switch {
		case status.Code(err) == codes.FailedPrecondition:
			state.Value = err.Error()
			return nil
		case err != nil:
			return err
		}
		return r.GetState().UnmarshalTo(&state)
	})
	return state.GetValue()
}

func (c *notes) repair(by int, grain string, mode granaryv1.RepairMode) (r *granaryv1.RepairResponse) {
	c.t.Helper()
	c.call(by, func(conn grpc.ClientConnInterface) (err error) {
		r, err = granaryv1.NewRepairServiceClient(conn).Repair(c.t.Context(),
			&granaryv1.RepairRequest{Grain: grain, Mode: mode})
		return err
	})
	return r
}

func (c *notes) suspended(by int) (names []string) {
	c.t.Helper()
	req := &granaryv1.ListSuspendedRequest{PageSize: 4}
	c.call(by, func(conn grpc.ClientConnInterface) error {
		for {
			page, err := granaryv1.NewRepairServiceClient(conn).ListSuspended(c.t.Context(), req)
			for _, g := range page.GetGrains() {
				names = append(names, g.GetGrain())
			}
			if err != nil || page.GetNextPageToken() == "" {
				return err
			}
			req.PageToken = page.GetNextPageToken()
		}
	})
	return names
}

// outcomes counts the records that a subscription to the kind delivers.
func (c *notes) outcomes(by int) (seen map[granaryv1.RecordOutcome]int) {
	c.t.Helper()
	c.call(by, func(conn grpc.ClientConnInterface) error {
		seen = map[granaryv1.RecordOutcome]int{}
		stream, err := granaryv1.NewStreamServiceClient(conn).Subscribe(c.t.Context(), &granaryv1.SubscribeRequest{
			Source: &granaryv1.SubscribeRequest_Kind{Kind: "note"}, UntilLive: true,
			From: &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}})
		for err == nil {
			var r *granaryv1.SubscribeResponse
			r, err = stream.Recv()
			for _, item := range r.GetItems() {
				seen[item.GetRecord().GetOutcome()]++
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return seen
}

func TestRepairAcrossNodesAndSplit(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		c := newNotes(t, 3, 0, func(event string) string {
			if event == "random" {
				return fmt.Sprint(calls.Add(1))
			}
			return event
		})
		const count = 10
		for i := range count {
			c.write(fmt.Sprint("note/", i), "a", "b", "c", "d", "random", "fail")
		}
		for by := range 3 {
			if got := c.suspended(by); len(got) != count {
				t.Fatalf("node %d lists %v", by, got)
			}
		}
		for i := 1; i < count; i++ {
			if i == 4 {
				c.split(0, 1)
			}
			r := c.repair(i%3, fmt.Sprint("note/", i), granaryv1.RepairMode_REPAIR_MODE_RESET)
			if r.GetSeq() != 7 || r.GetBaseSeq() != 4 || r.GetSkipped() != 1 {
				t.Fatalf("repair of note/%d: %v", i, r)
			}
		}
		for i := 1; i < count; i++ {
			grain := fmt.Sprint("note/", i)
			if c.write(grain, "e"); c.read(i%3, grain) != "abcde" {
				t.Errorf("%s reads %s", grain, c.read(i%3, grain))
			}
		}
		if got := c.read(0, "note/0"); !strings.Contains(got, "suspended") || len(c.suspended(0)) != 1 {
			t.Errorf("note/0 reads %q; suspended: %v", got, c.suspended(0))
		}
		if n := c.outcomes(0)[granaryv1.RecordOutcome_RECORD_OUTCOME_STATE_REPLACED]; n != count-1 {
			t.Errorf("a subscriber sees %d replacements", n)
		}
		for body, want := range map[string]string{
			`{"grain":"note/1"}`:               "not suspended",
			`{"grain":"note/0","mode":7}`:      "not a repair mode",
			`{"grain":"note/0","dryRun":true}`: "replayed",
		} {
			url := "http://" + c.procs[0].Addr() + "/granary.v1.RepairService/Repair"
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
			req.Header.Set("Content-Type", "application/json")
			resp, err := simnet.HTTPClient().Do(req)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(resp.Body)
			if resp.Body.Close(); !strings.Contains(string(got), want) {
				t.Errorf("%s: %s", body, got)
			}
		}
		c.await("node 1 has applied all", func(n *Node) bool {
			for _, r := range n.engine.All() {
				theirs := r.Status()
				if own := c.procs[0].node.engine.Get(r.Shard).Status(); own.Applied < theirs.Applied {
					return false
				}
			}
			return true
		})
		c.kill(0)
		r, err := verify.Run(t.Context(), verify.Options{Dir: c.dirs[0], Catalog: c.catalog})
		if err != nil || r.Total != 1 || !r.OtherLogic() || r.Findings[0].Key != "note/0" {
			t.Errorf("verify must report only the unrepaired grain: %+v, %v", r, err)
		}
	})
}

func TestHangingReplaySuspendsItsGrain(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		c := newNotes(t, 1, time.Second, func(event string) string {
			if event == "loop" && hangs.Load() {
				<-t.Context().Done()
			}
			return event
		})
		c.write("note/bad", "loop", "a")
		c.kill(0)
		hangs.Store(true)
		c.start(0)
		c.write("note/good", "a")
		if got := c.read(0, "note/bad"); !strings.Contains(got, "ran longer") {
			t.Fatal(got)
		}
		if r := c.repair(0, "note/bad", granaryv1.RepairMode_REPAIR_MODE_REPLAY); c.read(0, "note/bad") != "a" {
			t.Errorf("after the repair (%v): %s", r, c.read(0, "note/bad"))
		}
		c.kill(0)
		if c.start(0); c.read(0, "note/bad") != "a" || c.procs[0].node.Stats().Abandoned != 0 {
			t.Error("a turn before the repair was replayed again")
		}
	})
}

func TestLargeStateThroughEveryNode(t *testing.T) {
	const part = 5 << 20
	c := newNotes(t, 3, 0, func(event string) string { return strings.Repeat(event, part) })
	c.write("note/big", "a", "b", "c", "d", "")
	for by := range 3 {
		size, records := len(c.read(by, "note/big")), c.outcomes(by)[granaryv1.RecordOutcome_RECORD_OUTCOME_FOLDED]
		if size != 4*part || records != 5 {
			t.Errorf("node %d: %d bytes, %d records", by, size, records)
		}
	}
	if c.procs[0].node.Stats().Snapshots+c.procs[1].node.Stats().Snapshots+c.procs[2].node.Stats().Snapshots == 0 {
		t.Error("the state was not snapshotted")
	}
}

func TestVerifyFollowsAliases(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newNotes(t, 1, 0, strings.Clone)
		c.write("note/1", "a", "b")
		c.kill(0)
		renamed := func(_ *grains.Turn, s, e *wrapperspb.BytesValue) error {
			s.Value = append(s.Value, e.GetValue()...)
			return nil
		}
		for _, aliases := range []map[string]proto.Message{nil, {"google.protobuf.StringValue": &wrapperspb.BytesValue{}}} {
			kinds, _ := grains.NewCatalog(grains.Kind[*wrapperspb.BytesValue]{Name: "note", Version: 1, Aliases: aliases,
				Handlers: grains.Handlers[*wrapperspb.BytesValue]{grains.On(renamed)}}.MustDefine())
			r, err := verify.Run(t.Context(), verify.Options{Dir: c.dirs[0], Catalog: kinds})
			if err != nil || r.OK() != (aliases != nil) {
				t.Errorf("aliases %v: %+v, %v", aliases, r, err)
			}
		}
	})
}

// Earlier releases quarantined every replica that led the shard of such a grain.
func TestKindQuarantineEndsAtStart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newNotes(t, 3, 0, strings.Clone)
		c.write("note/1", "a")
		for i, p := range c.procs {
			id := c.replica(i, 1)
			reason := "a send to note/2 cannot be taken in: seq 1: the logic is not the one that ran: the turn fails"
			if err := p.node.store.Quarantine(1, id, reason); err != nil {
				t.Fatal(err)
			}
			c.kill(i)
		}
		c.start(0, 1, 2)
		if c.write("note/1", "b"); c.read(1, "note/1") != "ab" {
			t.Error(c.read(1, "note/1"))
		}
	})
}
