package actors_test

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// cart is a kind whose events are commands. Another factor stands for an edit of its handler.
func cart(factor uint64) grains.Kind[*probev1.Reply] {
	var calls uint64
	run := func(t *grains.Turn, s *probev1.Reply, e *probev1.Passed) error {
		verb, arg, _ := strings.Cut(e.GetToken(), " ")
		n, _ := strconv.Atoi(arg)
		switch verb {
		case "add":
			s.Count += factor * uint64(n)
		case "random": // effects that no replay reproduces
			calls++
			t.Reply(&probev1.Append{Value: calls})
		case "drift": // a state that no replay reproduces
			calls++
			s.Count += calls
		case "send":
			t.Send("cart/"+arg, command("add 1"))
		case "remind":
			for range n {
				t.After(time.Hour, command("add 100"))
			}
		case "delete":
			t.Delete()
			t.Send("cart/witness", command("add 1"))
			t.Reply(command("bye"))
		case "echo":
			t.Reply(command(arg))
		case "forget":
			t.ForgetID("", arg)
		case "defer":
			s.By = t.Defer()
		case "answer":
			t.Answer(arg, command(arg))
		case "size":
			s.By = strings.Repeat("x", n)
		case "garble":
			s.By = "\xff"
		default:
			return errors.New("as told")
		}
		return nil
	}
	return grains.Kind[*probev1.Reply]{Name: "cart", Version: 1, SnapshotEvery: 8,
		Handlers: grains.Handlers[*probev1.Reply]{grains.On(run)}}
}

func command(text string) *probev1.Passed { return &probev1.Passed{Token: text} }

// rig is one shard that commits whatever it proposes. Unlike a world it has no model, so its kind may misbehave.
type rig struct {
	t       *testing.T
	w       *world
	cfg     actors.Config
	kind    *grains.Definition
	shard   *actors.Shard
	entries []*raftpb.Entry
	seen    actors.Effects // reports since the last start
}

