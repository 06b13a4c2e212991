package node_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/verify"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// question is an ask of a probe that leaves the reply to another.
func question(t testing.TB, key, id, to string) actors.Event {
	t.Helper()
	kind, _ := builtin.Kind("probe")
	typ, _ := kind.Event("Question")
	msg := &probev1.Question{Value: 7, To: to}
	payload, err := typ.Append(nil, msg)
	if err != nil {
		t.Fatal(err)
	}
	return actors.Event{Kind: kind, Key: key, Type: typ, Message: msg, Payload: payload, ID: id, Source: "test"}
}

// askOf hands an ask in and does not wait for its reply.
func askOf(t testing.TB, n *node.Node, e actors.Event) *waiting {
	t.Helper()
	w := &waiting{Batch: &actors.Batch{Ask: true, Events: []actors.Event{e}}, done: make(chan struct{})}
	w.Done = func(*actors.Batch) {
		if w.n.Add(1) == 1 {
			close(w.done)
		}
	}
	if err := n.Publish(context.Background(), n.Table().Shard("", e.Kind.Name, e.Key), w.Batch, true); err != nil {
		t.Fatal(err)
	}
	return w
}

// replyTo is the reply that an ask got; nil if it got none.
func replyTo(t testing.TB, w *waiting) *probev1.Reply {
	t.Helper()
	w.wait(t)
	if w.Refused != actors.Folded || w.Results[0].Reply == nil {
		return nil
	}
	var a anypb.Any
	out := &probev1.Reply{}
	if err := proto.Unmarshal(w.Results[0].Reply, &a); err != nil {
		t.Fatal(err)
	}
	if err := a.UnmarshalTo(out); err != nil {
		t.Fatal(err)
	}
	return out
}

// TestAskAgainAfterACrash: power fails at any moment between a question and its reply. Asking again with the same id gives
// the one reply that there is: the question has one turn, and its answer is given once.
func TestAskAgainAfterACrash(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(3, 4))
	cut := map[string]int{}
	var took time.Duration // as long as a reply takes on this machine
	// on a busy machine one of the moments is rare: then it takes more rounds to meet it
	for round := 0; round < 40 || round < 400 && len(cut) < 3; round++ {
		fs := vfs.NewCrashableMem()
		n := testnode.Start(t, node.Options{Shards: 4, FS: fs})
		asker, replier := keyOn(n, "probe", 1), keyOn(n, "probe", 3)
		e := question(t, asker, "id", replier)
		start := time.Now()
		first := askOf(t, n, e)
		if round%8 == 0 {
			<-first.done
			took = time.Since(start)
		} else {
			time.Sleep(time.Duration(random.Int64N(int64(took))))
		}
		var before *probev1.Reply
		select {
		case <-first.done:
			before = replyTo(t, first)
		default:
		}
		crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: random})
		n.Kill()

		n = testnode.Start(t, node.Options{Shards: 4, FS: crashed})
		again := askOf(t, n, e)
		reply := replyTo(t, again)
		if reply == nil || reply.By != replier || reply.Count != 1 || again.Results[0].Seq != 1 {
			t.Fatalf("round %d: %v %v: %+v", round, reply, again.Why, again.Results)
		}
		switch {
		case before != nil && !proto.Equal(before, reply):
			t.Fatalf("round %d: the reply was %v, and is %v", round, before, reply)
		case before != nil:
			cut["behind the reply"]++
		case again.Results[0].Duplicate:
			cut["before the reply"]++
		default:
			cut["before the question"]++
		}
		for _, key := range []string{asker, replier} {
			h := &actors.History{Kind: e.Kind, Key: key, Limit: 10}
			done := make(chan struct{})
			if err := n.Read(n.Table().Shard("", "probe", key), &actors.Read{History: h, Done: func(*actors.Read) { close(done) }}); err != nil {
				t.Fatal(err)
			}
			if <-done; len(h.Records) != 1 || h.Records[0].Type != entry.Input {
				t.Fatalf("round %d: %s has %d records", round, key, len(h.Records))
			}
		}
		if err := n.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		r, err := verify.Run(t.Context(), verify.Options{Dir: "data", FS: crashed, Catalog: catalog.Builtin()})
		if err != nil || r.Total != 0 || r.Records["answer"] != 1 {
			t.Fatalf("round %d: %v: %+v", round, err, r)
		}
	}
	t.Log(cut)
	if cut["before the reply"] == 0 || cut["behind the reply"] == 0 {
		t.Errorf("power did not fail at different moments: %v", cut)
	}
}

// TestCloseWhileAsking: those who wait for a reply do not keep a node from draining, and are told to ask again.
func TestCloseWhileAsking(t *testing.T) {
	n := testnode.Start(t, node.Options{Shards: 4})
	asker := keyOn(n, "probe", 1)
	var all []*waiting
	for i := range 50 {
		all = append(all, askOf(t, n, question(t, asker, fmt.Sprint(i), keyOn(n, "probe", uint64(1+i%4)))))
	}
	if err := n.Drain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	for i, w := range all {
		if w.wait(t); w.Refused != actors.Folded && w.Refused != actors.Unavailable || w.Refused == actors.Folded && replyTo(t, w) == nil {
			t.Errorf("%d: %v %s", i, w.Refused, w.Why)
		}
	}
}

// TestAskThroughTheDoor: an account decides, through the Go client and the whole stack.
func TestAskThroughTheDoor(t *testing.T) {
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 8}}).Conn
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			var d accountv1.Decision
			r, err := client.Ask(t.Context(), conn, fmt.Sprint("account/a", i%5), &accountv1.Authorize{TransactionId: fmt.Sprint(i), Merchant: fmt.Sprint("m", i%3), AmountCents: 5}, &d)
			if err != nil || !d.Approved || r.GetSeq() == 0 {
				t.Errorf("%v %v %v", r, &d, err)
			}
		})
	}
	wg.Wait()
	var profile accountv1.ProfileReply
	if q, err := client.Query(t.Context(), conn, "account/a1", &accountv1.Profile{}, &profile); err != nil || q.GetSeq() != 8 || profile.Count != 0 {
		t.Errorf("%v %v %v", q, &profile, err)
	}
}
