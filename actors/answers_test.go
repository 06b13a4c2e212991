package actors_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// What leaves a shard of a world, held against the model.

// checkBatch: an answer rests on committed records alone, and says what they say.
func (r *replica) checkBatch(b *actors.Batch) {
	w := r.world
	if b.Refused != actors.Folded {
		if b.Results != nil {
			w.t.Fatalf("shard %d: a refused batch has results", r.id)
		}
		return
	}
	for i := range b.Events {
		e, res := &b.Events[i], &b.Results[i]
		if res.Outcome > actors.DeadLettered {
			continue // nothing of it was journaled now
		}
		name := e.Kind.Name + "/" + e.Key
		if res.Seq == 0 {
			// the first result is not known any more; that the event is committed, is
			if !res.Duplicate || r.model.producers[b.Link.Producer].watermark < e.Sequence {
				w.t.Fatalf("shard %d: %s %q is acknowledged without a committed record", r.id, name, clip(string(e.Payload)))
			}
			continue
		}
		rec := r.model.record(name, res.Seq)
		if rec == nil || rec.pos != res.Position {
			w.t.Fatalf("shard %d: %s %q is acknowledged as seq %d at %v, which is not committed", r.id, name, clip(string(e.Payload)), res.Seq, res.Position)
		}
		outcome := map[entry.Type]actors.Outcome{entry.Input: actors.Folded, entry.Void: actors.Rejected, entry.DeadLetter: actors.DeadLettered}[rec.typ]
		if string(e.Payload) != rec.payload || outcome != res.Outcome || rec.reason != res.Reason {
			w.t.Fatalf("shard %d: %s seq %d: the answer is %v %q, the record says %v %q", r.id, name, res.Seq, res.Outcome, res.Reason, outcome, rec.reason)
		}
		if b.Ask {
			r.checkAsk(name, res, rec)
		}
		if e.ID != rec.id || e.Sequence != rec.sequence {
			w.t.Fatalf("shard %d: %s seq %d is not the record of the event %q %d", r.id, name, res.Seq, e.ID, e.Sequence)
		}
		w.acked[name] = max(w.acked[name], res.Seq)
	}
}

// checkAsk: a reply is that of the turn, or the first answer to it that is committed.
func (r *replica) checkAsk(name string, res *actors.Result, rec *modelRecord) {
	want := rec.reply
	if rec.deferred {
		want = r.model.answers[fmt.Sprintf("%s#%d", name, res.Seq)]
	}
	if got := replyText(res.Reply); res.Deferred != rec.deferred || got != want && (got != "" || !r.world.gaveUp) {
		r.world.t.Fatalf("shard %d: the reply to %s seq %d is %q (deferred: %t); what is committed says %q", r.id, name, res.Seq, got, res.Deferred, want)
	}
}

// checkRead: what is read is what the committed records say.
func (r *replica) checkRead(rd *actors.Read) {
	switch {
	case rd.Failed != actors.Folded:
	case rd.Get != nil && rd.Get.Kind.Name == "book":
		r.checkGet(rd.Get)
	case rd.History != nil:
		r.checkHistory(rd.History)
	case rd.List != nil:
		r.checkList(rd.List)
	case rd.DeadLetters != nil:
		r.checkLetters(rd.DeadLetters)
	case rd.Reminders != nil:
		r.checkReminders(rd.Reminders)
	}
}

func (r *replica) checkGet(g *actors.Get) {
	w := r.world
	name := "book/" + g.Key
	var state wrapperspb.StringValue
	if err := proto.Unmarshal(g.State, &state); err != nil {
		w.t.Fatalf("%v", err)
	}
	if n := r.model.seq(name); g.Seq > n {
		w.t.Fatalf("shard %d: %s was read at seq %d; only %d are committed", r.id, name, g.Seq, n)
	}
	if want := r.model.fold(name, g.Seq); state.Value != want {
		w.t.Fatalf("shard %d: %s was read at seq %d as %q; its records give %q", r.id, name, g.Seq, clip(state.Value), clip(want))
	}
	if g.Seq > 0 {
		if rec := r.model.record(name, g.Seq); rec.pos != g.Position || rec.time != g.Time {
			w.t.Fatalf("shard %d: %s seq %d is at %v, not %v", r.id, name, g.Seq, rec.pos, g.Position)
		}
	}
	want := g.Seq
	if g.AtTime != 0 {
		want = 0
		for _, rec := range r.model.of(name) {
			if rec.time <= g.AtTime {
				want++
			}
		}
	}
	if g.AtSeq != 0 {
		want = g.AtSeq
	}
	if g.Seq != want {
		w.t.Fatalf("shard %d: %s at seq %d or time %d was read as of seq %d, not %d", r.id, name, g.AtSeq, g.AtTime, g.Seq, want)
	}
}

