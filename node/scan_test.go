package node

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/retention"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// tallyHandlers append each token to the state and add weight to its count. Version 1 rejects "reject".
func tallyHandlers(test *testing.T, weight uint64) grains.Handlers[*probev1.Reply] {
	return grains.Handlers[*probev1.Reply]{grains.On(func(t *grains.Turn, s *probev1.Reply, e *probev1.Passed) error {
		switch {
		case e.Token == "reject" && weight == 1:
			return grains.Reject("as told")
		case e.Token == "fail", e.Token == "fail later" && weight > 1:
			return errors.New("as told")
		case e.Token == "hang later" && weight > 1:
			<-test.Context().Done()
		}
		s.Count += weight
		if e.Token != "" {
			s.By += e.Token
			t.Publish("notes", e)
			t.Reply(s)
		}
		return nil
	})}
}

// tallies is a cluster whose kind "note" has the weight of its version.
type tallies struct {
	*retaining
	version uint32
	ids     int
}

func newTallies(t *testing.T, nodes int) *tallies {
	c := &tallies{retaining: &retaining{archiving: newArchiving(t, nodes)}, version: 1}
	base := c.change
	c.change = func(i int, o *ProcessOptions) {
		base(i, o)
		kind := grains.Kind[*probev1.Reply]{Name: "note", Version: c.version, Streams: []string{"notes"}, SnapshotEvery: 3,
			Handlers: tallyHandlers(t, uint64(c.version))}
		if c.version == 2 {
			kind.Earlier = []grains.Logic[*probev1.Reply]{{Version: 1, Handlers: tallyHandlers(t, 1)}}
		}
		kinds, err := grains.NewCatalog(kind.MustDefine(), retention.Kind.MustDefine())
		c.must(err)
		o.Catalog, o.MemoryBudget = kinds, 2<<20
		o.Archive.EraseDelay, o.Archive.SealAge, o.Archive.RewriteInterval = time.Hour, time.Hour, 24*time.Hour
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	if c.dial(); nodes > 1 {
		c.settled(nodes)
	}
	return c
}

// send publishes a token to each of the keys.
func (c *tallies) send(token string, keys ...string) {
	c.t.Helper()
	c.ids++
	c.sendAs(fmt.Sprint(c.ids), token, keys)
}

func (c *tallies) sendAs(id, token string, keys []string) {
	payload, _ := proto.Marshal(&probev1.Passed{Token: token})
	for start := 0; start < len(keys); start += 1000 {
		req := &granaryv1.PublishRequest{}
		for i, key := range keys[start:min(start+1000, len(keys))] {
			req.Events = append(req.Events, &granaryv1.Event{Grain: "note/" + key, Id: fmt.Sprint(id, "-", start+i),
				Type: "Passed", Payload: &granaryv1.Event_Protobuf{Protobuf: payload}})
		}
		c.await("the batch is committed", func(*Node) bool {
			res, err := granaryv1.NewEventServiceClient(c.Conn).Publish(c.t.Context(), req)
			for _, r := range res.GetResults() {
				if r.Seq == 0 {
					return false
				}
			}
			return err == nil
		})
	}
}

func numberedKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(i))
	}
	return keys
}

func (c *tallies) scanner() *scan.Cluster {
	return &scan.Cluster{Catalog: c.options(0).Catalog, Router: c.procs[0].node.Router(), Now: time.Now, RetryFor: hang}
}

// rows joins the text of each key's rows. It calls during after the first batch.
func (c *tallies) rows(r scan.Request, during func()) map[string]string {
	c.t.Helper()
	got := map[string]string{}
	for rows, err := range c.scanner().Scan(c.t.Context(), r) {
		c.must(err)
		for _, row := range rows {
			state, event := &probev1.Reply{}, &probev1.Passed{}
			if row.Type == "granary.probe.v1.Passed" {
				c.must(proto.Unmarshal(row.Data, event))
				got[string(row.Key)] += event.Token + []string{scan.Rejected: "?", scan.DeadLettered: "!"}[row.Outcome]
			} else {
				c.must(proto.Unmarshal(row.Data, state))
				got[string(row.Key)] += fmt.Sprint(state.By, state.Count)
			}
		}
		if during != nil {
			during()
			during = nil
		}
	}
	return got
}

func (c *tallies) expectRows(r scan.Request, during func(), want string, keys ...string) {
	c.t.Helper()
	got := c.rows(r, during)
	for _, key := range keys {
		if got[key] != want {
			c.t.Fatalf("%+v: key %s has %q, want %q", r, key, got[key], want)
		}
	}
	if len(got) != len(keys) {
		c.t.Fatalf("%+v: got %d keys, want %d", r, len(got), len(keys))
	}
}

func (c *tallies) scanError(s *scan.Cluster, r scan.Request) *answer.Refusal {
	for _, err := range s.Scan(c.t.Context(), r) {
		if err != nil {
			return answer.Of(err)
		}
	}
	c.t.Fatalf("%+v succeeded", r)
	return nil
}

