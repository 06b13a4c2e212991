package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/rpcretry"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/mirror"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// askMirror retries by id until a node answers. It returns an empty reply for an event without one.
func (c *three) askMirror(by int, key, id string, msg proto.Message) *probev1.Reply {
	reply := &probev1.Reply{}
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Error(err)
		return reply
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	payload, _ := proto.Marshal(msg)
	req := &granaryv1.AskRequest{Event: &granaryv1.Event{Grain: "mirror/" + key, Id: id, Source: "/test",
		Type: string(proto.MessageName(msg)), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}}
	var res *granaryv1.AskResponse
	err = rpcretry.Call(ctx, hang, func() (err error) {
		res, err = granaryv1.NewEventServiceClient(conn).Ask(ctx, req)
		return err
	})
	if err == nil && res.GetReply() != nil {
		err = res.GetReply().UnmarshalTo(reply)
	}
	if err != nil {
		c.t.Errorf("%s: %v", id, err)
	}
	return reply
}

// TestLookupsSeeAcknowledgedWrites lets the grains of all shards read each other, their own shard and themselves, at
// the same time.
func TestLookupsSeeAcknowledgedWrites(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 4)
		kinds, err := grains.NewCatalog(mirror.Kind.MustDefine())
		if err != nil {
			t.Fatal(err)
		}
		c.change = func(_ int, o *ProcessOptions) { o.Catalog = kinds }
		c.start(0, 1, 2)
		c.settled(3)
		var ids, value int64
		check := func(by int) {
			t.Helper()
			n := c.procs[by].node
			var keys []string
			for shard := range uint64(n.Table().Len()) {
				keys = append(keys, keyOn(n, "mirror", shard+1))
			}
			testkit.Eventually(t, "a round without degraded copies", func() bool { // a slow machine may time out
				value++
				for _, key := range keys {
					ids++
					c.askMirror(by, key, fmt.Sprint(ids), &probev1.Measured{Amount: value})
				}
				var asks sync.WaitGroup
				replies := make([]*probev1.Reply, len(keys)*len(keys))
				for i := range replies {
					ids++
					key, id, question := keys[i/len(keys)], fmt.Sprint(ids), &probev1.Question{To: keys[i%len(keys)]}
					asks.Go(func() {
						replies[i] = c.askMirror(by, key, id, question)
						if again := c.askMirror(by, key, id, question); !proto.Equal(again, replies[i]) {
							t.Errorf("the retry of %s returned %v, not %v", id, again, replies[i])
						}
					})
				}
				asks.Wait()
				if slices.ContainsFunc(replies, func(r *probev1.Reply) bool { return r.By == mirror.Degraded }) {
					return t.Failed()
				}
				for i, reply := range replies {
					if reply.Value != uint64(value) {
						t.Errorf("%s read %v from %s, want %d", keys[i/len(keys)], reply, keys[i%len(keys)], value)
					}
				}
				return true
			})
		}
		check(0)
		c.split(0, 1)
		c.await("every node routes to the new shard", func(n *Node) bool { return n.Table().Len() == 5 })
		check(1)
		c.settled(3)
		c.kill(max(0, slices.IndexFunc(c.procs, func(p *Process) bool { return p.node.Leads(2) })))
		check(slices.IndexFunc(c.procs, func(p *Process) bool { return p != nil }))
	})
}