func newRig(t *testing.T, kind grains.Kind[*probev1.Reply], cfg actors.Config) *rig {
	r := &rig{t: t, w: newWorld(t, 1, 1, 1), cfg: cfg}
	t.Cleanup(r.w.close)
	r.restart(kind)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// restart is a crash, followed by the start of a binary with this kind.
func (r *rig) restart(kind interface{ MustDefine() *grains.Definition }) {
	cfg := r.cfg
	cfg.Shard, cfg.Shards, cfg.System, cfg.Route = 1, 1, r.w.system, shardOf
	cfg.MemoryBudget = cmp.Or(cfg.MemoryBudget, 1<<30)
	var err error
	r.kind = kind.MustDefine()
	cfg.Catalog, err = grains.NewCatalog(r.kind)
	r.must(err)
	cfg.Index, err = r.w.store.OpenIndex(1, 1)
	r.must(err)
	r.shard, r.seen = actors.NewShard(cfg), actors.Effects{}
	r.step(&actors.Committed{Entries: r.entries[r.shard.Applied():]}, actors.Lead{Term: 1, Round: 1})
	r.step(r.commit(nil))
}

func (r *rig) commit(data []byte) *actors.Committed {
	r.entries = append(r.entries,
		&raftpb.Entry{Term: proto.Uint64(1), Index: proto.Uint64(uint64(len(r.entries) + 1)), Data: data})
	last, b := r.entries[len(r.entries)-1:], r.w.store.NewBatch()
	r.must(r.w.shards[0].log.Append(b, last))
	r.must(b.Commit(pebble.NoSync))
	return &actors.Committed{Entries: last}
}

// step runs inputs and all that follows from them.
func (r *rig) step(inputs ...any) {
	r.t.Helper()
	for again := false; len(inputs) > 0 || again; {
		var fx actors.Effects
		for _, in := range append(inputs, actors.Idle{}) {
			r.must(r.shard.Step(r.w.now, in, &fx))
		}
		inputs, again = nil, fx.Again
		for _, p := range fx.Proposals {
			inputs = append(inputs, r.commit(p.Data))
		}
		for _, in := range fx.Sends {
			inputs = append(inputs, in)
		}
		for _, in := range fx.Acks {
			inputs = append(inputs, in)
		}
		if fx.Confirm != 0 {
			inputs = append(inputs, actors.Confirmed{Token: fx.Confirm})
		}
		r.seen.Mismatches = append(r.seen.Mismatches, fx.Mismatches...)
		r.seen.LargeStates = append(r.seen.LargeStates, fx.LargeStates...)
		r.seen.Panics = append(r.seen.Panics, fx.Panics...)
		r.seen.Cuts = append(r.seen.Cuts, fx.Cuts...)
	}
}

func (r *rig) event(key string, msg proto.Message) actors.Event {
	typ, _ := r.kind.Event(string(proto.MessageName(msg)))
	payload, err := typ.Append(nil, msg)
	r.must(err)
	return actors.Event{Kind: r.kind, Key: key, Type: typ, Message: msg, Payload: payload}
}

// tell publishes commands in one batch, expects one outcome for all, and returns the last reason.
func (r *rig) tell(want actors.Outcome, key string, commands ...string) string {
	r.t.Helper()
	b := &actors.Batch{}
	for _, c := range commands {
		b.Events = append(b.Events, r.event(key, command(c)))
	}
	r.step(b)
	for i, c := range commands {
		if got := b.Results[i]; got.Outcome != want {
			r.t.Fatalf("%s: %s: %v (%s), want %v", key, c, got.Outcome, got.Reason, want)
		}
	}
	return b.Results[len(commands)-1].Reason
}

// exhaustChecks uses up the shard's budget for state digests, until time passes.
func (r *rig) exhaustChecks() {
	b := &actors.Batch{}
	for i := range 4200 {
		b.Events = append(b.Events, r.event("filler"+strconv.Itoa(i), command("add 1")))
	}
	r.step(b)
	r.tell(actors.Folded, "filler0", "add 1") // the first two after the checkpoint
	r.tell(actors.Folded, "filler1", "add 1")
}

func (r *rig) get(key string, seq uint64) *actors.Read {
	rd := &actors.Read{Get: &actors.Get{Kind: r.kind, Key: key, AtSeq: seq}}
	r.step(rd)
	return rd
}

func (r *rig) wantCount(key string, seq, want uint64) {
	r.t.Helper()
	rd, state := r.get(key, seq), &probev1.Reply{}
	r.must(proto.Unmarshal(rd.Get.State, state))
	if rd.Failed != actors.Folded || state.GetCount() != want {
		r.t.Fatalf("%s at seq %d: count %d, want %d: %s", key, seq, state.GetCount(), want, rd.Why)
	}
}

func (r *rig) wantSuspended(key string, words ...string) {
	r.t.Helper()
	r.contains(r.get(key, 0).Why, append(words, "cart/"+key+" is suspended")...)
}

func (r *rig) contains(text string, words ...string) {
	r.t.Helper()
	for _, w := range words {
		if !strings.Contains(text, w) {
			r.t.Fatalf("%q does not contain %q", text, w)
		}
	}
}

// repair expects an outcome, and the answer that is filled into want.
func (r *rig) repair(outcome actors.Outcome, key string, want actors.Repair) uint64 {
	r.t.Helper()
	got, result := actors.Repair{Reset: want.Reset, DryRun: want.DryRun}, actors.Result{}
	in := writeCall(func(w actors.Writer) { result = w.Repair("cart", key, &got) })
	if r.step(in); in.Failed != actors.Folded || result.Outcome != outcome || got != want {
		r.t.Fatalf("repair of %s: %v, %+v, %+v, want %v %+v", key, in.Failed, result, got, outcome, want)
	}
	return result.Seq
}