// moment returns a journal time after all records so far and before all later ones.
func (c *tallies) moment() (at int64) {
	for rows, err := range c.scanner().Scan(c.t.Context(), scan.Request{Source: scan.States, Name: "note"}) {
		c.must(err)
		for _, row := range rows {
			at = max(at, row.Time)
		}
	}
	time.Sleep(time.Until(time.UnixMicro(at).Add(100 * time.Millisecond)))
	return at
}

var (
	allStates = scan.Request{Source: scan.States, Name: "note"}
	allEvents = scan.Request{Source: scan.Events, Name: "note"}
)

func TestScanThroughSplitsAndFailures(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c, keys := newTallies(t, 3), numberedKeys(7000) // several pages of states and of events
		for _, token := range []string{"a", "b", "c", "d", "e"} {
			c.send(token, keys...)
		}
		c.expectRows(allEvents, func() {
			c.expectRows(allStates, func() { c.split(0, 1) }, "abcde5", keys...)
		}, "abcde", keys...)
		c.expectRows(allEvents, func() { c.kill(2) }, "abcde", keys...)

		c.kill(1)
		impatient := c.scanner()
		impatient.RetryFor = time.Millisecond
		if err := c.scanError(impatient, allStates); err.Code != codes.Unavailable ||
			!strings.Contains(err.Message, "shard ") {
			t.Errorf("without a quorum: %v", err)
		}
	})
}

func TestScanSelects(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c, keys := newTallies(t, 1), numberedKeys(2500)
		c.send("a", keys...)
		c.send("b", keys...)
		at := c.moment()
		for _, token := range []string{"c", "reject", "fail", "d"} {
			c.send(token, keys[:1500]...)
		}
		c.send("x", "late", "deleted")
		c.delete("deleted")
		check := func() {
			t.Helper()
			one, twelves := scan.Key("12"), []string{"120", "1200", "1201", "1202"}
			some := scan.KeyRange{From: "120", To: "1203"}
			c.expectRows(scan.Request{Source: scan.States, Name: "note", At: at}, nil, "ab2", keys...)
			c.expectRows(scan.Request{Source: scan.Events, Name: "note", At: at}, nil, "ab", keys...)
			for _, tc := range []struct {
				request scan.Request
				want    string
			}{
				{scan.Request{Source: scan.States}, "abcd4"},
				{scan.Request{Source: scan.States, At: at}, "ab2"},
				{scan.Request{Source: scan.States, Project: true, Fields: []int32{byField}}, "abcd0"},
				{scan.Request{Source: scan.Events}, "abcreject?fail!d"},
				{scan.Request{Source: scan.Events, Time: scan.Interval{From: at + 1}}, "creject?fail!d"},
				{scan.Request{Source: scan.Events, EventTime: scan.Interval{To: (at + 1) * 1000}}, "ab"},
				{scan.Request{Source: scan.Replies}, "a1ab2abc3abcd4"},
				{scan.Request{Source: scan.Messages, Name: "notes"}, "abcd"},
			} {
				if tc.request.Name == "" {
					tc.request.Name = "note"
				}
				tc.request.Keys = one
				c.expectRows(tc.request, nil, tc.want, "12")
				tc.request.Keys = some
				c.expectRows(tc.request, nil, tc.want, twelves...)
			}
			c.expectRows(scan.Request{Source: scan.Events, Name: "note", Types: []string{"other.Type"}}, nil, "")
			for _, r := range []scan.Request{allStates, allEvents} {
				if got := c.rows(r, nil); len(got) != len(keys)+1 || got["deleted"] != "" {
					t.Errorf("%+v: %d keys, and the deleted grain has %q", r, len(got), got["deleted"])
				}
			}
		}
		// The node reads the policies in the background, which must not count as an activation.
		policies := granaryv1.NewRetentionServiceClient(c.Conn)
		c.must(errorOf(policies.ListPolicies(t.Context(), &granaryv1.ListPoliciesRequest{})))
		before := c.procs[0].node.Stats()
		check()
		if after := c.procs[0].node.Stats(); after.Activations != before.Activations || before.Passivations == 0 ||
			after.Bytes > before.Bytes {
			t.Errorf("scans changed the grains in memory: %+v, then %+v", before, after)
		}
		c.compact()
		check()

		future := scan.Request{Source: scan.States, Name: "note", At: time.Now().Add(time.Hour).UnixMicro()}
		c.Expect(c.scanError(c.scanner(), future).Reason, answer.InvalidTime)

		cutoff := c.moment()
		c.send("e", "12")
		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: timestamppb.New(time.UnixMicro(cutoff + 1))})
		c.compact()
		c.Expect(c.scanError(c.scanner(), scan.Request{Source: scan.States, Name: "note", At: at}).Reason,
			answer.HistoryExpired)
		one := scan.Request{Source: scan.Events, Name: "note", Keys: scan.Key("12")}
		if all, single := c.rows(allEvents, nil), c.rows(one, nil); !maps.Equal(all, single) || all["12"] != "e" {
			t.Errorf("after expiry, %d keys have events; key 12 has %q, or alone %q", len(all), all["12"], single["12"])
		}
	})
}

var byField = int32((&probev1.Reply{}).ProtoReflect().Descriptor().Fields().ByName("by").Number())