func (r *replica) checkHistory(h *actors.History) {
	w := r.world
	name := "book/" + h.Key
	to := r.model.seq(name)
	if h.To != 0 {
		to = min(to, h.To)
	}
	var want []uint64
	for seq := max(h.From, 1); seq <= to; seq++ {
		want = append(want, seq)
	}
	if h.NewestFirst {
		slices.Reverse(want)
	}
	more := len(want) > h.Limit
	if more {
		want = want[:h.Limit]
	}
	if len(w.divisions) > 0 && len(h.Records) < len(want) && len(h.Records) > 0 { // an answer has one lineage
		if next := r.model.record(name, want[len(h.Records)]); next != nil && next.pos.Lineage != h.Lineage {
			want, more = want[:len(h.Records)], true
		}
	}
	if w.unchecked {
		return
	}
	if len(h.Records) != len(want) || h.More != more {
		w.t.Fatalf("shard %d: the history of %s %d to %d has %d records and more=%t; want %d, %t", r.id, name, h.From, h.To, len(h.Records), h.More, len(want), more)
	}
	for i, rec := range h.Records {
		at := r.model.record(name, want[i])
		if rec.Seq != want[i] || rec.Index != at.pos.Index || rec.Ordinal != at.pos.Ordinal || string(rec.Payload) != at.payload || rec.Type != at.typ {
			w.t.Fatalf("shard %d: record %d of the history of %s is #%d at %d.%d, want #%d at %v", r.id, i, name, rec.Seq, rec.Index, rec.Ordinal, want[i], at.pos)
		}
	}
}

func (r *replica) checkList(l *actors.List) {
	var want []string
	for _, name := range sortedKeys(r.model.grains) {
		kind, key, _ := strings.Cut(name, "/")
		if kind == l.Kind && strings.HasPrefix(key, l.Prefix) && (l.After == "" || key > l.After) && len(want) < l.Limit {
			want = append(want, fmt.Sprintf("%s#%d", key, r.model.seq(name)))
		}
	}
	var got []string
	for _, g := range l.Grains {
		got = append(got, fmt.Sprintf("%s#%d", g.Key, g.Seq))
	}
	if !slices.Equal(got, want) {
		r.world.t.Fatalf("shard %d: %s/%s behind %q lists %v, want %v", r.id, l.Kind, l.Prefix, l.After, got, want)
	}
}

func (r *replica) checkReminders(l *actors.Reminders) {
	var names []string
	for name := range r.model.pending {
		names = append(names, name)
	}
	order := func(name string) (key string, id uint64) {
		grain, number, _ := strings.Cut(name, " ")
		id, _ = strconv.ParseUint(number, 10, 64)
		return strings.TrimPrefix(grain, l.Kind+"/"), id
	}
	after := func(a string, i uint64, b string, j uint64) bool { return a > b || a == b && i > j }
	slices.SortFunc(names, func(a, b string) int {
		k, i := order(a)
		o, j := order(b)
		if after(k, i, o, j) {
			return 1
		}
		return -1
	})
	var want []string
	for _, name := range names {
		key, id := order(name)
		if (key == l.Key || l.Key == "" && strings.HasPrefix(key, l.Prefix)) && after(key, id, l.AfterKey, l.AfterID) {
			p := r.model.pending[name]
			want = append(want, fmt.Sprintf("%s %d due %d every %d: %q", key, id, p.due, p.every, p.payload))
		}
	}
	more := len(want) > l.Limit
	want = want[:min(len(want), l.Limit)]
	var got []string
	for _, p := range l.Pending {
		got = append(got, fmt.Sprintf("%s %d due %d every %d: %q", p.Key, p.ID, p.Due, p.Every, p.Payload))
	}
	if !slices.Equal(got, want) || l.More != more {
		r.world.t.Fatalf("shard %d: reminders %+v:\n%s\nwant\n%s\nmore=%t", r.id, l, strings.Join(got, "\n"), strings.Join(want, "\n"), more)
	}
}

// checkInbound: sends leave in order, and as they are committed.
func (r *replica) checkInbound(in *actors.Inbound) {
	var before persistence.Mark
	for _, m := range in.Sends {
		if !before.Less(m.Mark) {
			r.world.t.Fatalf("shard %d: sends to %d are not in order: %v follows %v", r.id, in.To, m.Mark, before)
		}
		before = m.Mark
		want, ok := r.model.sends[m.Mark]
		if !ok && r.world.oneLog && m.Index > r.committed {
			continue // in the end all is compared
		}
		if got := (modelSend{to: r.world.family(in.To), grain: m.Kind + "/" + string(m.Key), payload: string(m.Payload), token: string(m.Token)}); !ok || got != want {
			r.world.t.Fatalf("shard %d: sends %v as %v; committed is %v", r.id, got, m.Mark, want)
		}
	}
}
